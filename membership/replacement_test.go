package membership_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/longwork"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A process that is out of the ring without knowing it returns after another has got its ID.
func TestFormerProcessDoesNotDisplaceItsReplacement(t *testing.T) {
	tests := []struct {
		name                                  string
		inserted, forgotten, updated, restart bool
	}{
		{name: "evicted"},
		{name: "removed and inserted", inserted: true},
		{name: "forgotten", forgotten: true},
		{name: "forgotten and inserted", forgotten: true, inserted: true},
		{name: "the replacement has another weight", updated: true},
		{name: "the replacement has restarted", restart: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			adjust := func(c *membership.Config) {
				noDisk(c)
				if tt.forgotten {
					c.ForgetAfter = 5 * time.Second
				}
			}
			withOriginal(t, 3, adjust, func(w *world, original membership.Config) {
				n1 := w.Node("n1")
				w.Network().Cut("n2", transporttest.Any)
				elapse(time.Minute)
				expel := n1.Evict
				if tt.inserted && !tt.forgotten {
					expel = n1.Remove
				}
				w.ok("expel", expel(w.Context(), "n2"))
				elapse(20 * time.Second)

				twin := w.twinOf(original, noDisk)
				elapse(time.Second)
				if tt.inserted {
					w.ok("insert", n1.Insert(w.Context(), membership.Node{ID: "n2", Addr: twin.Addr()}))
				} else {
					w.ok("meet", twin.Meet(w.Context(), n1.Addr()))
				}
				elapse(10 * time.Second)
				if tt.updated {
					w.ok("update", n1.Update(w.Context(), membership.Node{ID: "n2", Weight: 7}))
				}
				if tt.restart {
					w.ok("close", twin.Close())
					twin = w.twinOf(original, func(c *membership.Config) { c.Join = []string{n1.Addr()} })
					elapse(10 * time.Second)
				}

				w.ok("serve", longwork.Serve(twin.Kernel()))
				w.Network().Heal("n2", transporttest.Any)
				for range 45 {
					elapse(time.Second)
					w.ok("routing of the replacement", twin.CheckRouting())
					w.ok("call of the replacement", longwork.Call(n1.Kernel(), "n2", 0))
				}
				w.wantLost(w.Node("n2"))
			})
		})
	}
}

// A former process keeps dialing after its rejection, and so gets a link while its replacement restarts.
func TestRejectedProcessDoesNotDisplaceARestartingReplacement(t *testing.T) {
	withOriginal(t, 3, noDisk, func(w *world, original membership.Config) {
		n1, former := w.Node("n1"), w.Node("n2")
		w.Network().Cut("n2", transporttest.Any)
		elapse(time.Minute)
		w.ok("evict", n1.Evict(w.Context(), "n2"))
		twin := w.twinOf(original, noDisk)
		w.ok("meet", twin.Meet(w.Context(), n1.Addr()))
		elapse(10 * time.Second)
		w.Network().Heal("n2", transporttest.Any)
		elapse(time.Minute)

		w.ok("close", twin.Close())
		elapse(time.Minute)
		if err := former.CheckRouting(); !errors.Is(err, membership.ErrIDGivenUp) {
			w.Errorf("the former process reports %v, want ErrIDGivenUp", err)
		}
		twin = w.twinOf(original, func(c *membership.Config) { c.Join = []string{n1.Addr()} })
		w.ok("serve", longwork.Serve(twin.Kernel()))
		elapse(20 * time.Second)
		w.ok("routing of the replacement", twin.CheckRouting())
		w.ok("call of the replacement", longwork.Call(n1.Kernel(), "n2", 0))
	})
}

// The members that reject a process are alive, although it declares them down. It must neither evict them nor
// advise their removal, and it takes over once the holder of the ID exits, because both share one admission.
func TestRejectedProcessEvictsNoMember(t *testing.T) {
	for _, side := range []membership.SplitBrain{membership.MajorityStays, membership.AnyStays} {
		withOriginal(t, 3, func(*membership.Config) {}, func(w *world, original membership.Config) {
			dir := filepath.Join(w.TempDir(), "copy")
			w.ok("copy", os.CopyFS(dir, os.DirFS(original.Dir)))
			twin := w.twinOf(original, func(c *membership.Config) {
				c.Dir, c.Eviction = dir, membership.Eviction{After: 5 * time.Second, Side: side}
			})
			elapse(3 * time.Minute)
			if members, warning := len(twin.Members()), twin.State().EvictionBlocked; members != 3 || warning != "" {
				w.Errorf("%v: got %d members and the warning %q, want 3 and none", side, members, warning)
			}
			w.ok("close", w.Node("n2").Close())
			elapse(2 * time.Minute)
			w.ok("routing of the twin", twin.CheckRouting())
		})
	}
}

// The former process reaches the ring through a member that was cut off with it, and so cannot
// reject its handshake.
func TestFormerProcessReturnsWithAMember(t *testing.T) {
	withOriginal(t, 4, noDisk, func(w *world, original membership.Config) {
		eachPath := func(change func(a, b string)) {
			for _, near := range []string{"n1", "n4", "twin"} {
				change(near, "n2")
				change(near, "n3")
			}
		}
		w.Network().Host("twin")
		eachPath(w.Network().Cut)
		elapse(time.Minute)
		w.ok("evict", w.Node("n1").Evict(w.Context(), "n2"))
		twin := w.twinOf(original, noDisk)
		w.ok("meet", twin.Meet(w.Context(), "n1:7022"))
		w.ok("serve", longwork.Serve(twin.Kernel()))
		elapse(10 * time.Second)

		eachPath(w.Network().Heal)
		for range 60 {
			elapse(time.Second)
			w.ok("routing of the replacement", twin.CheckRouting())
			w.ok("call of the replacement", longwork.Call(w.Node("n1").Kernel(), "n2", 0))
		}
		w.wantLost(w.Node("n2"))
		w.ok("call from the member that was cut off", longwork.Call(w.Node("n3").Kernel(), "n2", 0))
	})
}

// A process that is removed and inserted again without noticing is in good standing afterward.
func TestReinsertedProcessKeepsItsID(t *testing.T) {
	withOriginal(t, 3, func(*membership.Config) {}, func(w *world, original membership.Config) {
		n1 := w.Node("n1")
		w.ok("serve", longwork.Serve(w.Node("n2").Kernel()))
		w.Network().Cut("n2", transporttest.Any)
		elapse(time.Minute)
		w.ok("remove", n1.Remove(w.Context(), "n2"))
		w.ok("insert", n1.Insert(w.Context(), membership.Node{ID: "n2"}))
		elapse(time.Second)
		w.Network().Heal("n2", transporttest.Any)
		elapse(time.Minute)

		dir := filepath.Join(w.TempDir(), "copy")
		w.ok("copy", os.CopyFS(dir, os.DirFS(original.Dir)))
		twin := w.twinOf(original, func(c *membership.Config) { c.Dir = dir })
		elapse(25 * time.Second)
		w.wantLost(twin)
		w.wantOriginal()
	})
}
