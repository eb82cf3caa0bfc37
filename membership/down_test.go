package membership_test

import (
	"context"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// since returns the time from calling f until the nodes agree again.
func (w *world) since(f func()) time.Duration {
	w.Helper()
	start := time.Now()
	f()
	w.WaitAgree()
	return time.Since(start)
}

// The JavaScript library never detects a killed node.
func TestKilledNodesAreDetectedQuickly(t *testing.T) {
	ring(t, 6, func(w *world) {
		if took := w.since(func() { w.Kill("n2", "n5") }); took > 2*time.Second {
			t.Errorf("two of six nodes were killed, and all detected it after %v", took)
		}
	})
}

// The JavaScript library buffers messages for a hung process until it runs out of memory.
func TestHungNodeIsDeclaredDown(t *testing.T) {
	ring(t, 5, func(w *world) {
		w.Network().Freeze("n3")
		elapse(20 * time.Second)
		for _, id := range []string{"n1", "n2", "n4", "n5"} {
			if m, _ := w.Node(id).Member("n3"); m.Status != membership.StatusDown {
				t.Errorf("for %s a node that hangs is %s", id, m.Status)
			}
		}
		w.Network().Thaw("n3")
		if took := w.since(func() {}); took > 35*time.Second {
			t.Errorf("it was back after %v", took)
		}
	})
}

// A node that is down stays in the ring. No keys move, and it rejoins without an operator,
// however long it was down.
func TestDownNodesStayInRing(t *testing.T) {
	ring(t, 3, func(w *world) {
		before := w.Node("n1").Ring()
		w.Kill("n2")
		w.WaitAgree()
		elapse(testenv.Size(10*time.Minute, time.Hour, time.Hour))
		if after := w.Node("n1").Ring(); !after.Equal(before) {
			t.Errorf("the ring changed from %v to %v", before.Weights(), after.Weights())
		}
		if took := w.since(func() { w.Restart("n2") }); took > time.Minute {
			t.Errorf("it took %v until the node was back", took)
		}
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
	})
}

// echo starts a server that replies with the ID of its node.
func echo(c *membership.Cluster) (*genserver.Server, error) {
	return genserver.Start(c.Kernel(), "echo", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "where", func(context.Context, genserver.From, struct{}) (string, error) { return c.ID(), nil })
		return nil
	})
}

func TestCallKeyFailsOverToNextLiveReplica(t *testing.T) {
	servers(t, 4, func(w *world) {
		client := w.Node("n1")
		key := "a"
		for client.Owner(key) == "n1" {
			key += "a"
		}
		owners := client.Owners(key, 3)
		ask := func(ctx context.Context) (string, error) {
			return membership.CallKey[string](ctx, client, membership.KeyCall{Key: key, Server: "echo", Event: "where", Copies: 3})
		}
		for i, owner := range owners {
			start := time.Now()
			got, err := ask(w.Context())
			w.ok("call", err)
			if took := time.Since(start); took > 100*time.Millisecond {
				t.Errorf("with %d of %q down the answer takes %v", i, owners, took)
			}
			if got != owner {
				t.Errorf("with %d of %q down, %s answers", i, owners, got)
			}
			if owner == "n1" {
				return
			}
			w.Partition(owner) // its connections stay open but carry no data
			w.WaitAgree()
		}
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		if got, err := ask(ctx); err == nil {
			t.Errorf("with all owners down %s answers", got)
		}
	})
}

// servers is like ring, but each node runs the echo server.
func servers(t *testing.T, n int, test func(*world)) {
	t.Helper()
	bubble(t, clustertest.Config{Node: noDisk}, n, test, echo)
}

// Casts to a member that is down are queued, and delivered in order when it returns.
func TestCastsToDownMemberAreQueued(t *testing.T) {
	var got []int
	count := func(c *membership.Cluster) (*genserver.Server, error) {
		return genserver.Start(c.Kernel(), "count", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "add", func(_ context.Context, _ genserver.From, n int) (struct{}, error) {
				got = append(got, n)
				return struct{}{}, nil
			})
			return nil
		})
	}
	bubble(t, clustertest.Config{Node: noDisk}, 3, func(w *world) {
		w.Kill("n2")
		w.WaitAgree()
		for i := range 10 {
			w.ok("cast", genserver.Cast(w.Context(), w.Node("n1").Kernel(), "count@n2", "add", i))
		}
		w.Restart("n2")
		elapse(time.Second)
		w.WaitAgree()
		for i, n := range got {
			if i != n {
				t.Fatalf("casts arrive as %v", got)
			}
		}
		if len(got) != 10 {
			t.Errorf("%d of 10 casts arrived", len(got))
		}
	}, count)
}

func TestEvictionRemovesLongDownMembers(t *testing.T) {
	evict := func(c *membership.Config) {
		c.Dir = ""
		c.Eviction = membership.Eviction{After: time.Minute, Side: membership.MajorityStays, Readmit: c.ID == "n5"}
	}
	bubble(t, clustertest.Config{Node: evict}, 5, func(w *world) {
		w.Partition("n4", "n5")
		w.WaitAgree()
		elapse(30 * time.Second)
		w.wantRing("n1 n2 n3 n4 n5", "n1", "n4")
		elapse(time.Minute)
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
		w.wantRing("n1 n2 n3 n4 n5", "n4", "n5") // the smaller side evicts nobody
		w.Heal()
		w.wantRing("n1 n2 n3 n5", "n1", "n5")
		w.wantRing("n4", "n4")
	})
}

// In a ring with operator keys, only the few nodes that hold a key can evict, so any one
// of them must suffice.
func TestSingleMemberWithEvictionEnabledEvicts(t *testing.T) {
	evict := func(c *membership.Config) {
		if c.Dir = ""; c.ID == "n3" {
			c.Eviction = membership.Eviction{After: time.Minute, Side: membership.MajorityStays}
		}
	}
	bubble(t, clustertest.Config{Node: evict}, 4, func(w *world) {
		w.Kill("n4")
		elapse(2 * time.Minute)
		w.wantRing("n1 n2 n3", "n1", "n2", "n3")
	})
}

func TestReadmittedNodeKeepsItsWeight(t *testing.T) {
	evicting := clustertest.Config{Node: func(c *membership.Config) {
		c.Dir = ""
		c.Eviction = membership.Eviction{After: time.Minute, Side: membership.MajorityStays, Readmit: true}
	}}
	bubble(t, evicting, 4, func(w *world) {
		w.ok("update", w.Node("n1").Update(w.Context(), membership.Node{ID: "n4", Weight: 9}))
		w.WaitAgree()
		w.Partition("n4")
		elapse(5 * time.Minute)
		if _, in := w.Node("n1").Member("n4"); in {
			t.Error("n4 was not evicted")
		}
		w.Heal()
		w.wantRing("n1 n2 n3 n4", "n1", "n4")
		if got := weight(w.Node("n1"), "n4"); got != 9 {
			t.Errorf("n4 came back with the weight %d, want the 9 that it had", got)
		}
	})
}

// A diskless node does not remember that it was a member, or that it was evicted.
func TestEvictedDisklessNodeRejoinsOnlyWithReadmit(t *testing.T) {
	for _, readmit := range []bool{true, false} {
		evicting := clustertest.Config{Node: func(c *membership.Config) {
			c.Dir, c.Join = "", []string{"n1:7022"}
			c.Eviction = membership.Eviction{After: time.Minute, Side: membership.MajorityStays, Readmit: readmit}
		}}
		bubble(t, evicting, 4, func(w *world) {
			w.Kill("n4")
			elapse(5 * time.Minute)
			w.wantRing("n1 n2 n3", "n1")
			w.Restart("n4")
			elapse(time.Minute)
			want := "n1 n2 n3"
			if readmit {
				want += " n4"
			}
			w.wantRing(want, "n1")
		})
	}
}

// The Meet that readmits an evicted node can fail like any other, and must be retried.
func TestEvictedNodeRetriesReadmission(t *testing.T) {
	evicting := clustertest.Config{Node: func(c *membership.Config) {
		c.Join = []string{"n1:7022"}
		c.Eviction = membership.Eviction{After: time.Minute, Side: membership.MajorityStays, Readmit: true}
	}}
	bubble(t, evicting, 4, func(w *world) {
		w.Kill("n4")
		elapse(5 * time.Minute)
		w.Network().Change(transporttest.Any, transporttest.Any, func(f *transporttest.Faults) { f.DelayMin, f.DelayMax = 50*time.Millisecond, 50*time.Millisecond })
		back := w.Restart("n4")
		for e := range back.EventsSince(w.Context(), 0) {
			if e.Kind == membership.Ousted {
				break
			}
		}
		w.Partition("n4")
		elapse(time.Minute)
		if !back.Alone() {
			t.Fatal("n4 is back over a network that is cut")
		}
		w.Heal()
		elapse(3 * time.Minute) // a node retries its seeds at least once a minute
		w.wantRing("n1 n2 n3 n4", "n1", "n4")
	})
}
