package clusterhttp

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership"
)

func TestHeadlineOfARingThatHasNotConverged(t *testing.T) {
	for _, tt := range []struct {
		third  membership.Status
		reason string // as WaitConverged words it
		want   string
	}{
		{membership.StatusAlive, "waiting for b, c", "The ring has not converged yet: waiting for b, c."},
		{membership.StatusAlive, "no cluster joined yet", "The ring has not converged yet: no cluster joined yet."},
		{membership.StatusDown, "waiting for b", "c is down; the others have not converged yet: waiting for b."},
	} {
		v := state{Node: "a", Waiting: tt.reason, Members: []member{
			{Member: membership.Member{ID: "a", Status: membership.StatusAlive}},
			{Member: membership.Member{ID: "b", Status: membership.StatusAlive}},
			{Member: membership.Member{ID: "c", Status: tt.third}},
		}}
		if got, trouble := v.say(false); got != tt.want || !trouble {
			t.Errorf("got %q with trouble = %v, want %q with true", got, trouble, tt.want)
		}
	}
}
