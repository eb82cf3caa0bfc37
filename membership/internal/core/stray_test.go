package core_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/message"
)

var strays = []string{"x", "y", "z"}

// strayed returns a ring of a, b, c and d that has evicted x, y and z. Those have restarted
// without their disks, and formed a ring of their own.
func strayed(t *testing.T, c core.Config) *world {
	c.RemoveDownAfter = 2 * time.Second
	w := newWorld(t, c, "a", "b", "c", "d", "x", "y", "z")
	for _, name := range w.names[1:] {
		w.must(w.meet(name, "a"))
	}
	w.run(2 * time.Second)
	for _, name := range strays {
		w.kill(name)
	}
	w.run(30 * time.Second)
	for _, name := range strays {
		w.fresh(name)
	}
	w.must(w.rejoin("y", "x"))
	w.must(w.rejoin("z", "x"))
	w.run(2 * time.Second)
	return w
}

// The node that a stray meets gossips the stray's ring ID. Another member then reports the
// eviction, possibly before the Welcome arrives.
func TestMeetOnAStrayOutlivesTheReportOfItsEviction(t *testing.T) {
	for _, c := range []core.Config{{}, {AutoReadmit: true}, {Durable: true}, {AutoReadmit: true, Durable: true}} {
		t.Run(fmt.Sprintf("readmit=%v,durable=%v", c.AutoReadmit, c.Durable), func(t *testing.T) {
			w := strayed(t, c)
			w.dial("x", w.nodes["x"].life, "b", false)
			w.loses = func(from string, m message.Message) bool {
				_, welcome := m.(*message.Welcome)
				return welcome && from == "a" && w.count("x", effect.Ousted, "x") == 0
			}
			w.must(w.meet("x", "a"))
			w.run(10 * time.Second)
			for _, name := range strays[1:] { // in case they have not followed automatically
				w.must(w.meet(name, "a"))
			}
			w.run(10 * time.Second)
			w.agree("a:1 b:1 c:1 d:1 x:1 y:1 z:1", w.names...)
		})
	}
}

// Either side's seed search must end the separate cluster.
func TestStraysReturnOrStop(t *testing.T) {
	for _, durable := range []bool{false, true} {
		for _, pair := range []string{"xa", "ax"} {
			t.Run(fmt.Sprintf("search=%s,durable=%v", pair, durable), func(t *testing.T) {
				w := strayed(t, core.Config{Durable: durable, AutoReadmit: true})
				_ = w.rejoin(pair[:1], pair[1:])
				w.run(30 * time.Second)
				w.agree("a:1 b:1 c:1 d:1 x:1 y:1 z:1", w.names...)

				w = strayed(t, core.Config{Durable: durable})
				if err := w.rejoin(pair[:1], pair[1:]); !errors.Is(err, effect.ErrRemoved) {
					t.Errorf("got %v, want ErrRemoved", err)
				}
				w.run(5 * time.Second)
				if !w.nodes["x"].StaysOut() || w.count("x", effect.Foreign, "a") != 1 {
					t.Errorf("x has the ring [%s], and has reported a %d times; want it out, and once", w.ring("x"), w.count("x", effect.Foreign, "a"))
				}
				w.agree("a:1 b:1 c:1 d:1", "a", "b", "c", "d")
				w.agree("y:1 z:1", "y", "z")
			})
		}
	}
}

// The ring that a stray has given up holds its tombstone too. That must not take it out of the original
// cluster, to which it is added again, or keep the two apart. Any two of their nodes may meet first.
func TestRingOfAFormerStrayMergesAndLeavesItAMember(t *testing.T) {
	for _, removed := range []bool{false, true} {
		for _, restarts := range []bool{false, true} {
			for _, pair := range [][2]string{{"x", "new"}, {"new", "x"}, {"new", "b"}, {"b", "new"}} {
				t.Run(fmt.Sprintf("removed=%v,restarts=%v,search=%v", removed, restarts, pair), func(t *testing.T) {
					w := strayed(t, core.Config{})
					if removed {
						w.must(w.insert("a", "x", 1)) // removing an evicted node changes nothing
						w.must(w.remove("a", "x"))
					}
					w.fresh("new")
					w.must(w.rejoin("new", "y"))
					_ = w.rejoin("x", "a")
					w.run(5 * time.Second)
					if !w.nodes["x"].StaysOut() {
						t.Fatalf("x has the ring [%s], want it out", w.ring("x"))
					}

					w.must(w.meet("x", "a"))
					if restarts {
						w.kill("x")
						w.fresh("x")
					}
					w.run(5 * time.Second)
					ousted := w.count("x", effect.Ousted, "x")
					w.must(w.rejoin(pair[0], pair[1]))
					w.run(10 * time.Second)
					want := "a:1 b:1 c:1 d:1 new:1 x:1"
					if pair[0] == "b" {
						want += " y:1 z:1" // their ring contests the evictions, as one side of a fork
					}
					w.agree(want, "a", "x", "new")
					if n := w.count("x", effect.Ousted, "x") - ousted; n > 0 {
						t.Errorf("x was put out %d more times", n)
					}
				})
			}
		}
	}
}

// A rejection need not have entries.
func TestEvictedStrayStopsWithoutTheTombstone(t *testing.T) {
	w := strayed(t, core.Config{})
	w.loses = func(_ string, m message.Message) bool {
		if reject, ok := m.(*message.Reject); ok {
			reject.Self, reject.Peer = nil, nil
		}
		return false
	}
	_ = w.rejoin("x", "a")
	w.run(5 * time.Second)
	if !w.nodes["x"].StaysOut() {
		t.Errorf("x has the ring [%s], want it out", w.ring("x"))
	}
	w.agree("y:1 z:1", "y", "z")
}

// An evicted node may undo its eviction, but not a removal that overtakes its return.
func TestReturnDoesNotUndoARemoval(t *testing.T) {
	for _, pair := range []string{"xa", "ax"} {
		t.Run("search="+pair, func(t *testing.T) {
			w := strayed(t, core.Config{AutoReadmit: true})
			returning, cut := false, true
			w.loses = func(from string, m message.Message) bool {
				if meet, ok := m.(*message.Meet); ok && from == "x" && !meet.Auto {
					returning = true
				}
				return returning && cut && from == "x"
			}
			w.dial(pair[:1], w.nodes[pair[:1]].life, pair[1:], false)
			w.do(pair[:1], func(m *member, out *effect.Output) { m.Rejoin(w.now, pair[1:], out) })
			w.run(time.Second)
			if !returning {
				t.Fatal("x has not begun to return")
			}
			w.must(w.insert("a", "x", 1)) // removing an evicted node changes nothing
			w.must(w.remove("a", "x"))
			cut = false
			w.run(30 * time.Second)
			if ring := w.ring("a"); strings.Contains(ring, "x") {
				t.Errorf("a has the ring [%s], want x to stay removed", ring)
			}
		})
	}
}

// The seed's new ring lists b, which then runs in the ring that has removed the seed. Unless the seed
// remembers that exit, b may only have been restored from the backup of a cluster that no longer exists.
func TestSeedYieldsToAListedNodeOnlyIfItRemembersItsRemoval(t *testing.T) {
	for _, remembers := range []bool{false, true} {
		t.Run(fmt.Sprint("remembers=", remembers), func(t *testing.T) {
			w := newWorld(t, core.Config{Durable: true}, "seed", "b", "old", "new")
			w.must(w.rejoin("b", "seed"))
			w.must(w.rejoin("old", "seed"))
			w.run(2 * time.Second)
			w.must(w.remove("b", "seed"))
			w.run(10 * time.Second)
			backup := w.nodes["b"].disk
			for _, name := range []string{"seed", "b", "old"} {
				w.kill(name)
			}

			if remembers {
				w.restart("seed", w.nodes["seed"].disk)
			} else {
				w.fresh("seed")
			}
			w.fresh("b")
			w.must(w.rejoin("b", "seed"))
			w.must(w.rejoin("new", "seed"))
			w.run(2 * time.Second)

			w.kill("b")
			w.restart("b", backup)
			w.run(10 * time.Second)
			_ = w.rejoin("b", "seed")
			w.run(5 * time.Second)

			seed := w.nodes["seed"]
			explains := func(e effect.Event) bool { return strings.Contains(e.Why, "removed this node") }
			explained := slices.ContainsFunc(seed.events, explains)
			if seed.StaysOut() != remembers || explained != remembers {
				t.Errorf("the seed stays out: %v, and has reported why: %v; want %v", seed.StaysOut(), explained, remembers)
			}
		})
	}
}
