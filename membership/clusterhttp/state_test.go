package clusterhttp

import (
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
)

func TestHeadlineOfARingThatHasNotConverged(t *testing.T) {
	const twoPods = "waiting for checkout-production-7f8c6b5d-1a2b3, checkout-production-7f8c6b5d-9e377"
	manyPods := twoPods + strings.Repeat(", checkout-production-7f8c6b5d-c4d5e", 200)
	for _, tt := range []struct {
		third  membership.Status
		reason string // as WaitConverged words it
		want   string
	}{
		{membership.StatusAlive, "waiting for b, c", "The ring has not converged yet: waiting for b, c."},
		{membership.StatusAlive, "no cluster joined yet", "The ring has not converged yet: no cluster joined yet."},
		{membership.StatusDown, "waiting for b", "c is down; the others have not converged yet: waiting for b."},
		{membership.StatusAlive, twoPods, "The ring has not converged yet: " + twoPods + "."},
		{membership.StatusDown, manyPods, "c is down; the others have not converged yet: " + twoPods + ", [...]."},
		{membership.StatusAlive, "waiting for \x1b", `The ring has not converged yet: waiting for \x1b.`},
	} {
		v := state{Node: "a", Waiting: tt.reason, Members: []member{
			{ID: "a", Status: membership.StatusAlive},
			{ID: "b", Status: membership.StatusAlive},
			{ID: "c", Status: tt.third},
		}}
		if got, trouble := v.summary(); got != tt.want || !trouble {
			t.Errorf("got %q with trouble = %v, want %q with true", got, trouble, tt.want)
		}
	}
}
