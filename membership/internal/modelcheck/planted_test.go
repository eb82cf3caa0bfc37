//go:build planted

package modelcheck_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/modelcheck"
)

// Package plant runs this file with an injected bug. Without one, it fails.

// The search must find a counterexample to the injected bug.
func TestPlantedBugIsFound(t *testing.T) {
	for transitions := 1000; transitions <= 1_000_000; transitions *= 10 {
		for _, sc := range modelcheck.Scopes() {
			if r := modelcheck.Search(sc, transitions, nil); r.Trace != "" {
				t.Logf("%s, after %d transitions:\n%s", sc.Name, r.Transitions, r.Trace)
				return
			}
		}
	}
	t.Error("no counterexample")
}
