package entity_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// A faultyStore fails, delays or counts the operations of a store, and keeps its hosts on the native path.
// Write another wrapper only if its method set, or its translation of rows, is the subject of the test.
type faultyStore struct {
	*storetest.Memory
	parent  *faultyStore // whose faults apply too; see link
	adapted bool         // its hosts use the compatibility adapter

	hook       atomic.Pointer[storeHook]
	cut        atomic.Bool   // all writes fail, as if the host's process had crashed
	readOnly   atomic.Bool   // all commits fail
	refusal    time.Duration // the time that such a commit takes
	latency    atomic.Int64  // of each operation, half before and half after its effect
	delay      time.Duration // of each commit, which then takes effect even if its caller has given up
	fault      atomic.Pointer[func(commit func() error) error]
	rejectsKey atomic.Pointer[string] // all commits of this key fail

	operations  atomic.Int64 // except those that measure the backlog of a kind
	commits     atomic.Int64 // of accounts
	fetches     atomic.Int64
	claims      atomic.Int64
	changes     atomic.Int64 // the statements that lease, renew or return rows
	changedRows atomic.Int64
	nativeOps   atomic.Int64 // the operations that only the native path has
	adapterOps  atomic.Int64 // the calls of Claim and Reschedule that take rows
}

// A queuePath is the way in which hosts reach the queue: natively, as with the stores of this module,
// or through internal/compat, as with a user's store or wrapper. Only the schedules mix the two.
type queuePath string

const (
	nativePath  queuePath = "native"
	adapterPath queuePath = "adapter"
	mixedPath   queuePath = "mixed" // every other host uses the adapter, as just after a migration
)

var bothPaths = []queuePath{nativePath, adapterPath}

// A storeHook runs in place of an operation, and calls run to execute it.
type storeHook func(ctx context.Context, op storeOp, run func() error) error

// A storeOp describes an operation of a store.
type storeOp struct {
	name   opName
	kinds  []string
	key    string
	commit entity.Commit // of opCommit
	rows   entity.Rows   // of opWriteRows

	old     uint64  // the version that opCommit or opSwap replaces
	version *uint64 // that one of those or opFetch has returned, once it has run
}

type opName int

const (
	opFetch   opName = iota // of a record, a state or a version
	opPoll                  // any read of the queue's headers
	opMeasure               // of a backlog
	opScan
	opReadRequests
	opSwap // this and the following are writes
	opCommit
	opClaim
	opChange // of rows in the queue
	opPurge
	opChangeRequests
	opWriteRows
)

func (op storeOp) writes() bool { return op.name >= opSwap }

// ownKind is the kind under which the hosts keep their own records.
const ownKind = "$store"

var errCut = fmt.Errorf("%w: connection refused", entity.ErrStore)

func newFaultyStore() *faultyStore { return &faultyStore{Memory: storetest.NewMemory()} }

// link returns a connection to s that can have further faults, such as those of one host.
func (s *faultyStore) link() *faultyStore {
	return &faultyStore{Memory: s.Memory, parent: s, adapted: s.adapted}
}

// adapter is like link for hosts that use the compatibility adapter, as with a user's wrapper.
func (s *faultyStore) adapter() *faultyStore {
	return &faultyStore{Memory: s.Memory, parent: s, adapted: true}
}

// around sets the hook of s, and returns s.
func (s *faultyStore) around(hook storeHook) *faultyStore {
	s.hook.Store(&hook)
	return s
}

// before sets a hook that calls f before each operation of one name, and fails with its error.
func (s *faultyStore) before(name opName, f func(context.Context, storeOp) error) *faultyStore {
	return s.around(func(ctx context.Context, op storeOp, run func() error) error {
		if op.name != name {
			return run()
		}
		if err := f(ctx, op); err != nil {
			return err
		}
		return run()
	})
}

// failNext replaces the next commit.
func (s *faultyStore) failNext(fault func(commit func() error) error) { s.fault.Store(&fault) }

func loseReply(commit func() error) error { return errors.Join(commit(), io.ErrUnexpectedEOF) }

// through runs an operation with the faults of s.
func through[T any](ctx context.Context, s *faultyStore, op storeOp, run func() (T, error)) (none T, _ error) {
	var result T
	op.version = new(uint64)
	err := s.do(ctx, op, func() (err error) {
		result, err = run()
		switch r := any(result).(type) {
		case uint64:
			*op.version = r
		case entity.Record:
			*op.version = r.Version
		}
		return err
	})
	if err != nil {
		return none, err
	}
	return result, nil
}

func (s *faultyStore) do(ctx context.Context, op storeOp, run func() error) error {
	if s == nil {
		return run()
	}
	s.count(op)
	inner := func() error {
		return s.inject(ctx, op, func() error { return s.parent.do(ctx, op, run) })
	}
	if hook := s.hook.Load(); hook != nil {
		return (*hook)(ctx, op, inner)
	}
	return inner()
}

func (s *faultyStore) count(op storeOp) {
	if op.name != opMeasure || slices.Contains(op.kinds, ownKind) {
		s.operations.Add(1)
	}
	switch {
	case op.name == opFetch:
		s.fetches.Add(1)
	case op.name == opClaim:
		s.claims.Add(1)
	case op.name == opChange:
		s.changes.Add(1)
	case op.commit.Kind == deposit.Kind:
		s.commits.Add(1)
	}
}

// inject applies the faults that the fields of s select.
func (s *faultyStore) inject(ctx context.Context, op storeOp, run func() error) (err error) {
	if op.writes() && s.cut.Load() {
		return errCut
	}
	if err := spend(ctx, time.Duration(s.latency.Load())/2); err != nil {
		return err
	}
	if op.name == opCommit {
		err = s.injectInCommit(op.key, run)
	} else {
		err = run()
	}
	if err := spend(ctx, time.Duration(s.latency.Load())/2); err != nil {
		return err
	}
	return err
}

func (s *faultyStore) injectInCommit(key string, run func() error) error {
	if s.readOnly.Load() {
		elapse(s.refusal)
		return fmt.Errorf("%w: the database is read-only", entity.ErrStore)
	}
	if rejected := s.rejectsKey.Load(); rejected != nil && *rejected == key {
		return io.ErrUnexpectedEOF
	}
	commit := func() error {
		if s.delay > 0 {
			elapse(s.delay)
		}
		return run()
	}
	if fault := s.fault.Swap(nil); fault != nil {
		return (*fault)(commit)
	}
	return commit()
}

// spend takes the time d, unless ctx ends earlier.
func spend(ctx context.Context, d time.Duration) error {
	if d == 0 {
		return nil
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// NativeStore implements store.Forwarder.
func (s *faultyStore) NativeStore() any {
	if s.adapted {
		return nil
	}
	return s.Memory
}

// AroundQueue implements store.Forwarder.
func (s *faultyStore) AroundQueue(ctx context.Context, method string, run func(context.Context) (int, error)) error {
	op := storeOp{name: opPoll}
	switch method {
	case "Change":
		op.name = opChange
	case "ReadRequests":
		op.name = opReadRequests
	case "WriteRequests", "EraseRequests", "ExpireRequests":
		op.name = opChangeRequests
	case "Measure":
		op.name = opMeasure
	}
	if method != "Check" { // which the adapter calls too
		s.nativeOps.Add(1)
	}
	rows, err := through(ctx, s, op, func() (int, error) { return run(ctx) })
	if op.name == opChange {
		s.changedRows.Add(int64(rows))
	}
	return err
}

func (s *faultyStore) Load(ctx context.Context, kind, key string) ([]byte, uint64, error) {
	r, err := s.Fetch(ctx, kind, key)
	return r.State, r.Version, err
}

func (s *faultyStore) Fetch(ctx context.Context, kind, key string) (entity.Record, error) {
	op := storeOp{name: opFetch, kinds: []string{kind}, key: key}
	return through(ctx, s, op, func() (entity.Record, error) { return s.Memory.Fetch(ctx, kind, key) })
}

func (s *faultyStore) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	op := storeOp{name: opSwap, kinds: []string{kind}, key: key, old: old}
	return through(ctx, s, op, func() (uint64, error) { return s.Memory.Swap(ctx, kind, key, old, state) })
}

func (s *faultyStore) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	op := storeOp{name: opCommit, kinds: []string{c.Kind}, key: c.Key, commit: c, old: c.Old}
	return through(ctx, s, op, func() (uint64, error) { return s.Memory.Commit(context.WithoutCancel(ctx), c) })
}

func (s *faultyStore) Claim(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	s.adapterOps.Add(1)
	op := storeOp{name: opClaim, kinds: []string{kind}}
	return through(ctx, s, op, func() ([]entity.Message, error) { return s.Memory.Claim(ctx, kind, limit) })
}

func (s *faultyStore) Backlog(ctx context.Context, kind string) (entity.Backlog, error) {
	op := storeOp{name: opMeasure, kinds: []string{kind}}
	return through(ctx, s, op, func() (entity.Backlog, error) { return s.Memory.Backlog(ctx, kind) })
}

func (s *faultyStore) Upcoming(ctx context.Context, q entity.QueueQuery) (rows []entity.QueueEntry, now time.Time, err error) {
	rows, err = through(ctx, s, storeOp{name: opPoll, kinds: q.Kinds}, func() (rows []entity.QueueEntry, err error) {
		rows, now, err = s.Memory.Upcoming(ctx, q)
		return rows, err
	})
	return rows, now, err
}

func (s *faultyStore) Reschedule(ctx context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	if len(changes) > 0 && changes[0].Attempts > 0 { // unlike the check of a wrapper's leases at the start
		s.adapterOps.Add(1)
	}
	s.changedRows.Add(int64(len(changes)))
	return through(ctx, s, storeOp{name: opChange}, func() ([]entity.Message, error) { return s.Memory.Reschedule(ctx, changes) })
}

func (s *faultyStore) Kinds(ctx context.Context) ([]string, error) {
	return through(ctx, s, storeOp{name: opPoll}, func() ([]string, error) { return s.Memory.Kinds(ctx) })
}

func (s *faultyStore) Scan(ctx context.Context, kind, cursor string, limit int) (page []entity.Entry, next string, err error) {
	page, err = through(ctx, s, storeOp{name: opScan, kinds: []string{kind}}, func() (page []entity.Entry, err error) {
		page, next, err = s.Memory.Scan(ctx, kind, cursor, limit)
		return page, err
	})
	return page, next, err
}

func (s *faultyStore) Purge(ctx context.Context, kind, cursor string, age time.Duration) (purged int, next string, err error) {
	purged, err = through(ctx, s, storeOp{name: opPurge, kinds: []string{kind}}, func() (purged int, err error) {
		purged, next, err = s.Memory.Purge(ctx, kind, cursor, age)
		return purged, err
	})
	return purged, next, err
}

func (s *faultyStore) WriteRows(ctx context.Context, rows entity.Rows) error {
	return s.do(ctx, storeOp{name: opWriteRows, rows: rows}, func() error { return s.Memory.WriteRows(ctx, rows) })
}
