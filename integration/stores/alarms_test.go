package stores_test

import (
	"context"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A host starts on a store whose alarms are all overdue, as after a long outage.
func TestOverdueAlarmsDrainInBoundedMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const writers, maxActive = 256, 100
	type reminder struct{ Due time.Time }
	alarms := testenv.Size(800, 100_000, 100_000)
	store, _ := openSQLite(t, newFile(t))
	due := time.Unix(1, 0)
	state, err := wire.AppendBody(nil, reminder{due}, nil)
	must(t, err)
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := w; i < alarms; i += writers {
				// The metadata is that of a host which has scheduled the alarm.
				c := entity.Commit{Kind: "reminder", Key: strconv.Itoa(i), State: state, Meta: []byte("\xa1\x01\x1a\x00\x0f\x42\x40"), SetAlarm: true, Alarm: due}
				if _, err := store.Commit(t.Context(), c); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()

	node, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	must(t, err)
	defer node.Close()
	var runs atomic.Int64
	goroutines, heap := runtime.NumGoroutine(), testenv.Heap()
	host, err := entity.Start(t.Context(), node, entity.Kind[reminder]{Name: "reminder", Store: store, MaxActive: maxActive, Handlers: []entity.Handler[reminder]{
		entity.Alarm(func(r *reminder) time.Time { return r.Due }, func(_ context.Context, tx *entity.Tx[reminder]) error {
			runs.Add(1)
			tx.Delete()
			return nil
		}),
	}})
	must(t, err)
	var moreGoroutines, moreHeap int
	began := time.Now()
	for tick := time.Tick(250 * time.Millisecond); host.Stats().Commits < uint64(alarms); <-tick {
		moreGoroutines, moreHeap = max(moreGoroutines, runtime.NumGoroutine()-goroutines), max(moreHeap, testenv.Heap()-heap)
		if time.Since(began) > 15*time.Minute {
			t.Fatalf("%d of %d alarms have run", runs.Load(), alarms)
		}
	}
	t.Logf("%d alarms in %v, with at most %d goroutines and %d kB more", alarms, time.Since(began), moreGoroutines, moreHeap>>10)
	if moreGoroutines > 3000 || moreHeap > 64<<20 {
		t.Errorf("the host used %d goroutines and %d bytes, want at most 3000 and 64 MiB", moreGoroutines, moreHeap)
	}
	if b, err := store.Backlog(t.Context(), "reminder"); err != nil || b.LateAlarms != 0 || runs.Load() < int64(alarms) {
		t.Errorf("%d runs left the backlog %+v, %v", runs.Load(), b, err)
	}
}
