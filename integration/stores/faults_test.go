package stores_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/mysqlstore"
	"github.com/clusterluck/clusterluck/membership/entity/pgstore"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// counts tallies operations and faults by name. It is safe for concurrent use.
type counts struct {
	mu sync.Mutex
	n  map[string]int
}

func (c *counts) add(name string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.n == nil {
		c.n = map[string]int{}
	}
	c.n[name] += n
}

func (c *counts) snapshot() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.n)
}

var errInjected = errors.New("injected store failure")

// A faultyStore is one host's unreliable link to the shared store.
type faultyStore struct {
	store  entity.Store
	life   context.Context // ends when the host is killed
	counts *counts
	late   *sync.WaitGroup // writes still in flight

	mu   sync.Mutex
	rand *rand.Rand
}

func (f *faultyStore) intN(n int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rand.IntN(n)
}

// travel delays a request or a reply, and reports whether the host still waits for it.
func (f *faultyStore) travel(ctx context.Context) bool {
	// The context of a write outlives its host, and the bubble must not end with a write still paused.
	return pause(f.life, f.latency()) && ctx.Err() == nil
}

// latency is rarely that of a slow statement, or of a connection that is slow to open.
func (f *faultyStore) latency() time.Duration {
	if f.intN(2000) == 0 {
		f.counts.add("slow-operations", 1)
		return time.Duration(1+f.intN(12)) * time.Second
	}
	return time.Duration(f.intN(20)) * time.Millisecond
}

func (f *faultyStore) Load(ctx context.Context, kind, key string) (state []byte, version uint64, err error) {
	err = f.read(ctx, func() (err error) { state, version, err = f.store.Load(ctx, kind, key); return err })
	return state, version, err
}

func (f *faultyStore) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	state = bytes.Clone(state)
	return f.write(ctx, func(ctx context.Context) (uint64, error) { return f.store.Swap(ctx, kind, key, old, state) })
}

func (f *faultyStore) read(ctx context.Context, read func() error) error {
	if !f.travel(ctx) {
		return errInjected
	}
	if f.intN(100) < 2 {
		f.counts.add("failed-loads", 1)
		return errInjected
	}
	err := read()
	if !f.travel(ctx) {
		return errInjected
	}
	return err
}

func (f *faultyStore) write(ctx context.Context, write func(context.Context) (uint64, error)) (uint64, error) {
	if !f.travel(ctx) {
		return 0, errInjected
	}
	fault := f.intN(100)
	switch {
	case fault < 1:
		f.counts.add("lost-requests", 1)
		return 0, fmt.Errorf("%w: %w", entity.ErrStore, errInjected)
	case fault < 2:
		f.counts.add("lost-requests", 1)
		return 0, errInjected
	case fault < 5: // the write arrives after the host has given up
		delay := time.Duration(f.intN(200)) * time.Millisecond
		f.late.Go(func() {
			pause(context.Background(), delay)
			if _, err := write(context.Background()); err == nil {
				f.counts.add("late-commits", 1)
			}
		})
		return 0, errInjected
	}
	version, err := write(ctx)
	if fault < 8 || !f.travel(ctx) {
		if err == nil {
			f.counts.add("lost-commit-replies", 1)
		}
		return 0, errInjected
	}
	return version, err
}

// A faultyTxStore adds the methods of a TxStore. It spares the row with the store's ID, so that hosts start.
type faultyTxStore struct {
	*faultyStore
	tx fullStore

	written *sync.Map // if not nil, it collects the keys of commits
}

func (f faultyTxStore) link(kind string) entity.Store {
	if kind != kindName {
		return f.tx
	}
	return f.faultyStore
}

func (f faultyTxStore) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	return f.link(kind).Load(ctx, kind, key)
}

func (f faultyTxStore) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	return f.link(kind).Swap(ctx, kind, key, old, state)
}

func (f faultyTxStore) Fetch(ctx context.Context, kind, key string) (r entity.Record, err error) {
	if kind != kindName {
		return f.tx.Fetch(ctx, kind, key)
	}
	err = f.read(ctx, func() (err error) { r, err = f.tx.Fetch(ctx, kind, key); return err })
	return r, err
}

func (f faultyTxStore) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	if c.Kind != kindName {
		return f.tx.Commit(ctx, c)
	}
	if f.written != nil {
		f.written.Store(c.Key, nil)
	}
	c.State, c.Meta, c.Send, c.Consume = bytes.Clone(c.State), bytes.Clone(c.Meta), slices.Clone(c.Send), slices.Clone(c.Consume)
	if c.SetDocument {
		c.Document = bytes.Clone(c.Document)
		f.counts.add("document-writes", 1)
	}
	for i, m := range c.Send {
		c.Send[i].Body = bytes.Clone(m.Body)
	}
	return f.write(ctx, func(ctx context.Context) (uint64, error) { return f.tx.Commit(ctx, c) })
}

// Claim sometimes returns rows that are not due, or that another host has claimed. That also keeps
// the queue of a real database moving, whose clock is far slower than the bubble's.
func (f faultyTxStore) Claim(ctx context.Context, kind string, limit int) (rows []entity.Message, err error) {
	err = f.read(ctx, func() (err error) {
		if f.intN(10) > 0 {
			rows, err = f.tx.Claim(ctx, kind, limit)
		} else {
			rows, err = f.tx.Pending(ctx, kind, limit)
			f.counts.add("duplicate-claims", len(rows))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return rows, nil
}

func (f faultyTxStore) Backlog(ctx context.Context, kind string) (entity.Backlog, error) {
	return f.tx.Backlog(ctx, kind)
}

func (f faultyTxStore) EnableDocuments(ctx context.Context) error { return f.tx.EnableDocuments(ctx) }

func (f faultyTxStore) ScanDocuments(ctx context.Context, kind, cursor string, limit int) ([]entity.Document, string, error) {
	return f.tx.ScanDocuments(ctx, kind, cursor, limit)
}

// A faultyLeaseStore adds the methods of a LeaseStore and a VersionFetcher.
type faultyLeaseStore struct{ faultyTxStore }

func (f faultyLeaseStore) FetchVersion(ctx context.Context, kind, key string) (version uint64, err error) {
	err = f.read(ctx, func() (err error) { version, err = f.tx.FetchVersion(ctx, kind, key); return err })
	return version, err
}

func (f faultyLeaseStore) Upcoming(ctx context.Context, q entity.QueueQuery) (rows []entity.QueueEntry, now time.Time, err error) {
	err = f.read(ctx, func() (err error) { rows, now, err = f.tx.Upcoming(ctx, q); return err })
	if err != nil {
		return nil, time.Time{}, err
	}
	return rows, now, nil
}

// Reschedule sometimes loses its reply, and so the leases that it has taken.
func (f faultyLeaseStore) Reschedule(ctx context.Context, changes []entity.QueueChange) (rows []entity.Message, err error) {
	err = f.read(ctx, func() (err error) { rows, err = f.tx.Reschedule(ctx, changes); return err })
	if err != nil || f.intN(100) < 5 {
		return nil, errInjected
	}
	f.counts.add("rescheduled-rows", len(rows))
	return rows, nil
}

func (f faultyLeaseStore) Kinds(ctx context.Context) ([]string, error) { return f.tx.Kinds(ctx) }

// NativeStore puts the hosts on the adapter, where they can still read the request IDs that other hosts have moved.
func (f faultyTxStore) NativeStore() any { return embedStore(f.tx) }

type forwarder interface {
	NativeStore() any
	AroundQueue(ctx context.Context, op string, run func(context.Context) (int, error)) error
}

type embeddingForwarder struct{ forwarder }

func (f embeddingForwarder) NativeStore() any { return embedStore(f.forwarder.NativeStore()) }

// embedStore wraps the innermost store of s as an application would.
func embedStore(s any) any {
	switch s := s.(type) {
	case forwarder:
		return embeddingForwarder{s}
	case *storetest.Memory:
		return struct{ *storetest.Memory }{s}
	case *sqlitestore.Store:
		return struct{ *sqlitestore.Store }{s}
	case *pgstore.TxStore:
		return struct{ *pgstore.TxStore }{s}
	case *mysqlstore.Store:
		return struct{ *mysqlstore.Store }{s}
	}
	return s
}

// A nativeStore keeps its hosts off the compatibility adapter.
type nativeStore struct{ faultyLeaseStore }

func (f nativeStore) NativeStore() any { return f.tx }

// AroundQueue has the faults of Upcoming and Reschedule. It spares the check of the schema, so that hosts start.
func (f faultyTxStore) AroundQueue(ctx context.Context, op string, run func(context.Context) (int, error)) error {
	var rows int
	call := func() (err error) {
		rows, err = run(ctx)
		if op == "ReadRequests" && rows == 1 {
			f.counts.add("requests-found-in-table", 1)
		}
		return err
	}
	if op == "Check" {
		return call()
	}
	if err := f.read(ctx, call); err != nil || op != "Change" {
		return err
	}
	if f.intN(100) < 5 {
		return errInjected
	}
	f.counts.add("natively-changed-rows", rows)
	return nil
}

// pause waits for d on the bubble's clock, and reports false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
