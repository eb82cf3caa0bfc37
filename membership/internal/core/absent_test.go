package core_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// Members that may evict take turns. Otherwise each would evict the dead member
// concurrently, which is a conflict, and which would remove a node that had rejoined after
// the first eviction.
func TestMembersEvictInTurn(t *testing.T) {
	tests := []struct {
		name        string
		after, back time.Duration // measured from the crash of x: when x is evicted, and when y returns
	}{
		{"eviction waits for the ring to be stable", 5 * time.Second, 0},
		{"another member returns just before", time.Minute, 55 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t, core.Config{RemoveDownAfter: tt.after, SplitBrain: core.AnyStays}, "a", "b", "c", "d", "x", "y")
			for _, other := range w.names[1:] {
				if err := w.meet("a", other); err != nil {
					t.Fatal(err)
				}
			}
			w.run(20 * time.Second)
			w.kill("x")
			if tt.back > 0 {
				w.partition([]string{"a", "b", "c", "d"}, []string{"y"})
				w.run(tt.back)
				w.partition()
			}
			w.run(30 * time.Second)
			for _, name := range []string{"a", "b", "c", "d"} {
				if e, _ := w.nodes[name].Entries().Get("x"); e.Present(placement.Latest) {
					t.Errorf("%s has x in the ring", name)
				}
				if n := w.count(name, effect.Conflict, "x"); n > 0 {
					t.Errorf("%s emitted %d conflicts about x", name, n)
				}
			}
		})
	}
}

// A paused member has received nothing, so its pause must not count toward the eviction of
// others.
func TestPausedMemberDoesNotEvictOnResume(t *testing.T) {
	for _, down := range []time.Duration{20 * time.Second, 59 * time.Second} {
		w := newWorld(t, core.Config{RemoveDownAfter: time.Minute, SplitBrain: core.AnyStays}, "a", "b", "c", "e")
		for _, other := range w.names[1:] {
			if err := w.meet("a", other); err != nil {
				t.Fatal(err)
			}
		}
		w.run(20 * time.Second)
		w.kill("e")
		w.run(down)
		w.freeze("a")
		w.start("e", effect.State{Rec: liveness.Rec{Node: "e"}})
		w.run(50 * time.Second)
		w.thaw("a")
		w.run(time.Minute)
		w.agree("a:1 b:1 c:1 e:1", "a", "b", "c", "e")
	}
}

// A process that has given up its ID to a duplicate receives little gossip, so it must not
// evict.
func TestYieldedDuplicateDoesNotEvict(t *testing.T) {
	for _, yields := range []bool{false, true} {
		w := newWorld(t, core.Config{RemoveDownAfter: time.Minute, SplitBrain: core.AnyStays}, "a", "b")
		if err := w.meet("a", "b"); err != nil {
			t.Fatal(err)
		}
		w.run(20 * time.Second)
		w.kill("b")
		w.run(20 * time.Second)
		for range 2 {
			own, _ := w.nodes["a"].Records().Get("a")
			dup := *own
			dup.UID, dup.Born, dup.Epoch = liveness.UID{15: 1}, own.Born, own.Epoch+1 // the lower UID wins the tie
			if yields {
				w.do("a", func(m *member, out *effect.Output) {
					m.Receive(w.now, "b", &message.Probe{Body: &liveness.Ping{Seq: 1, Recs: []*liveness.Rec{&dup}}}, out)
				})
			}
		}
		w.run(5 * time.Minute)
		want := "a:1"
		if yields {
			want = "a:1 b:1"
		}
		w.agree(want, "a")
	}
}

// Both sides of a partition must agree on the oldest member, even if a member restarts with a
// wrong clock.
func TestOldestMemberIsStableUnderClockSkew(t *testing.T) {
	w := newWorld(t, core.Config{RemoveDownAfter: time.Minute, SplitBrain: core.OldestStays}, "a")
	for _, other := range []string{"b", "c"} {
		w.run(time.Second)
		w.start(other, effect.State{Rec: liveness.Rec{Node: other}})
		if err := w.meet("a", other); err != nil {
			t.Fatal(err)
		}
	}
	w.run(20 * time.Second)
	w.partition([]string{"a"}, []string{"b", "c"})
	w.kill("c")
	w.behind = 50 * 365 * 24 * time.Hour
	w.start("c", effect.State{Rec: liveness.Rec{Node: "c"}})
	w.dial("b", w.nodes["b"].life, "c", false)
	w.run(5 * time.Minute)
	w.agree("a:1", "a")
	w.agree("a:1 b:1 c:1", "b", "c")
}

// A member that keeps restarting must not postpone the eviction of a dead one, whether it is declared
// down in between or not, and even if it has the first turn to evict.
func TestCrashLoopDoesNotBlockEviction(t *testing.T) {
	for _, looper := range []string{"a", "e"} {
		for _, down := range []time.Duration{0, 3 * time.Second} {
			for _, rule := range []core.SplitBrain{core.MajorityStays, core.LeaseStays} {
				t.Run(fmt.Sprintf("%s,down=%v,rule=%d", looper, down, rule), func(t *testing.T) {
					w := newWorld(t, core.Config{RemoveDownAfter: time.Minute, SplitBrain: rule}, "a", "b", "c", "d", "e")
					for _, name := range w.names[1:] {
						w.must(w.meet(name, "a"))
					}
					w.run(5 * time.Second)
					w.leases = true
					w.kill("d")
					for range 12 {
						w.kill(looper)
						w.run(down)
						w.fresh(looper)
						w.run(7 * time.Second)
					}
					want := "a:1 b:1 c:1 e:1"
					if got := w.ring("b"); got != want || w.count("b", effect.Exited, looper) > 0 {
						t.Errorf("b has the ring [%s], want [%s], without an eviction of %s", got, want, looper)
					}
				})
			}
		}
	}
}
