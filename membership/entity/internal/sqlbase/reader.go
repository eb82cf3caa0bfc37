package sqlbase

import (
	"context"
	"crypto/sha256"
	"runtime"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	// maxReads limits the keys of a batch.
	maxReads = 128

	// minCrowd is the number of reads in a batch after which the next read starts another batch.
	minCrowd = 4

	// MaxBatchedRecord is the size in bytes above which a batch omits a record.
	MaxBatchedRecord = 32 << 10

	// readGap is the longest time that a statement in flight delays the next. So a stalled read holds
	// up no others, and a distant server gets several statements per round trip.
	readGap = time.Millisecond

	// readStall is the time after which the reads of a batch use free connections for statements of their own.
	readStall = 250 * time.Millisecond
)

// A Reader combines the reads that arrive while a statement is in flight into the next statement. A
// lone read is sent at once. A Reader is safe for concurrent use.
//
// A batch is closed before its statement is sent, so each read observes every commit that preceded
// it. A read that gets no result from its batch, for whatever reason, sends its own statement.
type Reader struct {
	db     *DB
	lookup Lookup

	mu       sync.Mutex
	inFlight int
	lastSent time.Time
	crowded  bool       // the last batch had many reads, so the next read will probably not stay alone
	open     *readBatch // accepts further reads, unless it is nil
}

type readBatch struct {
	ids   []byte        // concatenated; guarded by Reader.mu while the batch is open
	ready chan struct{} // holds one; signaled when there is no reason to wait longer

	stalled chan struct{} // closed once the statement has run for readStall
	done    chan struct{}
	results []ReadResult // by position; set before done is closed, and nil after a failure
}

// A Lookup has the queries of a [Reader]. Each is a [Work] that is safe to repeat.
type Lookup interface {
	// One returns the record that has a [RowID], or the zero Record.
	One(ctx context.Context, s *Session, id []byte) (entity.Record, error)

	// Many returns a result for each of the concatenated IDs, in their order. An ID may be
	// repeated.
	Many(ctx context.Context, s *Session, ids []byte) ([]ReadResult, error)
}

// A ReadResult is one record of a batch.
type ReadResult struct {
	entity.Record

	// Omitted reports that the record exceeds [MaxBatchedRecord], or needs its own statement for
	// another reason.
	Omitted bool
}

// NewReader returns a Reader that sends the queries of l.
func (db *DB) NewReader(l Lookup) *Reader { return &Reader{db: db, lookup: l} }

// Read returns the latest record of a key.
func (r *Reader) Read(ctx context.Context, kind, key string) (entity.Record, error) {
	record, err := r.read(ctx, RowID(kind, key))
	if err != nil && ctx.Err() != nil {
		err = withLock(err, r.db.locks.named(""))
	}
	return record, err
}

// read reads one row. If other reads are in flight, it joins a batch of them.
func (r *Reader) read(ctx context.Context, id []byte) (entity.Record, error) {
	b, position := r.join(id)
	if b == nil { // no batch is needed
		defer r.landed() // join has counted this read as a statement in flight
		return r.readAlone(ctx, id)
	}

	// A stalled batch may have a silent connection, which a separate statement would avoid. But the server may also be
	// slow for all. So after a stall, the read keeps waiting for its batch, and also waits for a slot, which is the
	// right to use a connection. Setting a channel to nil disables its case.
	stalled := b.stalled
	var slots chan<- struct{}
	for {
		select {
		case <-stalled:
			stalled = nil
			slots = r.db.slots.all
		case slots <- struct{}{}:
			return r.readInSlot(ctx, &permit{held: []semaphore{r.db.slots.all}}, id)
		case <-b.done:
			// The read gets its own statement if the batch has failed, or has left its row out.
			if b.results != nil && !b.results[position].Omitted && ctx.Err() == nil {
				return b.results[position].Record, nil
			}
			return r.readAlone(ctx, id)
		case <-ctx.Done():
			return r.readAlone(ctx, id) // fails because ctx has ended, and adds the details to the error
		}
	}
}

// join adds id to the open batch. It returns nil if the caller should send its own statement
// instead, and must then call landed.
func (r *Reader) join(id []byte) (b *readBatch, position int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil {
		wait := readGap - time.Since(r.lastSent)
		if r.inFlight == 0 {
			wait = 0
		}
		if wait <= 0 && !r.crowded {
			r.sentLocked()
			return nil, 0
		}
		r.open = &readBatch{ready: make(chan struct{}, 1), stalled: make(chan struct{}), done: make(chan struct{})}
		go r.send(r.open, wait)
	}
	b = r.open
	position = len(b.ids) / sha256.Size
	b.ids = append(b.ids, id...)
	if position+1 == maxReads {
		b.release()
		r.open = nil
	}
	return b, position
}

func (r *Reader) sentLocked() {
	r.inFlight++
	r.lastSent = time.Now()
}

// landed records the end of a statement.
func (r *Reader) landed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inFlight--
	if r.open != nil {
		r.open.release()
	}
}

func (b *readBatch) release() {
	select {
	case b.ready <- struct{}{}:
	default:
	}
}

// send runs the statement of b after at most wait. The batch accepts further reads until it has a slot, which is the
// right to use a connection.
func (r *Reader) send(b *readBatch, wait time.Duration) {
	timer := time.NewTimer(wait)
	select {
	case <-b.ready:
		timer.Stop()
	case <-timer.C:
	}
	runtime.Gosched() // the goroutines that can run may be about to read too
	ctx, cancel := context.WithTimeout(context.Background(), r.db.StatementLimit())
	defer cancel()

	p, err := r.db.acquire(ctx, r.db.slots.all)
	r.seal(b)        // the batch accepts no further read
	defer r.landed() // records that the statement is no longer in flight
	if err != nil {
		close(b.done)
		return
	}
	defer p.release()

	// The statement continues after a stall, so that the pool notices a silent connection.
	stall := time.AfterFunc(readStall, func() { close(b.stalled) })
	defer stall.Stop()
	// After a failure, the statement of each read reports the error.
	b.results, _ = r.db.readInSlot(ctx, p, func(ctx context.Context, s *Session) ([]ReadResult, error) {
		return r.lookup.Many(ctx, s, b.ids)
	})
	close(b.done)
}

func (r *Reader) seal(b *readBatch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == b {
		r.open = nil
	}
	r.crowded = len(b.ids) >= minCrowd*sha256.Size
	r.sentLocked()
}

func (r *Reader) readAlone(ctx context.Context, id []byte) (entity.Record, error) {
	p, err := r.db.acquire(ctx, r.db.slots.all)
	if err != nil {
		return entity.Record{}, err
	}
	return r.readInSlot(ctx, p, id)
}

// readInSlot is like readAlone for a caller that holds a permit, which it releases.
func (r *Reader) readInSlot(ctx context.Context, p *permit, id []byte) (entity.Record, error) {
	defer p.release()
	var record entity.Record
	err := Repeat(ctx, r.db.repeatable, func() (err error) {
		record, err = r.db.readInSlot(ctx, p, func(ctx context.Context, s *Session) (entity.Record, error) {
			return r.lookup.One(ctx, s, id)
		})
		return err
	})
	return record, err
}
