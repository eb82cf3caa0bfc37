package storage

import (
	"bytes"
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	// A batch is full at either limit.
	maxRows  = 256
	maxBytes = 1 << 20

	// A batch that takes longer than stallAfter no longer delays the next one.
	stallAfter = 100 * time.Millisecond

	// openTimeout limits the wait for a connection, and writeTimeout the wait of a
	// caller whose context lasts longer.
	openTimeout  = 5 * time.Second
	writeTimeout = 30 * time.Second
)

var errTimeout = fmt.Errorf("no result within %v", writeTimeout)

// A Write is one call of Swap or Commit in a [Batcher].
type Write struct {
	entity.Commit
	ID   [32]byte // the RowID
	Swap bool     // keep Meta, and start a new row at version 1

	// A SendFunc sets Version for a write that committed, Err for a write that failed,
	// and neither for a conflict.
	Version uint64
	Err     error

	// Attempts is the number of earlier batches that were rolled back with this write.
	Attempts int

	again, alone bool
	size         int
	done         chan struct{}

	// These fields are guarded by the batcher's mutex.
	queued    *list.Element
	abandoned bool
	last      error // why the latest attempt was rolled back
}

// Repeat queues w again after its batch, which err has certainly rolled back. If
// alone is set, w shares no batch from now on.
func (w *Write) Repeat(err error, alone bool) {
	w.Version, w.Err, w.again, w.alone = 0, err, true, w.alone || alone
}

// A SendFunc writes a batch, and releases its connection. The batch is sorted by ID,
// has no key twice, and may be empty.
type SendFunc func(batch []*Write)

// An OpenFunc obtains a connection for one batch, and writes nothing. Stalled reports
// that an earlier batch is overdue, so that other connections may be dead too.
type OpenFunc func(ctx context.Context, stalled bool) (SendFunc, error)

// A Batcher combines the writes that arrive while a batch is in flight into the next
// batch. A lone write is sent at once. A Batcher is safe for concurrent use, and runs
// goroutines only while it has writes.
//
// It keeps one batch in flight, because two would each be half as large, and starts
// another only if that one is full or the earlier ones have stalled.
type Batcher struct {
	open  OpenFunc
	limit int // of workers

	mu      sync.Mutex
	queue   list.List // of *Write
	size    int       // of the queued writes
	workers int
	stalled int  // workers whose batch is overdue
	opening bool // a worker has yet to take its batch
}

// NewBatcher returns a Batcher that has at most limit batches in flight.
func NewBatcher(limit int, open OpenFunc) *Batcher {
	return &Batcher{open: open, limit: limit}
}

// Swap implements the method of [entity.Store].
func (b *Batcher) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	return b.write(ctx, &Write{Commit: entity.Commit{Kind: kind, Key: key, Old: old, State: state}, Swap: true})
}

// Commit implements the method of [entity.TxStore].
func (b *Batcher) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	return b.write(ctx, &Write{Commit: c})
}

// write queues w and waits for its result. It never interrupts a batch: if ctx ends,
// the caller leaves, and a write that was sent continues without it.
func (b *Batcher) write(ctx context.Context, w *Write) (uint64, error) {
	if err := ctx.Err(); err != nil {
		return 0, NoEffect(err)
	}
	if err := Check(&w.Commit); err != nil {
		return 0, err
	}
	w.prepare()
	b.mu.Lock()
	b.push(w)
	b.dispatch()
	b.mu.Unlock()

	timeout := time.NewTimer(writeTimeout)
	defer timeout.Stop()
	select {
	case <-ctx.Done():
		return 0, b.abandon(w, ctx.Err())
	case <-timeout.C:
		return 0, b.abandon(w, errTimeout)
	case <-w.done:
	}
	if w.Err == nil && w.Version == 0 {
		return 0, Conflict(&w.Commit)
	}
	return w.Version, w.Err
}

// prepare copies the caller's slices, which w may outlive.
func (w *Write) prepare() {
	w.ID, w.done = [32]byte(RowID(w.Kind, w.Key)), make(chan struct{})
	w.State, w.Meta = bytes.Clone(w.State), bytes.Clone(w.Meta)
	w.Send, w.Consume = slices.Clone(w.Send), slices.Clone(w.Consume)
	w.size = len(w.Key) + len(w.State) + len(w.Meta)
	for i, m := range w.Send {
		w.Send[i].Body = bytes.Clone(m.Body)
		w.size += len(m.Key) + len(m.Body)
	}
}

func (b *Batcher) abandon(w *Write, cause error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	w.abandoned = true
	if w.queued == nil {
		return cause
	}
	b.remove(w)
	if w.last != nil {
		cause = fmt.Errorf("%w; last attempt: %w", cause, w.last)
	}
	return NoEffect(cause)
}

func (b *Batcher) push(w *Write) {
	w.queued = b.queue.PushBack(w)
	b.size += w.size
}

func (b *Batcher) remove(w *Write) {
	b.queue.Remove(w.queued)
	w.queued = nil
	b.size -= w.size
}

// dispatch starts a worker if the queue needs one.
func (b *Batcher) dispatch() {
	if b.admit() {
		go func() {
			for b.work() {
			}
		}()
	}
}

// admit reports whether another batch should start, and if so counts its worker.
func (b *Batcher) admit() bool {
	if b.opening || b.queue.Len() == 0 || b.workers == b.limit {
		return false
	}
	// Full batches get only half of the workers, so that some remain if those all hang.
	running, full := b.workers-b.stalled, b.queue.Len() >= maxRows || b.size >= maxBytes
	if running > 0 && (!full || running >= b.limit/2) {
		return false
	}
	b.workers++
	b.opening = true
	return true
}

// work sends one batch, and reports whether the worker continues with another.
func (b *Batcher) work() bool {
	b.mu.Lock()
	stalled := b.stalled > 0
	b.mu.Unlock()

	// The writes stay queued until there is a connection, so their callers know that they were not sent.
	ctx, cancel := context.WithTimeout(context.Background(), openTimeout)
	send, err := b.open(ctx, stalled)
	cancel()
	if err != nil {
		b.failQueued(err)
		return false
	}
	batch := b.take()
	slices.SortFunc(batch, func(v, w *Write) int { return bytes.Compare(v.ID[:], w.ID[:]) }) // the lock order

	var overdue, finished bool
	timer := time.AfterFunc(stallAfter, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if overdue = !finished; overdue {
			b.stalled++
			b.dispatch()
		}
	})
	send(batch)
	timer.Stop()

	b.mu.Lock()
	defer b.mu.Unlock()
	if finished = true; overdue {
		b.stalled--
	}
	for _, w := range batch {
		if w.again && !w.abandoned {
			w.last, w.Err, w.again = w.Err, nil, false
			w.Attempts++
			b.push(w)
		} else {
			close(w.done)
		}
	}
	b.workers--
	return b.admit()
}

// take removes the next batch from the queue.
func (b *Batcher) take() []*Write {
	b.mu.Lock()
	defer b.mu.Unlock()
	n, size := min(b.queue.Len(), maxRows), 0
	batch, keys := make([]*Write, 0, n), make(map[[32]byte]bool, n)
	for e := b.queue.Front(); e != nil && len(batch) < maxRows && size < maxBytes; {
		w := e.Value.(*Write)
		if e = e.Next(); keys[w.ID] || w.alone && len(batch) > 0 {
			continue
		}
		b.remove(w)
		if batch, keys[w.ID], size = append(batch, w), true, size+w.size; w.alone {
			break
		}
	}
	b.opening = false
	b.dispatch()
	return batch
}

// failQueued ends a worker that got no connection, and fails the writes that waited for it.
func (b *Batcher) failQueued(err error) {
	if errors.Is(err, context.DeadlineExceeded) { // not the deadline of any caller
		err = fmt.Errorf("the database was not available within %v: %v", openTimeout, err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.queue.Len() > 0 {
		w := b.queue.Front().Value.(*Write)
		b.remove(w)
		w.Err = NoEffect(err)
		close(w.done)
	}
	b.opening = false
	b.workers--
}
