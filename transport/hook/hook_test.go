package hook_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/transport/hook"
)

// The previous release of membership does not import this package, and spells each type out.
func TestKeysEqualThoseOfThePreviousRelease(t *testing.T) {
	pairs := [][2]any{
		{hook.NodeKey{}, struct{ ClusterNode struct{} }{}},
		{hook.SentKey{}, struct{ CallSent struct{} }{}},
		{hook.ReroutedKey{}, struct{ ReroutedCast struct{} }{}},
		{hook.AdmissionKey{}, struct{ Admission struct{} }{}},
		{hook.ShedKey{}, struct{ ShedCall struct{} }{}},
		{hook.StaleKey{}, struct{ StaleCall struct{} }{}},
		{hook.Admission{}, struct {
			Instance [16]byte
			Mutual   bool
		}{}},
	}
	for _, p := range pairs {
		if p[0] != p[1] {
			t.Errorf("got the type %T, want %T", p[0], p[1])
		}
	}
}
