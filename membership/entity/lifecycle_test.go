package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestHungCodeIsKilled(t *testing.T) {
	for _, tt := range []struct {
		where  string
		pinned []string
		after  time.Duration
	}{
		{"handler", nil, time.Minute}, {"handler", []string{"k"}, time.Minute},
		{"timer", nil, time.Minute}, {"timer", []string{"k"}, 30 * time.Minute},
		{"init", nil, time.Minute}, {"init", []string{"k"}, 30 * time.Minute},
	} {
		t.Run(fmt.Sprint(tt.where, tt.pinned), func(t *testing.T) {
			// The code in tt.where hangs once, and must be killed after about tt.after.
			var hung, canceled atomic.Bool
			hang := func(ctx context.Context, where string) {
				if where == tt.where && !hung.Swap(true) {
					<-ctx.Done()
					canceled.Store(true)
				}
			}
			init := func(ctx context.Context, e *entity.Entity[tally]) error {
				hang(ctx, "init")
				e.Every(time.Second, func(ctx context.Context, _ *tally) error { hang(ctx, "timer"); return nil })
				return nil
			}

			withFixture(t, 1, entity.Kind[tally]{Init: init, Pinned: tt.pinned, Idle: time.Hour}, func(t *testing.T, f *fixture) {
				event := "read" // starts Init and the timer
				if tt.where == "handler" {
					event = "hang"
				}
				f.call("n1", "k", event, 0)
				elapse(tt.after - 10*time.Second)
				if n := f.host("n1").Stats().Killed; n != 0 {
					t.Fatalf("%d entities were killed before the timeout", n)
				}

				// After the kill, a new entity serves the key.
				elapse(30 * time.Second)
				f.want("n1", "k", "inc", 1)
				f.wantStats("n1", entity.Stats{Active: 1, Killed: 1})
				if hung.Load() != canceled.Load() {
					t.Error("the context was not canceled")
				}
			})
		})
	}
}

func TestHungMethodIsKilled(t *testing.T) {
	variants := []variant{{methodModel, memoryMode}, {methodModel, storeMode}}
	for _, pinned := range [][]string{nil, {"k"}} {
		t.Run(fmt.Sprint(pinned), func(t *testing.T) {
			withVariants(t, variants, 1, entity.Kind[tally]{Pinned: pinned, Idle: time.Hour}, func(t *testing.T, f *fixture) {
				if _, err := f.callWithin(time.Second, "n1", "k", "hang", 0); !errors.Is(err, entity.ErrUnknownOutcome) {
					t.Errorf("got error %v, want ErrUnknownOutcome", err)
				}

				// The handler is killed after about a minute, and its increment is discarded.
				elapse(50 * time.Second)
				if n := f.host("n1").Stats().Killed; n != 0 {
					t.Fatalf("%d entities were killed before the timeout", n)
				}
				elapse(30 * time.Second)
				f.want("n1", "k", "inc", 1)
				f.wantStats("n1", entity.Stats{Active: 1, Killed: 1})
			})
		})
	}
}

func TestHandlerIsNotKilledWhileItsCallerWaits(t *testing.T) {
	withVariants(t, allVariants, 1, entity.Kind[tally]{Idle: time.Second, Expire: time.Second}, func(t *testing.T, f *fixture) {
		var wg sync.WaitGroup
		for i, event := range []string{"sleep", "inc"} {
			wg.Go(func() {
				if n, err := f.callWithin(time.Hour, "n1", "k", event, 300_000); n != i+1 || err != nil {
					t.Errorf("%s = %d, %v, want %d", event, n, err, i+1)
				}
			})
			synctest.Wait()
		}
		wg.Wait()
	})
}

func TestHungKeyDoesNotStarveOthers(t *testing.T) {
	t.Run("of servers", func(t *testing.T) {
		// With MaxActive 1, the next key waits until the hung entity is killed. With 2, no key
		// waits.
		for maxActive, patience := range map[int]time.Duration{1: 7 * time.Second, 2: time.Millisecond} {
			withVariants(t, memoryVariants, 1, entity.Kind[tally]{MaxActive: maxActive}, func(t *testing.T, f *fixture) {
				f.call("n1", "hung", "hang", 0)
				for _, key := range []string{"a", "b", "c"} {
					if _, err := f.callWithin(patience, "n1", key, "inc", 0); err != nil {
						t.Errorf("MaxActive %d: %v", maxActive, err)
					}
				}
			})
		}
	})

	t.Run("of the activation queue", func(t *testing.T) {
		init := func(ctx context.Context, e *entity.Entity[tally]) error {
			if e.Key() == "hung" {
				<-ctx.Done()
			}
			return nil
		}
		withFixture(t, 1, entity.Kind[tally]{MaxQueue: 8, Init: init}, func(t *testing.T, f *fixture) {
			// More calls than MaxQueue wait for the hung Init, but one key gets only a share of
			// that queue.
			var wg sync.WaitGroup
			for range 20 {
				wg.Go(func() { f.call("n1", "hung", "inc", 0) })
			}
			synctest.Wait()
			f.want("n1", "other", "inc", 1)
			wg.Wait()
		})
	})
}

func TestSlowInitIsNotIdleTime(t *testing.T) {
	slow := func(context.Context, *entity.Entity[tally]) error { elapse(1500 * time.Millisecond); return nil }
	withFixture(t, 1, entity.Kind[tally]{Init: slow, MaxActive: 10, Idle: time.Second}, func(t *testing.T, f *fixture) {
		var wg sync.WaitGroup
		for i := range 30 {
			wg.Go(func() { f.want("n1", strconv.Itoa(i), "inc", 1) })
		}
		wg.Wait()
	})
}

func TestEntitiesStopBelowMinMembers(t *testing.T) {
	var ticks atomic.Int64
	k := ticking(entity.Kind[tally]{Pinned: []string{"pin"}, Idle: time.Hour}, func(*tally) { ticks.Add(1) })
	config := clustertest.Config{Node: func(c *membership.Config) { c.MinMembers = 2 }}
	test := func(t *testing.T, f *fixture) {
		f.want("n1", "a", "inc", 1)

		// Each side has one member, so neither may run the pinned key.
		f.Partition("n2")
		elapse(20 * time.Second)
		ticks.Store(0)
		elapse(10 * time.Second)
		if ticks.Load() != 0 {
			t.Errorf("timers or alarms ran %d times with too few members", ticks.Load())
		}

		f.Heal()
		elapse(40 * time.Second)
		if ticks.Load() == 0 {
			t.Error("the singleton did not start again")
		}
		f.want("n1", "a", "inc", 2)
	}
	forVariants(t, allVariants, k, func(t *testing.T, m model, k entity.Kind[tally]) { withCluster(t, config, m, 2, k, test) })
}

// A parent calls its child, which calls the parent back: either from its Init, or from its handler
// while the parent's host drains. That call must fail instead of waiting for its deadline.
func TestCallCyclesFailAtOnce(t *testing.T) {
	for _, through := range []string{"init", "move"} {
		t.Run(through, func(t *testing.T) {
			var f *fixture
			var parent, child string
			var kept context.Context
			var cycle chan error
			callParent := func(ctx context.Context) error {
				_, err := entity.Call[int](ctx, f.host("n1").Client(), parent, "read", 0)
				return err
			}
			init := func(ctx context.Context, e *entity.Entity[tally]) error {
				entity.Read(e, "ask child", func(ctx context.Context, _ *tally, _ int) (int, error) {
					elapse(time.Second)
					return entity.Call[int](ctx, f.host("n2").Client(), child, "ask parent", 0)
				})
				entity.Read(e, "ask parent", func(ctx context.Context, _ *tally, _ int) (int, error) {
					if through == "move" {
						cycle <- callParent(ctx)
					}
					return 0, nil
				})
				if e.Key() == child && through == "init" {
					kept = genserver.Detach(ctx)
					cycle <- callParent(ctx)
				}
				return nil
			}

			withFixture(t, 2, entity.Kind[tally]{Init: init}, func(t *testing.T, fixture *fixture) {
				f, cycle = fixture, make(chan error, 1)
				parent, child = f.keysOf("n2", 1)[0], f.keysOf("n1", 1)[0]
				var wg sync.WaitGroup
				began := time.Now()
				wg.Go(func() { f.want("n1", parent, "ask child", 0) })
				elapse(time.Millisecond)
				if through == "move" {
					f.drain("n2")
				}
				if err := <-cycle; !errors.Is(err, transport.ErrCallCycle) || time.Since(began) > 2*time.Second {
					t.Errorf("got error %v after %v, want ErrCallCycle at once", err, time.Since(began))
				}

				// A detached context is no part of the cycle, so it can call the parent later.
				wg.Wait()
				if kept != nil && callParent(kept) != nil {
					t.Error("the context of Init still belongs to its first caller")
				}
			})
		})
	}
}

func TestDormantAfterCallCatchesAReadThatWrites(t *testing.T) {
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		entity.Read(e, "sneaky", func(_ context.Context, s *tally, _ int) (int, error) { s.N++; return s.N, nil })
		return nil
	}
	inBothModes(t, entity.Kind[tally]{Init: init, DormantAfterCall: true}, func(t *testing.T, f *fixture, key string) {
		if _, err := f.call("n1", key, "sneaky", 0); err == nil {
			t.Error("a Read that changed the state succeeded")
		}
		f.want("n1", key, "read", 0)
	})
}

// A value in a field of type error can be encoded, but not decoded. Saving it would leave a key
// that no call can load.
func TestStateThatCannotBeDecodedIsRefused(t *testing.T) {
	type state struct{ Err error }
	testenv.Bubble(t, func(t *testing.T) {
		h, err := entity.Start(t.Context(), clustertest.New(t, 1).Node("n1"), entity.Kind[state]{
			Name: "k", DormantAfterCall: true, Init: func(_ context.Context, e *entity.Entity[state]) error {
				entity.Update(e, "set", func(_ context.Context, s *state, fail bool) (bool, error) {
					if fail {
						s.Err = &genserver.Error{Text: "declined"}
					}
					return true, nil
				})
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}

		if _, err := entity.Call[bool](t.Context(), h.Client(), "a", "set", true); !errors.Is(err, entity.ErrBadState) {
			t.Errorf("got error %v, want ErrBadState", err)
		}
		if _, err := entity.Call[bool](t.Context(), h.Client(), "a", "set", false); err != nil {
			t.Errorf("the key is unusable: %v", err)
		}
	})
}

// Ten parents each call a child, on hosts that allow two active entities. The waiting parents
// cannot be evicted, so the children must be allowed to exceed the limit.
func TestNestedCallsProceedAtMaxActive(t *testing.T) {
	var f *fixture
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		entity.Update(e, "nested", func(ctx context.Context, _ *tally, _ int) (int, error) {
			elapse(10 * time.Millisecond)
			return entity.Call[int](ctx, f.host("n1").Client(), "child of "+e.Key(), "inc", 0)
		})
		return nil
	}
	nested := entity.Handle(tallyMethod("nested"), func(ctx context.Context, tx *entity.Tx[tally], _ int) (int, error) {
		elapse(10 * time.Millisecond)
		n, err := readTally.Call(ctx, tx.Node(), "child of "+tx.Key(), 0)
		return n + 1, err
	})

	k := entity.Kind[tally]{MaxActive: 2, Init: init, Handlers: []entity.Handler[tally]{nested}}
	withVariants(t, allVariants, 2, k, func(t *testing.T, fixture *fixture) {
		f = fixture
		var wg sync.WaitGroup
		for i := range 10 {
			wg.Go(func() { f.want("n1", strconv.Itoa(i), "nested", 1) })
		}
		wg.Wait()
	})
}

// The key can serve 100 calls in the 3 s, and is offered 300.
func TestSlowHandlerShedsLoad(t *testing.T) {
	withVariants(t, allVariants, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		key := f.keysOf("n2", 1)[0]
		var wg sync.WaitGroup
		var done atomic.Int64
		for range 300 {
			elapse(10 * time.Millisecond)
			wg.Go(func() {
				if _, err := f.callWithin(500*time.Millisecond, "n1", key, "sleep", 30); err == nil {
					done.Add(1)
				}
			})
		}
		wg.Wait()
		if done.Load() < 100 {
			t.Errorf("%d calls succeeded, want at least 100", done.Load())
		}
	})
}
