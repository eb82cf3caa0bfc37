package membership_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// The two sides of the partition are the same size, and only one acquires the lease.
func TestSideWithLeaseEvicts(t *testing.T) {
	var mu sync.Mutex
	holder, asked := "", make(map[string]int)
	lease := func(id string) func(context.Context) bool {
		return func(ctx context.Context) bool {
			elapse(3 * time.Second) // like a slow database; the node must keep running meanwhile
			mu.Lock()
			defer mu.Unlock()
			asked[id]++
			if holder == "" && (id == "n3" || asked["n3"] > 0) { // n3 acquires it first
				holder = id
			}
			return holder == id
		}
	}
	c := clustertest.Config{Node: func(c *membership.Config) {
		c.Dir = ""
		c.Eviction = membership.Eviction{After: time.Minute, Side: membership.LeaseStays, Lease: lease(c.ID)}
	}}
	bubble(t, c, 4, func(w *world) {
		w.Partition("n3", "n4")
		elapse(50 * time.Second)
		mu.Lock()
		if len(asked) != 0 {
			t.Errorf("the lease was requested with no member to evict: %v", asked)
		}
		mu.Unlock()
		for range 2 {
			elapse(2 * time.Minute)
			for id, want := range map[string]string{"n1": "n1 n2 n3 n4", "n2": "n1 n2 n3 n4", "n3": "n3 n4", "n4": "n3 n4"} {
				if got := ids(w.Node(id)); got != want {
					t.Errorf("the ring of %s is %q, want %q", id, got, want)
				}
			}
			mu.Lock()
			holder = "" // the lease is released, but the losing side must not ask again
			mu.Unlock()
		}
		mu.Lock()
		if len(asked) != 2 || asked["n1"] != 1 || asked["n3"] != 1 {
			t.Errorf("asked for the lease: %v", asked)
		}
		mu.Unlock()
		w.Heal()
		elapse(2 * time.Minute)
		if a, b := w.Node("n1").Alone(), w.Node("n2").Alone(); !a || !b {
			t.Error("the side without the lease is not out")
		}
	})
}
