package membership_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

func TestBlockedEvictionIsReported(t *testing.T) {
	for needs, eviction := range map[string]membership.Eviction{
		"a majority of 3":               {},
		"a quorum of 3":                 {Side: membership.QuorumStays, Quorum: 3},
		"the member that started first": {Side: membership.OldestStays},
		"the lease":                     {Side: membership.LeaseStays, Lease: func(context.Context) bool { return false }},
	} {
		t.Run(needs, func(t *testing.T) {
			eviction.After = time.Minute
			c := clustertest.Config{Node: func(c *membership.Config) { c.Dir, c.Eviction = "", eviction }}
			bubble(t, c, 4, func(w *world) {
				n := w.Node("n3")
				w.Kill("n1")
				w.Kill("n2")
				elapse(50 * time.Second)
				if got := n.State().EvictionBlocked; got != "" {
					w.Errorf("before the eviction is due: %s", got)
				}
				elapse(30 * time.Second)
				want := "2 overdue for eviction and 2 of 4 members live, but eviction needs " + needs
				if got := n.State().EvictionBlocked; !strings.HasPrefix(got, want) {
					w.Errorf("got %q, want %q", got, want)
				}
				w.ok("remove", n.Remove(w.Context(), "n1", "n2"))
				if got := n.State().EvictionBlocked; got != "" {
					w.Errorf("after the remedy: %s", got)
				}
			})
		})
	}
}
