package sqlbase

import (
	"bytes"
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// A batch is full at either limit.
	maxRows  = 256
	maxBytes = 1 << 20

	// A batch that takes longer than stallAfter no longer delays the next one.
	stallAfter = 100 * time.Millisecond

	// A batch that takes longer than hangAfter no longer counts toward the limit of batches, because
	// its connection may stay silent for many minutes. At most maxHung are exempt, so that a server
	// that is only slow does not collect connections.
	hangAfter = 5 * time.Second
	maxHung   = 4

	// postponeDelay is the time after which a postponed write is queued again.
	postponeDelay = 100 * time.Millisecond

	// firstOpenLimit is the least limit of a call of an OpenFunc. After a timeout, the next call has
	// twice as long, up to maxSilence.
	firstOpenLimit = 5 * time.Second

	// writeTimeout limits the wait of a caller whose context lasts longer.
	writeTimeout = 30 * time.Second
)

// A Write is one call of Swap or Commit in a [Batcher].
type Write struct {
	entity.Commit
	ID   [32]byte // the RowID
	Swap bool     // keep Meta, and start a new row at version 1

	// Requests lists the rows of [store.AttachRequests].
	Requests []store.Request

	// OmitRecord is the result of [OmitsRecord].
	OmitRecord bool

	// A SendFunc sets Version for a write that committed, Err for a write that failed,
	// and neither for a conflict. It must honor OmitRecord, and then sets the version that the
	// record would have had.
	Version uint64
	Err     error

	// Attempts is the number of earlier batches that were rolled back with this write.
	Attempts int

	// Timeout is the longest time for which the caller waits. A SendFunc must not give up earlier.
	Timeout time.Duration

	blocker  *LockError // set by Block
	deadline time.Time  // when the caller leaves
	again    bool       // set by Repeat
	alone    bool       // it shares no batch
	later    bool       // set by Postpone
	size     int
	done     chan struct{}

	// These fields are guarded by the batcher's mutex.
	queued      *list.Element
	quarantined bool // the list of queued is that of the quarantine
	suspicion   suspicion
	heldBy      *LockError // the lock for which it last entered the quarantine
	postponed   bool
	abandoned   bool
	last        error // why the latest attempt was rolled back
}

// Repeat queues w again after its batch, which err has certainly rolled back. If
// alone is set, w shares no batch from now on.
func (w *Write) Repeat(err error, alone bool) {
	w.Version, w.Err, w.again, w.alone = 0, err, true, w.alone || alone
}

// Postpone queues w again after a pause, because err has kept it from being sent.
func (w *Write) Postpone(err error) {
	w.Repeat(err, false)
	w.later = true
}

// errBatchMate replaces the error of one write in the history of the others.
var errBatchMate = errors.New("a write of the same batch has failed")

// Isolate settles a batch that one of its writes has rolled back with err. A lone write fails with err.
// Otherwise the suspects, of which there must be one, are repeated alone, and the others together.
func Isolate(batch []*Write, err error, suspect func(*Write) bool) {
	if len(batch) == 1 {
		batch[0].Version, batch[0].Err = 0, err
		return
	}
	for _, w := range batch {
		w.Repeat(errBatchMate, suspect(w))
	}
}

// A SendFunc writes a batch, and releases its connection. The batch is sorted by ID,
// has no key twice, and may be empty.
type SendFunc func(batch []*Write)

// An OpenFunc obtains a connection for one batch, and writes nothing. Stalled reports
// that an earlier batch is overdue or has met a lock, so that this one may hang too.
type OpenFunc func(ctx context.Context, stalled bool) (SendFunc, error)

// A Batcher combines the writes that arrive while a batch is in flight into the next
// batch. A lone write is sent at once. A Batcher is safe for concurrent use, and runs
// goroutines only while it has writes.
//
// It keeps one batch in flight, because two would each be half as large, and starts
// another only if that one is full or the earlier ones have stalled. The writes that
// may need a lock have one further worker; see [quarantine].
type Batcher struct {
	open      OpenFunc
	limit     int // of workers
	hangAfter time.Duration
	locks     *sightings // explains timeouts

	// opens follows the calls of open. A limit that cancels a slow ping costs a connection each time.
	opens patience

	mu      sync.Mutex
	queue   list.List // of *Write
	size    int       // of the queued writes
	workers int
	stalled int   // workers whose batch is overdue
	hung    int   // stalled workers whose batch has taken longer than hangAfter
	opening bool  // a worker has yet to take its batch
	refusal error // why the latest worker got no connection

	quarantine quarantine
}

// NewBatcher returns a Batcher that has at most limit batches in flight, in addition to
// a few that have had no result for seconds.
func NewBatcher(limit int, open OpenFunc) *Batcher {
	return &Batcher{open: open, limit: limit, hangAfter: hangAfter, locks: new(sightings)}
}

// Swap implements the method of [entity.Store].
func (b *Batcher) Swap(ctx context.Context, kind, key string, old uint64, state []byte) (uint64, error) {
	return b.write(ctx, &Write{Kind: kind, Key: key, Old: old, State: state, Swap: true})
}

// Commit implements the method of [entity.TxStore].
func (b *Batcher) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	omit := OmitsRecord(&c)
	version, err := b.write(ctx, &Write{Commit: c, Requests: store.AttachedRequests(&c), OmitRecord: omit})
	if omit {
		return 0, err
	}
	return version, err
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

	w.prepare() // copies the caller's slices, because the write may outlive this call

	// The write has its own time limit, which a longer Kind.StoreTimeout raises through ctx. The caller's deadline
	// applies if it is earlier.
	limit := max(writeTimeout, store.RaisedTimeout(ctx))
	w.Timeout = limit
	w.deadline = time.Now().Add(limit)
	if EndsWithin(ctx, limit) {
		w.deadline, _ = ctx.Deadline()
	}

	b.mu.Lock()
	b.pushLocked(w)
	b.dispatchLocked() // starts a worker, unless one will take the write
	b.mu.Unlock()

	var timeout <-chan time.Time
	if !EndsWithin(ctx, limit) { // otherwise ctx ends first, and no timer is needed
		timer := time.NewTimer(limit)
		defer timer.Stop()
		timeout = timer.C
	}
	select {
	case <-ctx.Done():
		return 0, b.abandon(w, ctx.Err())
	case <-timeout:
		return 0, b.abandon(w, fmt.Errorf("no result within %v (a longer Kind.StoreTimeout extends that)", limit))
	case <-w.done:
	}

	// A SendFunc reports a conflict by setting neither Err nor Version.
	if w.Err == nil && w.Version == 0 {
		return 0, Conflict(&w.Commit)
	}
	return w.Version, w.Err
}

// prepare copies the caller's slices, which w may outlive.
func (w *Write) prepare() {
	w.ID, w.done = rowID(w.Kind, w.Key), make(chan struct{})
	if !store.HasSameState(&w.Commit) { // otherwise it is immutable
		w.State = bytes.Clone(w.State)
	}
	w.Meta = bytes.Clone(w.Meta)
	w.Send, w.Consume = slices.Clone(w.Send), slices.Clone(w.Consume)
	w.Document = CleanDocument(w.Document)
	w.size = len(w.Key) + len(w.State) + len(w.Meta) + len(w.Document)
	for _, r := range w.Requests {
		w.size += len(w.ID) + len(r.ID.Name) + len(r.Result)
	}
	for i, m := range w.Send {
		w.Send[i].Body = bytes.Clone(m.Body)
		w.size += len(m.Key) + len(m.Body)
	}
}

// abandon withdraws the write of a caller that leaves, and returns its error. That matches
// entity.ErrStore only if the write is not in flight, and so can no longer take effect.
func (b *Batcher) abandon(w *Write, cause error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	w.abandoned = true
	lock := cmp.Or(b.locks.find(w.uses), w.heldBy)

	inFlight := w.queued == nil && !w.postponed
	if inFlight {
		return withLock(fmt.Errorf("no reply from the database: %w", cause), cmp.Or(AsLock(w.last), lock))
	}

	if w.queued != nil {
		b.removeLocked(w)
	}
	if last := cmp.Or(b.refusal, w.last); last != nil {
		return NoEffect(fmt.Errorf("%w; last attempt: %w", cause, last))
	}
	return NoEffect(withLock(fmt.Errorf("waiting for the database: %w", cause), lock))
}

// pushLocked queues w, in the quarantine if it may have to wait for a lock.
func (b *Batcher) pushLocked(w *Write) {
	w.quarantined = b.quarantine.holds(w)
	if !w.quarantined {
		w.queued = b.queue.PushBack(w)
		b.size += w.size
		return
	}
	w.heldBy = cmp.Or(b.quarantine.locks.find(w.uses), w.heldBy)
	w.queued = b.quarantine.writes.PushBack(w)
	if !b.quarantine.working {
		b.quarantine.working = true
		go b.workQuarantine()
	}
}

func (b *Batcher) removeLocked(w *Write) {
	if w.quarantined {
		b.quarantine.writes.Remove(w.queued)
	} else {
		b.queue.Remove(w.queued)
		b.size -= w.size
	}
	w.queued = nil
}

// dispatchLocked starts a worker if the queue needs one.
func (b *Batcher) dispatchLocked() {
	if b.admitLocked() {
		go func() {
			for b.work() {
			}
		}()
	}
}

// admitLocked reports whether another batch should start, and if so counts its worker.
func (b *Batcher) admitLocked() bool {
	if b.opening || b.queue.Len() == 0 || b.workers-min(b.hung, maxHung) >= b.limit {
		return false
	}
	// Full batches get only half of the workers, so that some remain if those all hang.
	running := b.workers - b.stalled
	full := b.queue.Len() >= maxRows || b.size >= maxBytes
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
	send := b.connect(stalled)
	if send == nil {
		return false
	}
	batch := b.take()
	slices.SortFunc(batch, func(v, w *Write) int { return bytes.Compare(v.ID[:], w.ID[:]) }) // the lock order

	f := b.watch()
	send(batch)

	b.mu.Lock()
	defer b.mu.Unlock()
	f.endLocked()
	b.settleLocked(batch)
	b.workers--
	return b.admitLocked()
}

// connect waits for a connection for as long as any write does. If it gets none, it ends the worker
// and returns nil.
func (b *Batcher) connect(stalled bool) SendFunc {
	for limit := max(firstOpenLimit, b.opens.limit()); ; limit = min(2*limit, maxSilence) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		send, err := b.open(ctx, stalled)
		slow := ctx.Err() != nil
		cancel()
		if err == nil {
			b.opens.observe(time.Since(began))
			return send
		}
		if !b.refused(err, slow) {
			return nil
		}
	}
}

// A flight counts a batch as stalled, and later as hung. Its fields are guarded by the batcher's mutex.
type flight struct {
	batcher              *Batcher
	timer                *time.Timer
	stalled, hung, ended bool
}

func (b *Batcher) watch() *flight {
	b.mu.Lock()
	defer b.mu.Unlock()
	f := &flight{batcher: b}
	f.timer = time.AfterFunc(stallAfter, f.overdue)
	return f
}

func (f *flight) overdue() {
	b := f.batcher
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case f.ended:
		return
	case f.stalled:
		f.hung = true
		b.hung++
	default:
		f.stalled = true
		b.stalled++
		f.timer.Reset(b.hangAfter - stallAfter)
	}
	b.dispatchLocked()
}

func (f *flight) endLocked() {
	f.timer.Stop()
	f.ended = true
	if f.stalled {
		f.batcher.stalled--
	}
	if f.hung {
		f.batcher.hung--
	}
}

// settleLocked completes each write of a batch, or arranges its next attempt.
func (b *Batcher) settleLocked(batch []*Write) {
	b.recordBlockedLocked(batch)
	var postponed []*Write
	for _, w := range batch {
		if !w.again || w.abandoned {
			close(w.done)
			continue
		}
		w.last, w.Err, w.again = w.Err, nil, false
		if w.later {
			w.later, w.postponed = false, true
			postponed = append(postponed, w)
			continue
		}
		w.Attempts++
		b.pushLocked(w)
	}
	if len(postponed) > 0 {
		time.AfterFunc(postponeDelay, func() { b.resume(postponed) })
	}
}

// resume queues the postponed writes whose callers are still waiting.
func (b *Batcher) resume(postponed []*Write) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, w := range postponed {
		w.postponed = false
		if !w.abandoned {
			b.pushLocked(w)
		}
	}
	b.dispatchLocked()
}

// take removes the next batch from the queue. A write that is marked alone forms a batch by itself.
func (b *Batcher) take() []*Write {
	b.mu.Lock()
	defer b.mu.Unlock()

	n, size := min(b.queue.Len(), maxRows), 0
	batch, keys := make([]*Write, 0, n), make(map[[32]byte]bool, n)
	for e := b.queue.Front(); e != nil && len(batch) < maxRows && size < maxBytes; {
		w := e.Value.(*Write)
		e = e.Next() // before w is removed

		// A batch has no key twice, and a write that is marked alone shares no batch. A skipped write keeps its place in
		// the queue for a later batch.
		needsOwnBatch := w.alone && len(batch) > 0
		if keys[w.ID] || needsOwnBatch {
			continue
		}
		b.removeLocked(w)
		batch = append(batch, w)
		keys[w.ID] = true
		size += w.size
		if w.alone {
			break
		}
	}

	// This worker has a connection and its batch, so an earlier failure to connect no longer applies. Another worker
	// may now start for the remaining writes.
	b.opening, b.refusal = false, nil
	b.dispatchLocked()
	return batch
}

// refused records why a worker got no connection, and reports whether it should try again. Unless the
// database is only slow, the queued writes fail.
func (b *Batcher) refused(err error, slow bool) bool {
	// The deadline is the batcher's own, so callers must not match it with errors.Is.
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("the database was not available: %v", err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refusal = err
	if slow && b.queue.Len() > 0 {
		return true
	}
	for b.queue.Len() > 0 {
		w := b.queue.Front().Value.(*Write)
		b.removeLocked(w)
		w.Err = NoEffect(err)
		close(w.done)
	}
	b.opening = false
	b.workers--
	return false
}
