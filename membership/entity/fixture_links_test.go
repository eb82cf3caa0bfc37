package entity_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// A storeFault is a way in which a storeLink fails.
type storeFault struct {
	name          string
	reads, writes bool   // the operations that fail
	err           error  // nil for no reply
	cause         string // that errors and logs must contain
}

var (
	refusing = &storeFault{
		name: "refused", reads: true, writes: true,
		err: fmt.Errorf("%w: connection refused", entity.ErrStore), cause: "connection refused",
	}
	diskFull = &storeFault{
		name: "disk full", writes: true,
		err: errors.New("disk is full"), cause: "disk is full",
	}
	readOnly = &storeFault{
		name: "read-only", writes: true,
		err: fmt.Errorf("%w: read-only", entity.ErrStore), cause: "read-only",
	}
	blackhole = &storeFault{
		name: "blackhole", reads: true, writes: true,
		cause: "no reply from the store",
	}

	// The disk has room for the probes.
	nearlyFull = &storeFault{
		name: "disk nearly full", writes: true,
		err: diskFull.err, cause: diskFull.cause,
	}

	// Like nearlyFull, with an error that names the key "ro".
	namingKey = &storeFault{
		name: "names a key", writes: true,
		err: errors.New(`write "ro" to tally/ro: no room`), cause: "no room",
	}

	// The store serves only the kinds that it was written for.
	ownKindsOnly = &storeFault{
		name: "own kinds only", reads: true, writes: true,
		err: errors.New("no such table"), cause: "no such table",
	}

	storeFaults = []*storeFault{refusing, diskFull, readOnly, blackhole}
)

// affects reports whether f fails an operation on a kind.
func (f *storeFault) affects(kind string, op opName) bool {
	switch {
	case (f == nearlyFull || f == namingKey) && kind == ownKind:
		return false
	case f == ownKindsOnly && kind != ownKind:
		return false
	case storeOp{name: op}.writes():
		return f.writes
	}
	return f.reads
}

// A storeLink is one host's connection to a store. It has only the methods of a TxStore.
type storeLink struct {
	target atomic.Pointer[storetest.Memory]
	fault  atomic.Pointer[storeFault]
	ahead  atomic.Int64 // the offset of the store's clock
	writes atomic.Int64
}

// trip takes the time of a round trip, and returns the error with which the link's fault fails op.
func (l *storeLink) trip(ctx context.Context, kind string, op opName) error {
	select {
	case <-time.After(5 * time.Millisecond):
	case <-ctx.Done():
		return ctx.Err()
	}

	f := l.fault.Load()
	if f == nil || !f.affects(kind, op) {
		return nil
	}
	if f.err == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return f.err
}

// native returns a store with all methods of the link's present target, and with the link's faults.
func (l *storeLink) native() entity.Store {
	s := &faultyStore{Memory: l.target.Load()}
	return s.around(func(ctx context.Context, op storeOp, run func() error) error {
		if err := l.trip(ctx, strings.Join(op.kinds, ","), op.name); err != nil {
			return err
		}
		if op.writes() {
			l.writes.Add(1)
		}
		return run()
	})
}

func (l *storeLink) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	r, err := l.Fetch(ctx, kind, key)
	return r.State, r.Version, err
}

func (l *storeLink) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	if err := l.trip(ctx, kind, opSwap); err != nil {
		return 0, err
	}
	l.writes.Add(1)
	return l.target.Load().Swap(ctx, kind, key, old, state)
}

func (l *storeLink) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	if err := l.trip(ctx, kind, opFetch); err != nil {
		return entity.Record{}, err
	}
	return l.target.Load().Fetch(ctx, kind, key)
}

func (l *storeLink) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	if err := l.trip(ctx, c.Kind, opCommit); err != nil {
		return 0, err
	}
	l.writes.Add(1)
	if !c.Alarm.IsZero() { // the target has the host's clock
		c.Alarm = c.Alarm.Add(-time.Duration(l.ahead.Load()))
	}
	return l.target.Load().Commit(ctx, c)
}

func (l *storeLink) Claim(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	if err := l.trip(ctx, kind, opPoll); err != nil { // a fault of writes spares it
		return nil, err
	}
	rows, err := l.target.Load().Claim(ctx, kind, limit)
	ahead := time.Duration(l.ahead.Load())
	for i, row := range rows {
		rows[i].Created, rows[i].Due = row.Created.Add(ahead), row.Due.Add(ahead)
	}
	return rows, err
}

func (l *storeLink) Backlog(ctx context.Context, kind string) (entity.Backlog, error) {
	if err := l.trip(ctx, kind, opMeasure); err != nil {
		return entity.Backlog{}, err
	}
	return l.target.Load().Backlog(ctx, kind)
}

// A linkedFixture is a fixture whose hosts have their own links to one store.
type linkedFixture struct {
	*fixture
	store *storetest.Memory
	links map[string]*storeLink
	log   sharedLog
}

type sharedLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *sharedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// count returns the number of lines that contain all the parts.
func (l *sharedLog) count(parts ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
lines:
	for line := range strings.Lines(l.text.String()) {
		for _, part := range parts {
			if !strings.Contains(line, part) {
				continue lines
			}
		}
		n++
	}
	return n
}

// withLinks runs test on n hosts of kind k, each with its own link to one store. A test that changes
// the target or the clock of a link needs adapterPath, because a native store is bound to its target.
func withLinks(t *testing.T, path queuePath, m model, n int, k entity.Kind[tally], test func(*testing.T, *linkedFixture)) {
	lf := &linkedFixture{store: storetest.NewMemory(), links: make(map[string]*storeLink)}
	config := clustertest.Config{Node: func(c *membership.Config) { c.Logger = slog.New(slog.NewTextHandler(&lf.log, nil)) }}
	withCluster(t, config, m, 0, k, func(t *testing.T, f *fixture) {
		lf.fixture = f
		defer func() {
			for _, l := range lf.links {
				l.fault.Store(nil)
			}
		}()

		for i := range n {
			id := fmt.Sprint("n", i+1)
			link := lf.link(id, lf.store)
			f.kind.Store = link
			if path == nativePath {
				f.kind.Store = link.native()
			}
			if i == 0 {
				f.start(f.Add(id))
			} else {
				f.start(f.member(id))
			}
		}
		f.WaitAgree()
		elapse(time.Second)
		test(t, lf)
	})
}

func (f *linkedFixture) link(id string, target *storetest.Memory) *storeLink {
	l := new(storeLink)
	l.target.Store(target)
	f.links[id] = l
	return l
}

// copyOfStore returns a store that has the ID of f's, as one restored from a backup does.
func (f *linkedFixture) copyOfStore() *storetest.Memory {
	c := storetest.NewMemory()
	id, _, _ := f.store.Load(f.t.Context(), "$store", "id")
	if _, err := c.Swap(f.t.Context(), "$store", "id", 0, id); err != nil {
		f.t.Fatal(err)
	}
	return c
}

const loadKeys = 12

// load increments loadKeys keys from n1 once a second for d, and returns the errors.
func (f *linkedFixture) load(d time.Duration) (failures []error) {
	var mu sync.Mutex
	var callers sync.WaitGroup
	for i := range loadKeys {
		callers.Go(func() {
			for end := time.Now().Add(d); time.Now().Before(end); elapse(time.Second) {
				if _, err := f.callWithin(2*time.Second, "n1", fmt.Sprint("k", i), "inc", 0); err != nil {
					mu.Lock()
					failures = append(failures, err)
					mu.Unlock()
				}
			}
		})
	}
	callers.Wait()
	return failures
}

// wantNoFailures runs load for d, and checks that every call succeeds.
func (f *linkedFixture) wantNoFailures(when string, d time.Duration) {
	f.t.Helper()
	if failures := f.load(d); len(failures) > 0 {
		f.t.Errorf("%s, %d calls failed, such as: %v", when, len(failures), failures[0])
	}
}

// wantLines checks the number of log lines, of all nodes, that contain all the parts.
func (f *linkedFixture) wantLines(want int, parts ...string) {
	f.t.Helper()
	if got := f.log.count(parts...); got != want {
		f.t.Errorf("got %d log lines with %q, want %d", got, parts, want)
	}
}

func eachModel(t *testing.T, test func(*testing.T, model)) {
	for _, m := range []model{initModel, methodModel} {
		t.Run(string(m), func(t *testing.T) { test(t, m) })
	}
}
