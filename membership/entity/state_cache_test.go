package entity_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A brokenStore fails after it has carried out an operation.
type brokenStore struct {
	entity.Store
	loads, swaps        atomic.Bool
	unsent              atomic.Bool // Swap fails before it writes
	readTime, writeTime time.Duration
}

func (s *brokenStore) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	if s.readTime > 0 {
		elapse(s.readTime)
	}
	if s.loads.Load() {
		return nil, 0, io.ErrUnexpectedEOF
	}
	return s.Store.Load(ctx, kind, key)
}

func (s *brokenStore) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	if s.unsent.Load() {
		return 0, entity.ErrStore
	}
	if s.writeTime > 0 {
		elapse(s.writeTime)
	}
	version, err := s.Store.Swap(ctx, kind, key, old, state)
	if s.swaps.Load() {
		return 0, io.ErrUnexpectedEOF
	}
	return version, err
}

// overwrite replaces a stored state, as another activation of the key would.
func (f *fixture) overwrite(key string, state any) {
	f.t.Helper()
	data, err1 := wire.AppendBody(nil, state, nil)
	_, version, err2 := f.kind.Store.Load(f.t.Context(), "tally", key)
	_, err3 := f.kind.Store.Swap(f.t.Context(), "tally", key, version, data)
	if err := errors.Join(err1, err2, err3); err != nil {
		f.t.Fatal(err)
	}
}

// overwrite changes the stored state without the host's knowledge. The handler "careless" ignores
// the errors of Fence.
func TestStaleCacheNeverDecidesACall(t *testing.T) {
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		entity.Update(e, "careless", func(ctx context.Context, s *tally, _ int) (int, error) {
			e.Fence(ctx)
			e.Fence(ctx)
			s.N++
			return s.N, nil
		})
		return nil
	}
	withFixture(t, 2, entity.Kind[tally]{Store: storetest.NewMemory(), Init: init}, func(t *testing.T, f *fixture) {
		key := f.keysOf("n2", 1)[0]
		f.want("n1", key, "inc", 1)

		// Peek may answer from the cache, but Read may not.
		f.overwrite(key, tally{N: 5})
		f.want("n1", key, "peek", 1)
		f.want("n1", key, "read", 5)

		// Any update on a stale state conflicts, even one that fails. The next one sees the stored
		// state.
		for i, event := range []string{"inc", "refuse", "fence", "careless", "delete"} {
			f.overwrite(key, tally{N: 10 * i})
			f.wantErr("n1", key, event, 0, entity.ErrConflict)
			f.want("n1", key, "inc", 10*i+1)
		}
		f.wantStats("n2", entity.Stats{Active: 1, Conflicts: 5})
	})
}

func TestStoreFailuresAreTyped(t *testing.T) {
	store := &brokenStore{Store: storetest.NewMemory()}
	withFixture(t, 2, entity.Kind[tally]{Store: store}, func(t *testing.T, f *fixture) {
		key := f.keysOf("n2", 1)[0]

		// Collect the errors of a write whose reply is lost, a write that is not sent, and a
		// timeout.
		store.swaps.Store(true)
		unknown := f.wantErr("n1", key, "inc", 0, entity.ErrUnknownOutcome)
		store.unsent.Store(true)
		unsent := f.wantErr("n1", key, "inc", 0, entity.ErrStore)
		store.unsent.Store(false)
		_, timeout := f.callWithin(time.Millisecond, "n1", "slow", "sleep", 10)
		elapse(time.Second)

		// Only the first three are safe to retry, because they consist of unsent writes.
		for i, err := range []error{
			unsent, fmt.Errorf("wrapped: %w", unsent), errors.Join(unsent, unsent),
			unknown, timeout, errors.Join(unsent, timeout), f.wantErr("n1", key, "refuse", 0, errTallyRefused), nil,
		} {
			if got, want := entity.SafeToRetry(err), i < 3; got != want {
				t.Errorf("SafeToRetry(%v) = %t, want %t", err, got, want)
			}
		}

		// The write with the unknown outcome had taken effect.
		store.swaps.Store(false)
		f.want("n1", key, "inc", 2)

		// While reads fail, even a handler's refusal cannot be confirmed.
		store.loads.Store(true)
		f.wantErr("n1", key, "refuse", 0, entity.ErrStore)
		f.wantErr("n1", key, "read", 0, entity.ErrStore)
		store.loads.Store(false)
		f.want("n1", key, "peek", 2)

		f.overwrite(key, "not a tally")
		f.wantErr("n1", key, "read", 0, entity.ErrBadState)
		f.wantErr("n1", key, "inc", 0, entity.ErrBadState)
	})
}

func TestStatesAndFencingTokensSurviveACrash(t *testing.T) {
	fenceAtStart := func(ctx context.Context, e *entity.Entity[tally]) error { _, err := e.Fence(ctx); return err }
	withFixture(t, 2, entity.Kind[tally]{Store: storetest.NewMemory(), Init: fenceAtStart}, func(t *testing.T, f *fixture) {
		key, last := f.keysOf("n2", 1)[0], 0
		fence := func() {
			t.Helper()
			token, err := f.call("n1", key, "fence", 0)
			if err != nil || token <= last {
				t.Errorf("token = %d, %v, want more than %d", token, err, last)
			}
			last = token
		}

		// The tokens keep growing through a crash of the owner, and a deletion of the key.
		f.want("n1", key, "inc", 1)
		fence()
		f.Kill("n2")
		f.WaitAgree()
		fence()
		f.want("n1", key, "delete", 2)
		fence()
	})
}

// The key can take 200 updates a second, and is offered 400.
func TestOverloadedKeyShedsLoad(t *testing.T) {
	store := &brokenStore{Store: storetest.NewMemory(), writeTime: 5 * time.Millisecond}
	withFixture(t, 1, entity.Kind[tally]{Store: store}, func(t *testing.T, f *fixture) {
		var wg sync.WaitGroup
		var done, other atomic.Int64
		for range 1200 {
			elapse(time.Second / 400)
			wg.Go(func() {
				if _, err := f.callWithin(100*time.Millisecond, "n1", "hot", "inc", 0); err == nil {
					done.Add(1)
				} else if !errors.Is(err, transport.ErrOverload) || !entity.SafeToRetry(err) {
					other.Add(1)
				}
			})
		}
		wg.Wait()
		if done.Load() < 590 || other.Load() > 0 {
			t.Errorf("%d calls succeeded and %d failed without being refused, want 600 and 0", done.Load(), other.Load())
		}
		f.want("n1", "hot", "read", int(done.Load()))
	})
}

func TestCacheOfPeekAndTimersCatchesUp(t *testing.T) {
	var seen atomic.Int64
	init := func(_ context.Context, e *entity.Entity[tally]) error {
		if e.Key() == "timer" {
			e.Every(time.Second, func(_ context.Context, s *tally) error { seen.Store(int64(s.N)); return nil })
		}
		return nil
	}
	store := &brokenStore{Store: storetest.NewMemory()}
	withFixture(t, 1, entity.Kind[tally]{Store: store, Init: init}, func(t *testing.T, f *fixture) {
		// Both entities cache the zero state, and then another process stores 5.
		for _, key := range []string{"peek", "timer"} {
			f.want("n1", key, "peek", 0)
			elapse(3 * time.Second)
			f.overwrite(key, tally{N: 5})
		}
		elapse(3 * time.Second)
		f.want("n1", "peek", "peek", 5)
		if commits := f.host("n1").Stats().Commits; seen.Load() != 5 || commits != 0 {
			t.Errorf("the timer saw %d and wrote %d times, want 5 and no write", seen.Load(), commits)
		}

		// While the store fails, Peek keeps answering from the cache.
		store.loads.Store(true)
		elapse(3 * time.Second)
		f.want("n1", "peek", "peek", 5)
	})
}

func TestFenceInInitCanBeRepeated(t *testing.T) {
	store := &brokenStore{Store: storetest.NewMemory()}
	store.swaps.Store(true)
	init := func(ctx context.Context, e *entity.Entity[tally]) error {
		e.Fence(ctx)
		store.swaps.Store(false)
		_, err := e.Fence(ctx)
		return err
	}
	withFixture(t, 1, entity.Kind[tally]{Store: store, Init: init}, func(t *testing.T, f *fixture) { f.want("n1", "a", "inc", 1) })
}

func TestPeekCatchesUpWithADeadlineBelowTheStoresLatency(t *testing.T) {
	store := &brokenStore{Store: storetest.NewMemory(), readTime: 200 * time.Millisecond}
	withFixture(t, 1, entity.Kind[tally]{Store: store}, func(t *testing.T, f *fixture) {
		f.want("n1", "a", "inc", 1)
		f.overwrite("a", tally{N: 7})
		for _, want := range []int{1, 7} {
			elapse(3 * time.Second)
			if got, err := f.callWithin(100*time.Millisecond, "n1", "a", "peek", 0); got != want || err != nil {
				t.Errorf("got %d, %v, want %d", got, err, want)
			}
		}
	})
}
