package stores_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// An outside runs the calls of a synctest bubble on goroutines outside it, where
// sockets and their deadlines use the real clock. The fake clock stands still
// during a call, so the caller's deadline cannot pass.
type outside struct {
	store   entity.Store // a fullStore if the workload uses methods
	idle    chan worker
	timeout atomic.Int64 // if not 0, the deadline of each call on the real clock
}

type worker struct {
	work chan func()
	done chan struct{}
}

func newOutside(t *testing.T, store entity.Store) *outside {
	o := &outside{store: store, idle: make(chan worker, 8)}
	for range cap(o.idle) {
		w := worker{make(chan func()), make(chan struct{})}
		go func() {
			for f := range w.work {
				f()
				w.done <- struct{}{}
			}
		}()
		t.Cleanup(func() { close(w.work) })
		o.idle <- w
	}
	return o
}

func (o *outside) do(f func(context.Context)) {
	w := <-o.idle
	w.work <- func() {
		ctx, cancel := context.Background(), func() {}
		if d := time.Duration(o.timeout.Load()); d > 0 {
			ctx, cancel = context.WithTimeout(ctx, d)
		}
		defer cancel()
		f(ctx)
	}
	<-w.done
	o.idle <- w
}

func (o *outside) Load(_ context.Context, kind, key string) (state []byte, version uint64, err error) {
	o.do(func(ctx context.Context) { state, version, err = o.store.Load(ctx, kind, key) })
	return state, version, err
}

func (o *outside) Swap(_ context.Context, kind, key string, old uint64, state []byte) (version uint64, err error) {
	o.do(func(ctx context.Context) { version, err = o.store.Swap(ctx, kind, key, old, state) })
	return version, err
}

// NativeStore and AroundQueue keep the hosts on the native path; see nativeStore.
func (o *outside) NativeStore() any { return o.store }

func (o *outside) AroundQueue(_ context.Context, _ string, run func(context.Context) (int, error)) (err error) {
	o.do(func(ctx context.Context) { _, err = run(ctx) })
	return err
}

// callOutside runs a method of a fullStore.
func callOutside[T any](o *outside, f func(context.Context, fullStore) (T, error)) (result T, err error) {
	o.do(func(ctx context.Context) { result, err = f(ctx, o.store.(fullStore)) })
	return result, err
}

func (o *outside) Fetch(_ context.Context, kind, key string) (entity.Record, error) {
	return callOutside(o, func(ctx context.Context, s fullStore) (entity.Record, error) { return s.Fetch(ctx, kind, key) })
}

func (o *outside) FetchVersion(_ context.Context, kind, key string) (uint64, error) {
	return callOutside(o, func(ctx context.Context, s fullStore) (uint64, error) { return s.FetchVersion(ctx, kind, key) })
}

func (o *outside) Commit(_ context.Context, c entity.Commit) (uint64, error) {
	return callOutside(o, func(ctx context.Context, s fullStore) (uint64, error) { return s.Commit(ctx, c) })
}

func (o *outside) Claim(_ context.Context, kind string, limit int) ([]entity.Message, error) {
	return callOutside(o, func(ctx context.Context, s fullStore) ([]entity.Message, error) { return s.Claim(ctx, kind, limit) })
}

func (o *outside) Upcoming(_ context.Context, q entity.QueueQuery) (rows []entity.QueueEntry, now time.Time, err error) {
	o.do(func(ctx context.Context) { rows, now, err = o.store.(fullStore).Upcoming(ctx, q) })
	return rows, now, err
}

func (o *outside) Reschedule(_ context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	return callOutside(o, func(ctx context.Context, s fullStore) ([]entity.Message, error) { return s.Reschedule(ctx, changes) })
}

func (o *outside) Kinds(context.Context) ([]string, error) {
	return callOutside(o, func(ctx context.Context, s fullStore) ([]string, error) { return s.Kinds(ctx) })
}

func (o *outside) Backlog(_ context.Context, kind string) (entity.Backlog, error) {
	return callOutside(o, func(ctx context.Context, s fullStore) (entity.Backlog, error) { return s.Backlog(ctx, kind) })
}

func (o *outside) Pending(_ context.Context, kind string, limit int) ([]entity.Message, error) {
	return callOutside(o, func(ctx context.Context, s fullStore) ([]entity.Message, error) { return s.Pending(ctx, kind, limit) })
}

func (o *outside) Scan(_ context.Context, kind, cursor string, limit int) (page []entity.Entry, next string, err error) {
	o.do(func(ctx context.Context) { page, next, err = o.store.(fullStore).Scan(ctx, kind, cursor, limit) })
	return page, next, err
}

func (o *outside) Enqueue(_ context.Context, m entity.Message) (err error) {
	o.do(func(ctx context.Context) { err = o.store.(fullStore).Enqueue(ctx, m) })
	return err
}

func (o *outside) EnableDocuments(context.Context) (err error) {
	o.do(func(ctx context.Context) { err = o.store.(fullStore).EnableDocuments(ctx) })
	return err
}

func (o *outside) ScanDocuments(_ context.Context, kind, cursor string, limit int) (page []entity.Document, next string, err error) {
	o.do(func(ctx context.Context) {
		page, next, err = o.store.(fullStore).ScanDocuments(ctx, kind, cursor, limit)
	})
	return page, next, err
}
