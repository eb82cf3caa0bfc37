package entity_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var delayed = entity.Kind[tally]{FailoverDelay: 15 * time.Second}

// incAll increments the keys k0 to k(n-1) from a node, and checks that each then holds want.
func (f *fixture) incAll(from string, n, want int) {
	f.t.Helper()
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			if got, err := f.callWithin(time.Minute, from, "k"+strconv.Itoa(i), "inc", 0); got != want || err != nil {
				f.t.Errorf("inc of key k%d from %s = %d, %v, want %d", i, from, got, err, want)
			}
		})
	}
	wg.Wait()
}

// waitDown waits until n1 has declared a member down.
func (f *fixture) waitDown(id string) {
	for m, _ := f.Node("n1").Member(id); m.Status != membership.StatusDown; m, _ = f.Node("n1").Member(id) {
		elapse(10 * time.Millisecond)
	}
}

// The host n3 is frozen for less than the delay. Calls to its keys must wait for it, so no tally
// starts again from zero.
func TestFailoverDelayOutlastsAPartition(t *testing.T) {
	for name, meanwhile := range map[string]func(*fixture){
		"calls":         func(*fixture) {},
		"a drain":       func(f *fixture) { f.drain("n2") },
		"a joined host": func(f *fixture) { f.start(f.member("n4")) },
	} {
		t.Run(name, func(t *testing.T) {
			withVariants(t, memoryVariants, 3, delayed, func(t *testing.T, f *fixture) {
				f.incAll("n1", 20, 1)
				kept := f.keysOf("n1", 30)[29]

				f.Network().Freeze("n3")
				f.waitDown("n3")
				f.want("n1", kept, "inc", 1) // a new key that has not changed its owner

				var wg sync.WaitGroup
				wg.Go(func() { meanwhile(f) })
				wg.Go(func() { elapse(2 * time.Second); f.incAll("n1", 20, 2) })
				elapse(10 * time.Second)
				f.Network().Thaw("n3")
				wg.Wait()
				f.incAll("n3", 20, 3)
			})
		})
	}
}

func TestFailoverDelayEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		fail     func(*fixture)
		min, max time.Duration
	}{
		"after the delay for a vanished machine": {func(f *fixture) { f.Partition("n3") }, 14 * time.Second, 16 * time.Second},
		"at once for a killed process":           {func(f *fixture) { f.Kill("n3") }, 0, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withVariants(t, memoryVariants, 3, delayed, func(t *testing.T, f *fixture) {
				key := f.keysOf("n3", 1)[0]
				f.want("n1", key, "inc", 1)
				tt.fail(f)
				f.waitDown("n3")

				// The call waits until the delay ends. The state was lost with n3, so the tally is
				// 1 again.
				began := time.Now()
				if n, err := f.callWithin(time.Minute, "n1", key, "inc", 0); n != 1 || err != nil || time.Since(began) < tt.min || time.Since(began) > tt.max {
					t.Errorf("got %d, %v after %v, want 1 after %v to %v", n, err, time.Since(began), tt.min, tt.max)
				}
			})
		})
	}
}

func TestKindWithHandlersHasAFailoverDelayByDefault(t *testing.T) {
	withVariants(t, []variant{{methodModel, memoryMode}}, 0, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.kind.FailoverDelay = 0 // which the fixture has replaced
		f.start(f.Add("n1"))
		f.start(f.member("n2"))
		f.WaitAgree()
		f.incAll("n1", 20, 1)
		f.Network().Freeze("n2")
		f.waitDown("n2")
		time.AfterFunc(10*time.Second, func() { f.Network().Thaw("n2") })
		f.incAll("n1", 20, 2)
	})
}

func TestFailoverWithAStoreLosesNothing(t *testing.T) {
	variants := []variant{{initModel, storeMode}, {methodModel, storeMode}}
	for name, fail := range map[string]func(*fixture){
		"crash":     func(f *fixture) { f.Kill("n3") },
		"partition": func(f *fixture) { f.Partition("n3") },
	} {
		t.Run(name, func(t *testing.T) {
			withVariants(t, variants, 3, delayed, func(t *testing.T, f *fixture) {
				f.incAll("n1", 20, 1)
				fail(f)
				f.waitDown("n3")
				began := time.Now()
				f.incAll("n1", 20, 2)
				if took := time.Since(began); took > 2*time.Second {
					t.Errorf("the calls took %v, but FailoverDelay applies only to memory mode", took)
				}
			})
		})
	}
}

func TestStateOfAStandaloneNodeYieldsToTheClusters(t *testing.T) {
	withVariants(t, memoryVariants, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.incAll("n1", 30, 1)
		f.incAll("n1", 30, 2)
		c := f.Add("n3")
		f.start(c)
		f.incAll("n3", 30, 1)
		if err := c.Meet(t.Context(), f.Node("n1").Addr()); err != nil {
			t.Fatal(err)
		}
		elapse(5 * time.Second)
		f.incAll("n3", 30, 3)
	})
}

// Two new nodes that cannot reach the members form a ring of their own, and serve keys from empty states.
func TestStateOfAYoungerRingYieldsToTheEstablishedOne(t *testing.T) {
	withVariants(t, memoryVariants, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.incAll("n1", 30, 1)
		f.incAll("n1", 30, 2)
		n3, n4 := f.Add("n3"), f.Add("n4")
		if err := n4.Meet(t.Context(), n3.Addr()); err != nil {
			t.Fatal(err)
		}
		f.start(n3)
		f.start(n4)
		elapse(5 * time.Second)
		f.incAll("n3", 15, 1)
		if err := n3.Meet(t.Context(), f.Node("n1").Addr()); err != nil {
			t.Fatal(err)
		}
		elapse(5 * time.Second)
		f.incAll("n4", 30, 3)
	})
}

// The older ring is a leftover, so the cluster that has been serving must not yield to it.
func TestStateOfAnEstablishedRingDoesNotYieldToAnOlderOne(t *testing.T) {
	withVariants(t, memoryVariants, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.incAll("n1", 30, 1)
		n3, n4 := f.Add("n3"), f.Add("n4")
		if err := n4.Meet(t.Context(), n3.Addr()); err != nil {
			t.Fatal(err)
		}
		f.start(n3)
		f.start(n4)
		elapse(6 * time.Minute)
		f.incAll("n3", 30, 1)
		f.incAll("n3", 30, 2)
		if err := n3.Meet(t.Context(), f.Node("n1").Addr()); err != nil {
			t.Fatal(err)
		}
		elapse(5 * time.Second)
		for i := range 30 {
			if key := "k" + strconv.Itoa(i); n3.Owner(key) == "n3" || n3.Owner(key) == "n4" {
				f.want("n3", key, "inc", 3)
			}
		}
	})
}

// A state that was created on a standalone node loses a merge by default. That must end once its
// host has settled in a cluster.
func TestStateOfAFirstNodeStopsYieldingOnceItHasSettled(t *testing.T) {
	withVariants(t, memoryVariants, 0, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.start(f.Add("n1"))
		f.incAll("n1", 20, 1)
		f.start(f.member("n2"))
		f.incAll("n1", 20, 2)
		f.WaitAgree()
		elapse(time.Second)

		// A partition creates a second tally of 1. The owner's tally of 2 must win.
		key := f.keysOf("n1", 1)[0]
		f.Partition("n2")
		f.WaitAgree()
		f.want("n2", key, "inc", 1)
		f.Heal()
		f.WaitAgree()
		elapse(5 * time.Second)
		f.want("n1", key, "inc", 3)
	})
}

func TestRolloutToAStoreKeepsEveryState(t *testing.T) {
	withVariants(t, memoryVariants, 3, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.incAll("n1", 40, 1)
		var lossy atomic.Bool
		f.kind.Store = newFaultyStore().around(func(_ context.Context, op storeOp, run func() error) error {
			if op.writes() && slices.Contains(op.kinds, f.kind.Name) && lossy.Load() {
				return loseReply(run)
			}
			return run()
		})

		// Restart each host with the store. After each restart, all 40 tallies must continue.
		for i, id := range []string{"n1", "n2", "n3"} {
			f.drain(id)
			f.host(id).Close()
			lossy.Store(true) // the first imports have an unknown outcome
			f.start(f.Node(id))
			elapse(50 * time.Millisecond)
			lossy.Store(false)
			f.incAll(id, 40, i+2)
			if s := f.host(id).Stats(); s.Discarded != 0 {
				t.Errorf("%s discarded %d states", id, s.Discarded)
			}
		}

		// The rollout cannot be reversed.
		f.kind.Store = nil
		if _, err := entity.Start(t.Context(), f.member("n4"), f.kind); !errors.Is(err, entity.ErrConfig) {
			t.Errorf("a host without the store: got error %v, want ErrConfig", err)
		}
	})
}

func TestKeysInTheStoreDoNotRestartInMemory(t *testing.T) {
	withVariants(t, memoryVariants, 1, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.incAll("n1", 20, 1)
		f.kind.Store = storetest.NewMemory()
		f.start(f.member("n2"))
		f.incAll("n1", 20, 2)

		// The only host with the store drains. Calls to its keys must wait for it, because n1 would
		// start them from zero.
		f.drain("n2")
		var wg sync.WaitGroup
		wg.Go(func() { f.incAll("n1", 20, 3) })
		elapse(10 * time.Second)
		if err := f.host("n2").Resume(t.Context()); err != nil {
			t.Fatal(err)
		}
		wg.Wait()
	})
}

func TestResumeUndoesADrain(t *testing.T) {
	withVariants(t, memoryVariants, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.incAll("n1", 20, 1)
		f.drain("n1")
		drained := make(chan error)
		go func() { drained <- f.host("n2").Drain(t.Context()) }() // has no receiver
		elapse(time.Second)

		// Resume undoes both the waiting drain of n2 and the finished one of n1.
		for _, id := range []string{"n2", "n1"} {
			if err := f.host(id).Resume(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if err := <-drained; err == nil {
			t.Error("a drain that was undone succeeded")
		}
		f.incAll("n1", 20, 2)

		// An operator cannot undo a drain that the program has begun.
		f.drain("n2")
		if err := (membership.Operator{Kernel: f.Node("n1").Kernel(), Node: "n2"}).Resume(t.Context()); err == nil {
			t.Error("an operator undid the program's drain")
		}
		f.incAll("n1", 20, 3)
	})
}

func TestLossIsOneEvent(t *testing.T) {
	withVariants(t, memoryVariants, 1, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		f.incAll("n1", 50, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		events := f.Node("n1").Events(ctx)
		f.host("n1").Close()
		var counts []int
		for e := range events {
			if e.Kind == membership.Discarded {
				counts = append(counts, e.Count)
			}
		}
		if totals := f.Node("n1").EntityTotals(); len(counts) != 1 || counts[0] != 50 || totals[0].Discarded != 50 {
			t.Errorf("got events with the counts %v and the totals %+v, want one loss of 50", counts, totals)
		}
	})
}

// One batch per round trip would take 40 round trips.
func TestHandoffFillsALongLink(t *testing.T) {
	const states, oneWay = 40, 40 * time.Millisecond
	withVariants(t, memoryVariants, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		for _, key := range f.keysOf("n2", states) {
			if _, err := f.call("n2", key, "pad", 200<<10); err != nil {
				t.Fatal(err)
			}
		}
		f.Network().Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: oneWay, DelayMax: oneWay, Buffer: 8 << 20})
		began := time.Now()
		f.drain("n2")
		if trips := time.Since(began) / (2 * oneWay); trips > states/2 {
			t.Errorf("the drain took %d round trips", trips)
		}
		synctest.Wait()
		f.wantStats("n1", entity.Stats{Dormant: states, MovedIn: states})
	})
}

func TestFailoverDelayAppliesDuringARollout(t *testing.T) {
	withVariants(t, memoryVariants, 1, delayed, func(t *testing.T, f *fixture) {
		f.start(f.member("n2"))
		f.incAll("n1", 20, 1)

		// Only n1 gets the store, so n2 keeps its states in memory.
		f.drain("n1")
		f.host("n1").Close()
		f.kind.Store = storetest.NewMemory()
		f.start(f.Node("n1"))
		elapse(time.Second)

		// While n2 is down, n1 must not create those keys in the store.
		f.Network().Freeze("n2")
		f.waitDown("n2")
		time.AfterFunc(3*time.Second, func() { f.Network().Thaw("n2") })
		f.incAll("n1", 20, 2)
	})
}

func TestFailoverDelayOutlivesTheHostsThatStartedIt(t *testing.T) {
	withVariants(t, memoryVariants, 3, delayed, func(t *testing.T, f *fixture) {
		key := f.keysOf("n3", 1)[0]
		f.want("n1", key, "inc", 1)
		f.Network().Freeze("n3")
		f.waitDown("n3")
		elapse(time.Second)

		for _, id := range []string{"n1", "n2"} { // a rolling restart that does not wait for Drain
			f.host(id).Close()
			elapse(500 * time.Millisecond)
			f.start(f.Node(id))
			elapse(500 * time.Millisecond)
		}

		// The new hosts must also wait for n3, which returns with the tally of 1.
		var wg sync.WaitGroup
		wg.Go(func() {
			if n, err := f.callWithin(time.Minute, "n1", key, "inc", 0); n != 2 || err != nil {
				t.Errorf("got %d, %v, want 2", n, err)
			}
		})
		elapse(3 * time.Second)
		f.Network().Thaw("n3")
		wg.Wait()
	})
}

func TestHungMergeIsCounted(t *testing.T) {
	var f *fixture
	hung := func(*tally, tally) { <-f.t.Context().Done() }
	withVariants(t, memoryVariants, 2, entity.Kind[tally]{Merge: hung}, func(t *testing.T, fixture *fixture) {
		f = fixture
		key := f.keysOf("n1", 1)[0]
		f.want("n1", key, "inc", 1)

		// A partition gives the key a second state. Merge hangs and is killed, so that state is
		// discarded.
		f.Partition("n2")
		f.WaitAgree()
		f.want("n2", key, "inc", 1)
		f.Heal()
		f.WaitAgree()
		elapse(10 * time.Second)
		f.wantStats("n1", entity.Stats{Dormant: 1, MovedIn: 1, Merged: 1, Discarded: 1, Killed: 1})
	})
}
