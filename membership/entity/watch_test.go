package entity_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
	"github.com/clusterluck/clusterluck/transport"
)

func TestIdleWatchesBeyondMaxActiveEvictNothing(t *testing.T) {
	const watches = 40
	withBank(t, 1, storeMode, entity.Kind[account]{MaxActive: 2}, func(t *testing.T, b *bank) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for i := range watches {
			go func() {
				for _, err := range balance.Watch(ctx, b.Node("n1"), strconv.Itoa(i), struct{}{}) {
					if err != nil && ctx.Err() == nil {
						t.Error(err)
					}
				}
			}()
		}
		elapse(10 * time.Second)
		before := b.store.fetches.Load()
		elapse(time.Minute)
		if reads := b.store.fetches.Load() - before; reads > 3*watches {
			t.Errorf("%d idle watches read the store %d times in a minute", watches, reads)
		}

		began := time.Now()
		for i := range 10 {
			b.deposit(fmt.Sprint("other", i), 1, 1)
		}
		if took, active := time.Since(began), b.hosts["n1"].Stats().Active; took > time.Second || active > watches+2 {
			t.Errorf("calls to 10 other keys took %v, and left %d entities active", took, active)
		}
	})
}

func TestWatchedKeysAreBounded(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{MaxActive: 2, MaxQueue: 4}, func(t *testing.T, b *bank) {
		for i := range 4 {
			go watchBalance(b, strconv.Itoa(i))
			elapse(time.Second)
		}
		var last error
		for _, err := range balance.Watch(b.within(time.Minute), b.Node("n1"), "one more", struct{}{}) {
			last = err
		}
		if !errors.Is(last, transport.ErrOverload) {
			t.Errorf("got error %v, want ErrOverload", last)
		}
	})
}

// follow watches a key from n1 until ctx is done, and returns the latest reply, which is -1 before the first.
func (b *bank) follow(ctx context.Context, v entity.View[struct{}, int], key string) *atomic.Int64 {
	return b.followFrom(ctx, b.Node("n1"), v, key)
}

func (b *bank) followFrom(ctx context.Context, node *membership.Cluster, v entity.View[struct{}, int], key string) *atomic.Int64 {
	latest := new(atomic.Int64)
	latest.Store(-1)
	watch := v.Watch(ctx, node, key, struct{}{})
	go func() {
		for n, err := range watch {
			if err != nil && ctx.Err() == nil {
				b.t.Errorf("the watch of %s has failed: %v", key, err)
			}
			latest.Store(int64(n))
		}
	}()
	return latest
}

func TestWatchOutlastsLongJobs(t *testing.T) {
	const job = 4 * time.Minute
	withBanks(t, 2, entity.Kind[account]{Timeout: job + time.Second}, func(t *testing.T, b *bank) {
		key := b.keyOf("n2")
		before := b.follow(t.Context(), balance, key)
		elapse(time.Second)
		b.onDeposit.Store(new(journal).hook(job, nil))
		testenv.Must(b.run(key, func(_ context.Context, tx *accountTx) ([]byte, error) {
			for range 4 {
				deposit.Send(tx, key, 1)
			}
			return nil, nil
		}))
		elapse(time.Second)
		during := b.follow(t.Context(), balance, key)

		elapse(4*job + time.Minute)
		if before.Load() != 4 || during.Load() != 4 {
			t.Errorf("the watches show %d and %d, want 4", before.Load(), during.Load())
		}
	})
}

// Kind.Timeout bounds neither a call of a kind without one, nor a queue of calls.
func TestWatchOutlastsLongCalls(t *testing.T) {
	work := entity.Method[time.Duration, struct{}]{Kind: "account", Name: "work"}
	handlers := []entity.Handler[account]{
		entity.Handle(work, func(_ context.Context, tx *accountTx, takes time.Duration) (struct{}, error) {
			elapse(takes)
			tx.State.Balance++
			return struct{}{}, nil
		}),
	}
	for _, tt := range []struct {
		name           string
		timeout, takes time.Duration
		calls          int64
	}{
		{"one call", 0, 10 * time.Minute, 1},
		{"a queue", time.Minute, 50 * time.Second, 12},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withBanks(t, 1, entity.Kind[account]{Timeout: tt.timeout, Handlers: handlers}, func(t *testing.T, b *bank) {
				web := b.AddClient("web")
				b.WaitAgree()
				before := b.follow(t.Context(), balance, "k")
				elapse(time.Second)
				for range tt.calls {
					go work.Call(b.within(time.Hour), b.Node("n1"), "k", tt.takes)
				}
				elapse(time.Second)
				during := b.followFrom(t.Context(), web, balance, "k")

				elapse(11 * time.Minute)
				if before.Load() != tt.calls || during.Load() != tt.calls {
					t.Errorf("the watches show %d and %d, want %d", before.Load(), during.Load(), tt.calls)
				}
			})
		})
	}
}

func TestWatchEndsWithoutAReply(t *testing.T) {
	hung := entity.View[struct{}, int]{Kind: "account", Name: "hung"}
	k := entity.Kind[account]{Handlers: []entity.Handler[account]{
		entity.HandleView(hung, func(ctx context.Context, _ *account, _ struct{}) (int, error) {
			<-ctx.Done()
			elapse(time.Second)
			return 0, nil
		}),
	}}
	limits := map[entity.View[struct{}, int]]time.Duration{
		hung:                            3 * time.Minute,
		{Kind: "unhosted", Name: "any"}: 90 * time.Second,
	}
	withBank(t, 1, storeMode, k, func(t *testing.T, b *bank) {
		for view, limit := range limits {
			began := time.Now()
			var last error
			for _, err := range view.Watch(b.within(time.Hour), b.Node("n1"), "k", struct{}{}) {
				last = err
			}
			if took := time.Since(began); took > limit || !errors.Is(last, transport.ErrTimeout) {
				t.Errorf("the watch of %v ended after %v with %v, want a timeout within %v", view, took, last, limit)
			}
		}
		elapse(time.Minute)
	})
}

func TestWatchFollowsSeparatedReplicas(t *testing.T) {
	for _, noticed := range []bool{true, false} {
		t.Run(fmt.Sprint("noticed=", noticed), func(t *testing.T) {
			withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if !noticed {
					sibling.Of(b.Node("n1")).ReportRegistry(nil, nil)
				}
				latest := b.follow(ctx, balance, "k")
				for i := range int64(20) {
					elapse(130 * time.Millisecond) // shifts the update against the checks
					testenv.Must(deposit.Call(ctx, b.Node("n2"), "k", 1))
					elapse(1100 * time.Millisecond)
					if got := latest.Load(); got != i+1 {
						t.Fatalf("the watch shows %d, want %d", got, i+1)
					}
				}
				if n := b.hosts["n1"].Stats().Conflicts; n != 0 {
					t.Errorf("got %d conflicts at a replica that only reads, want 0", n)
				}
			})
		})
	}
}

func TestIdleWatchesOfASeparatedReplicaOnlyCheckVersions(t *testing.T) {
	const keys, watchesPerKey, seconds = 20, 3, 10
	var views atomic.Int64
	counted := entity.View[struct{}, int]{Kind: "account", Name: "counted"}
	k := entity.Kind[account]{Handlers: []entity.Handler[account]{
		entity.HandleView(counted, func(context.Context, *account, struct{}) (int, error) {
			views.Add(1)
			return 0, nil
		}),
	}}
	withSeparated(t, k, func(t *testing.T, b *bank) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for i := range keys * watchesPerKey {
			b.follow(ctx, counted, strconv.Itoa(i%keys))
			elapse(37 * time.Millisecond)
		}

		var reads, batches, lastRead atomic.Int64
		b.store.before(opFetch, func(_ context.Context, op storeOp) error {
			if op.kinds[0] == counted.Kind {
				reads.Add(1)
				if now := time.Now().UnixNano(); lastRead.Swap(now) != now {
					batches.Add(1)
				}
			}
			return nil
		})
		views.Store(0)
		elapse(seconds * time.Second)
		if views.Load() != 0 || reads.Load() != keys*seconds || batches.Load() != seconds {
			t.Errorf("got %d views, and %d reads in %d batches, want 0, and %d in %d", views.Load(), reads.Load(), batches.Load(), keys*seconds, seconds)
		}

		cancel()
		elapse(time.Minute)
		reads.Store(0)
		elapse(time.Minute)
		if n := reads.Load(); n != 0 {
			t.Errorf("got %d reads after the watches had ended, want 0", n)
		}
	})
}

// Reloading the state would reset its unsaved fields.
func TestVersionCheckIgnoresTheEntitysOwnCommits(t *testing.T) {
	type counter struct {
		Saved   int
		Unsaved int `cbor:"-"`
	}
	increment := entity.Method[struct{}, int]{Kind: "counter", Name: "increment"}
	read := entity.View[struct{}, int]{Kind: "counter", Name: "read"}
	handlers := []entity.Handler[counter]{
		entity.Handle(increment, func(_ context.Context, tx *entity.Tx[counter], _ struct{}) (int, error) {
			tx.State.Saved++
			tx.State.Unsaved++
			return 0, nil
		}),
		entity.HandleView(read, func(_ context.Context, c *counter, _ struct{}) (int, error) { return c.Unsaved, nil }),
	}
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		ctx, node := t.Context(), b.Node("n1")
		sibling.Of(node).ReportRegistry(nil, nil)
		testenv.Must(entity.Start(ctx, node, entity.Kind[counter]{Name: "counter", Store: b.store, Handlers: handlers}))
		latest := b.follow(ctx, read, "k")
		elapse(time.Second / 2)

		// The next check reads the version between two commits.
		var checked atomic.Bool
		b.store.around(func(_ context.Context, op storeOp, run func() error) error {
			if op.name != opFetch || op.key != "k" || checked.Swap(true) {
				return run()
			}
			testenv.Must(increment.Call(ctx, node, "k", struct{}{}))
			err := run()
			testenv.Must(increment.Call(ctx, node, "k", struct{}{}))
			return err
		})
		elapse(3 * time.Second)
		if got := latest.Load(); got != 2 {
			t.Errorf("the unsaved count is %d, want 2", got)
		}
	})
}

// An outage must not pass for a long job.
func TestWatchOfAKindWithLongJobsEndsWithoutItsStore(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{Timeout: time.Hour}, func(t *testing.T, b *bank) {
		began := time.Now()
		var last error
		for _, last = range balance.Watch(b.within(10*time.Minute), b.Node("n1"), "k", struct{}{}) {
			b.store.around(func(context.Context, storeOp, func() error) error { return errCut })
		}
		if took := time.Since(began); took > 2*time.Minute || !errors.Is(last, entity.ErrStore) {
			t.Errorf("the watch ended after %v with %v, want ErrStore within 2 minutes", took, last)
		}
	})
}
