package sqlbase

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A fakeDB takes a fixed time on the bubble's clock for each batch, and records it.
type fakeDB struct {
	connect, latency time.Duration
	apply            func(batch []*Write) // the default commits every write

	mu           sync.Mutex
	sizes        []int
	states       []string
	active, peak int
}

func (f *fakeDB) open(ctx context.Context, _ bool) (SendFunc, error) {
	select {
	case <-time.After(f.connect):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return func(batch []*Write) {
		f.mu.Lock()
		f.sizes, f.active, f.peak = append(f.sizes, len(batch)), f.active+1, max(f.peak, f.active+1)
		f.mu.Unlock()
		<-time.After(f.latency)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.active--
		for _, w := range batch {
			w.Version, f.states = w.Old+1, append(f.states, string(w.State))
		}
		if f.apply != nil {
			f.apply(batch)
		}
	}, nil
}

// swapAll starts one write per key, each after the batcher has reacted to the one before.
func swapAll(b *Batcher, keys []string, size int, interval time.Duration) []error {
	var wg sync.WaitGroup
	errs := make([]error, len(keys))
	for i, key := range keys {
		wg.Go(func() { _, errs[i] = b.Swap(context.Background(), "kind", key, 1, make([]byte, size)) })
		synctest.Sleep(interval)
	}
	wg.Wait()
	return errs
}

func numbers(n int) (keys []string) {
	for i := range n {
		keys = append(keys, strconv.Itoa(i))
	}
	return keys
}

func TestBatchSizes(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name              string
		keys              []string
		size              int
		interval, latency time.Duration
		want              []int
		peak              int
	}{
		{"writes wait for the batch in flight", numbers(100), 1, 0, ms, []int{1, 99}, 1},
		{"a full batch does not wait", numbers(300), 1, 0, ms, []int{1, 256, 43}, 2},
		{"a batch is full in bytes too", numbers(4), maxBytes / 2, 0, ms, []int{1, 2, 1}, 2},
		{"a key appears once", []string{"a", "b", "b", "c"}, 1, 0, ms, []int{1, 2, 1}, 1},
		{"stalled batches are bypassed, up to the limit", numbers(8), 1, 150 * ms, 2000 * ms, []int{1, 1, 1, 1, 4}, 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				db := &fakeDB{latency: tt.latency}
				if err := errors.Join(swapAll(NewBatcher(4, db.open), tt.keys, tt.size, tt.interval)...); err != nil {
					t.Error(err)
				}
				if !slices.Equal(db.sizes, tt.want) || db.peak != tt.peak {
					t.Errorf("got batches %v, %d at a time, want %v and %d", db.sizes, db.peak, tt.want, tt.peak)
				}
			})
		})
	}
}

func TestRepeatedWritesTravelAlone(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		db := &fakeDB{latency: time.Millisecond, apply: func(batch []*Write) {
			for _, w := range batch {
				if len(batch) > 1 {
					w.Repeat(errors.New("rolled back"), true)
				}
			}
		}}
		err := errors.Join(swapAll(NewBatcher(4, db.open), numbers(4), 1, 0)...)
		if want := []int{1, 3, 1, 1, 1}; err != nil || !slices.Equal(db.sizes, want) {
			t.Errorf("got batches %v and error %v, want %v", db.sizes, err, want)
		}
	})
}

func TestOutcomeOfAbandonedWrites(t *testing.T) {
	for _, tt := range []struct {
		name                      string
		connect, latency, timeout time.Duration
		returns                   time.Duration
		sent                      bool
	}{
		{"deadline before a connection", 2 * time.Second, 0, time.Second, time.Second, false},
		{"no connection", time.Hour, 0, time.Hour, writeTimeout, false},
		{"deadline in flight", 0, 2 * time.Second, time.Second, time.Second, true},
		{"no reply", 0, time.Minute, time.Hour, writeTimeout, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				db := &fakeDB{connect: tt.connect, latency: tt.latency}
				ctx, cancel := context.WithTimeout(t.Context(), tt.timeout)
				defer cancel()
				start, state := time.Now(), []byte("state")
				_, err := NewBatcher(4, db.open).Swap(ctx, "kind", "key", 1, state)
				if err == nil || errors.Is(err, entity.ErrStore) == tt.sent || time.Since(start) != tt.returns ||
					errors.Is(err, context.DeadlineExceeded) != (tt.returns == tt.timeout) {
					t.Errorf("got error %v after %v", err, time.Since(start))
				}
				clear(state)
				time.Sleep(time.Hour)
				db.mu.Lock()
				defer db.mu.Unlock()
				if slices.Equal(db.states, []string{"state"}) != tt.sent || !tt.sent && len(db.states) > 0 {
					t.Errorf("the database received %q", db.states)
				}
			})
		})
	}
}

// A write on a silent connection has no result for many minutes.
func TestHungBatchesDoNotStopWrites(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		db := &fakeDB{latency: time.Hour}
		swapAll(NewBatcher(1, db.open), numbers(10), 1, hangAfter+time.Second)
		time.Sleep(2 * time.Hour)
		db.mu.Lock()
		defer db.mu.Unlock()
		if want := 1 + maxHung; db.peak != want {
			t.Errorf("got %d batches in flight, want %d", db.peak, want)
		}
	})
}

func TestPostponedWrite(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		locked := errors.New("locked")
		db := &fakeDB{apply: func(batch []*Write) {
			for _, w := range batch {
				w.Postpone(locked)
			}
		}}
		ctx, cancel := context.WithTimeout(t.Context(), 5*postponeDelay/2)
		defer cancel()
		_, err := NewBatcher(1, db.open).Swap(ctx, "kind", "key", 1, nil)
		if !errors.Is(err, entity.ErrStore) || !errors.Is(err, locked) {
			t.Errorf("got error %v, want ErrStore with its cause", err)
		}
		time.Sleep(time.Hour)
		db.mu.Lock()
		defer db.mu.Unlock()
		if len(db.sizes) != 3 {
			t.Errorf("got %d attempts, want 3, and none after the caller has left", len(db.sizes))
		}
	})
}

func TestShortDeadlineNamesTheEarlierFailure(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		b := NewBatcher(1, func(context.Context, bool) (SendFunc, error) {
			time.Sleep(time.Second)
			return nil, errors.New("connection refused")
		})
		for _, timeout := range []time.Duration{time.Minute, time.Millisecond} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			if _, err := b.Swap(ctx, "kind", "key", 1, nil); !errors.Is(err, entity.ErrStore) || !strings.Contains(err.Error(), "refused") {
				t.Errorf("got error %v within %v, want ErrStore with its cause", err, timeout)
			}
		}
		time.Sleep(time.Minute)
	})
}

func TestSlowConnectionIsCanceledOnlyOnce(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		db := &fakeDB{connect: firstOpenLimit + time.Second}
		b := NewBatcher(1, db.open)
		for _, want := range []time.Duration{firstOpenLimit + db.connect, db.connect, db.connect} {
			began := time.Now()
			if _, err := b.Swap(t.Context(), "kind", "key", 1, nil); err != nil || time.Since(began) != want {
				t.Errorf("got error %v after %v, want success after %v", err, time.Since(began), want)
			}
		}
	})
}
