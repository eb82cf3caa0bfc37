package entity_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// inBothModes runs test on two hosts, with a key of n2 that n1 calls remotely.
func inBothModes(t *testing.T, k entity.Kind[tally], test func(t *testing.T, f *fixture, key string)) {
	for _, m := range []mode{memoryMode, storeMode} {
		if m == storeMode {
			k.Store = storetest.NewMemory()
		}
		t.Run(string(m), func(t *testing.T) {
			withFixture(t, 2, k, func(t *testing.T, f *fixture) { test(t, f, f.keysOf("n2", 1)[0]) })
		})
	}
}

func TestFailedUpdateIsRolledBack(t *testing.T) {
	inBothModes(t, entity.Kind[tally]{MaxState: 100}, func(t *testing.T, f *fixture, key string) {
		f.want("n1", key, "inc", 1)
		for event, want := range map[string]error{"refuse": errTallyRefused, "panic": transport.ErrCrashed, "pad": entity.ErrStateTooLarge} {
			for _, from := range []string{"n1", "n2"} {
				if err := f.wantErr(from, key, event, 100, want); transport.NotDelivered(err) {
					t.Errorf("NotDelivered(%v) = true, but the handler ran", err)
				}
				f.want(from, key, "peek", 1)
			}
		}
		f.wantStats("n2", entity.Stats{Active: 1, Refused: 2, Crashed: 2})
	})
}

func TestDeleteResetsTheState(t *testing.T) {
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		entity.Read(e, "misuse", func(context.Context, *tally, int) (int, error) { e.Delete(); return 0, nil })
		return nil
	}
	inBothModes(t, entity.Kind[tally]{Init: init}, func(t *testing.T, f *fixture, key string) {
		f.want("n1", key, "inc", 1)
		if _, err := f.call("n1", key, "misuse", 0); err == nil {
			t.Error("Delete in a Read handler succeeded")
		}
		f.want("n1", key, "delete", 2)
		f.wantStats("n2", entity.Stats{})
		f.want("n1", key, "inc", 1)
	})
}

func TestFailedInitKeepsTheState(t *testing.T) {
	var broken atomic.Bool
	init := func(context.Context, *entity.Entity[tally]) error {
		if broken.Load() {
			return errors.Join(transport.ErrNoServer) // must not be retried
		}
		return nil
	}
	inBothModes(t, entity.Kind[tally]{Init: init, DormantAfterCall: true}, func(t *testing.T, f *fixture, key string) {
		f.want("n1", key, "inc", 1)
		broken.Store(true)
		if err := f.wantErr("n1", key, "inc", 0, entity.ErrActivation); !errors.Is(err, transport.ErrNoServer) || !transport.NotDelivered(err) {
			t.Errorf("error %v lacks its cause, or does not count as undelivered", err)
		}
		broken.Store(false)
		f.want("n1", key, "inc", 2)
	})
}

// The handler returns a count that is local to one run of Init, so it is always 1. The state counts
// all 20 calls.
func TestDormantAfterCallRunsInitForEachCall(t *testing.T) {
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		calls := 0
		entity.Update(e, "local", func(_ context.Context, s *tally, _ int) (int, error) { s.N++; calls++; return calls, nil })
		return nil
	}
	inBothModes(t, entity.Kind[tally]{Init: init, DormantAfterCall: true}, func(t *testing.T, f *fixture, key string) {
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() { f.want([]string{"n1", "n2"}[i%2], key, "local", 1) })
		}
		wg.Wait()
		f.want("n1", key, "read", 20)
	})
}

// These keys could collide if a server's name escaped or shortened them carelessly. No key may
// appear in a server's label.
func TestAnyKeyHasItsOwnEntityAndNoLabel(t *testing.T) {
	long := strings.Repeat("x", entity.MaxKeyLen-1)
	keys := []string{"a@b", "a%40b", "a/b", "\xff", "\xfe", "\x00", "\u00e9", long + "a", long + "b", strings.Repeat("@", 100)}
	inBothModes(t, entity.Kind[tally]{}, func(t *testing.T, f *fixture, _ string) {
		for _, key := range keys {
			f.want("n1", key, "inc", 1)
		}

		for _, name := range f.Node("n2").Kernel().Names() {
			if label := genserver.Label(name); strings.HasPrefix(name, "$tally") && label != "$tally" && label != "$tally:host" {
				t.Errorf("server %q has the label %q", name, label)
			}
		}

		f.drain("n2")
		for _, key := range keys {
			f.want("n2", key, "inc", 2)
		}

		f.wantErr("n1", "", "inc", 0, entity.ErrKey)
		f.wantErr("n1", long+"ab", "inc", 0, entity.ErrKey)
		f.wantErr("n1", "a", "unknown", 0, transport.ErrNoHandler)
	})
}

func TestIdleEntityBecomesDormantAndThenExpires(t *testing.T) {
	withFixture(t, 1, entity.Kind[tally]{Idle: time.Minute, Expire: time.Hour, Pinned: []string{"pin"}}, func(t *testing.T, f *fixture) {
		f.want("n1", "pin", "inc", 1)
		f.want("n1", "never updated", "read", 0)

		// Calls within Idle keep "a" active. A key without a state leaves nothing when it stops.
		for i := range 3 {
			f.want("n1", "a", "inc", i+1)
			elapse(59 * time.Second)
		}
		f.wantStats("n1", entity.Stats{Active: 2})
		elapse(16 * time.Second)
		f.wantStats("n1", entity.Stats{Active: 1, Dormant: 1})

		// The state lasts until Expire has passed since its last call. A pinned one never expires.
		elapse(58 * time.Minute)
		f.want("n1", "a", "inc", 4)
		elapse(76 * time.Minute)
		f.wantStats("n1", entity.Stats{Active: 1, Expired: 1})
		f.want("n1", "a", "inc", 1)
		f.want("n1", "pin", "inc", 2)
	})
}

func TestExpiryMovesWithTheState(t *testing.T) {
	withFixture(t, 2, entity.Kind[tally]{Expire: time.Minute}, func(t *testing.T, f *fixture) {
		key := f.keysOf("n2", 1)[0]
		f.want("n1", key, "inc", 1)
		elapse(50 * time.Second)
		f.drain("n2")
		f.wantStats("n1", entity.Stats{Dormant: 1, MovedIn: 1})
		elapse(20 * time.Second)
		f.want("n1", key, "read", 0)
	})
}

func TestLeastRecentlyUsedEntityStops(t *testing.T) {
	withFixture(t, 1, entity.Kind[tally]{MaxActive: 2}, func(t *testing.T, f *fixture) {
		for _, key := range []string{"a", "b", "a", "c"} {
			f.call("n1", key, "inc", 0)
		}
		f.wantStats("n1", entity.Stats{Active: 2, Dormant: 1})
		if _, active := f.Node("n1").Kernel().Lookup("$tally/b"); active {
			t.Error("key b is active, although it was used least recently")
		}
		f.want("n1", "b", "inc", 2)
	})
}

func TestKeysCompetingForOneServerAllProceed(t *testing.T) {
	withFixture(t, 2, entity.Kind[tally]{MaxActive: 1}, func(t *testing.T, f *fixture) {
		var wg sync.WaitGroup
		for _, key := range f.keysOf("n2", 5) {
			wg.Go(func() {
				for i := range 5 {
					f.want("n1", key, "inc", i+1)
				}
			})
		}
		wg.Wait()
		f.wantStats("n2", entity.Stats{Active: 1, Dormant: 4})
	})
}

func TestMaxKeysRefusesNewKeysButNotArrivingOnes(t *testing.T) {
	withFixture(t, 2, entity.Kind[tally]{MaxKeys: 1}, func(t *testing.T, f *fixture) {
		here, there := f.keysOf("n1", 1), f.keysOf("n2", 2)
		f.want("n1", here[0], "inc", 1)
		f.want("n1", there[0], "inc", 1)
		if err := f.wantErr("n1", there[1], "inc", 0, entity.ErrTooManyKeys); !transport.NotDelivered(err) {
			t.Errorf("NotDelivered(%v) = false", err)
		}
		f.drain("n2")
		f.want("n1", there[0], "inc", 2)
		f.wantStats("n2", entity.Stats{MovedOut: 1, Refused: 1, Draining: true})
	})
}

func TestFullQueuesRefuseCalls(t *testing.T) {
	slowInit := func(context.Context, *entity.Entity[tally]) error { elapse(time.Second); return nil }
	withFixture(t, 1, entity.Kind[tally]{MaxQueue: 2, Init: slowInit}, func(t *testing.T, f *fixture) {
		var wg sync.WaitGroup

		// overload fills a queue with one call for each of the keys, all of which must succeed.
		overload := func(event string, accepted ...string) {
			for _, key := range accepted {
				wg.Go(func() {
					if _, err := f.call("n1", key, event, 100); err != nil {
						t.Error(err)
					}
				})
				synctest.Wait()
			}
		}

		overload("inc", "a", "b") // both wait for activation
		f.wantErr("n1", "c", "inc", 0, transport.ErrOverload)
		wg.Wait()

		overload("sleep", "a", "a", "a") // one runs and two are queued
		f.wantErr("n1", "a", "inc", 0, transport.ErrOverload)
		wg.Wait()

		// Only the four accepted calls to "a" have counted.
		f.want("n1", "a", "read", 4)
		elapse(20 * time.Second)
		f.wantStats("n1", entity.Stats{Active: 2, Refused: 2})
	})
}

func TestTimersRunAsUpdatesAndDoNotPreventIdling(t *testing.T) {
	// The first timer always fails, so its change is rolled back. The second stops itself at 3.
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		e.Every(time.Second, func(_ context.Context, s *tally) error { s.N += 100; return errTallyRefused })
		var stop func()
		stop = e.Every(time.Second, func(_ context.Context, s *tally) error {
			if s.N++; s.N == 3 {
				stop()
			}
			return nil
		})
		return nil
	}

	inBothModes(t, entity.Kind[tally]{Init: init, Idle: 10 * time.Second}, func(t *testing.T, f *fixture, key string) {
		f.want("n1", key, "read", 0)
		f.wantErr("n1", key, "$timer", 2, transport.ErrDenied)

		// The entity becomes idle although the first timer still fires.
		elapse(13 * time.Second)
		if n := f.host("n2").Stats().Active; n != 0 {
			t.Errorf("%d entities are active, want 0", n)
		}
		f.want("n1", key, "read", 3)
	})
}

func TestUnencodableStateIsRefused(t *testing.T) {
	type state struct{ V any }
	testenv.Bubble(t, func(t *testing.T) {
		h, err := entity.Start(t.Context(), clustertest.New(t, 1).Node("n1"), entity.Kind[state]{
			Name: "k", Init: func(_ context.Context, e *entity.Entity[state]) error {
				entity.Update(e, "set", func(_ context.Context, s *state, i int) (bool, error) {
					s.V = []any{make(chan int), make([]int, 1<<17)}[i]
					return true, nil
				})
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}

		// Request 0 puts a channel in the state, and request 1 a slice that is too large.
		for i, want := range []error{entity.ErrBadState, entity.ErrStateTooLarge} {
			if _, err := entity.Call[bool](t.Context(), h.Client(), "a", "set", i); !errors.Is(err, want) {
				t.Errorf("got error %v, want %v", err, want)
			}
		}
	})
}

func TestInvalidUseIsReported(t *testing.T) {
	withFixture(t, 1, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		c, init := f.Node("n1"), f.kind.Init

		// Each kind has one fault: in its name, its handlers, a limit or a pinned key.
		for _, k := range []entity.Kind[tally]{
			{Init: init}, {Name: "a/b", Init: init}, {Name: strings.Repeat("a", 65), Init: init}, {Name: "a"},
			{Name: "a", Init: init, Idle: -1}, {Name: "a", Init: init, MaxKeys: -1},
			{Name: "a", Init: init, MaxState: entity.MaxStateSize + 1}, {Name: "a", Init: init, Pinned: []string{""}},
		} {
			if _, err := entity.Start(t.Context(), c, k); !errors.Is(err, entity.ErrConfig) {
				t.Errorf("Start(%+v): got error %v, want ErrConfig", k, err)
			}
		}
		if _, err := entity.Start(t.Context(), c, f.kind); !errors.Is(err, transport.ErrNameTaken) {
			t.Errorf("second Start: got error %v, want ErrNameTaken", err)
		}

		// A fencing token needs a store.
		f.wantErr("n1", "a", "fence", 0, entity.ErrNoStore)

		// None of these clients delivers its call. Only the one that waits for a host reaches its
		// deadline.
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for want, client := range map[error]*entity.Client{
			entity.ErrConfig:    entity.NewClient(t.Context(), c, "a@b"),
			entity.ErrNoHost:    entity.NewClient(t.Context(), c, "unknown"),
			transport.ErrClosed: entity.NewClient(ended, c, "tally"),
		} {
			_, err := entity.Call[int](t.Context(), client, "a", "inc", 0)
			if !errors.Is(err, want) || !transport.NotDelivered(err) || errors.Is(err, context.DeadlineExceeded) != (want == entity.ErrNoHost) {
				t.Errorf("got error %v, want %v, undelivered", err, want)
			}
		}
	})
}

func TestCallTimeoutCoversTheActivationAndTheHandlerTogether(t *testing.T) {
	k := entity.Kind[tally]{Init: func(context.Context, *entity.Entity[tally]) error {
		elapse(3 * time.Second)
		return nil
	}}
	withFixture(t, 1, k, func(t *testing.T, f *fixture) {
		began := time.Now()
		f.wantErr("n1", "a", "hang", 0, transport.ErrTimeout)
		if took, limit := time.Since(began), f.Node("n1").Kernel().CallTimeout(); took != limit {
			t.Errorf("the call took %v, want %v", took, limit)
		}
	})
}
