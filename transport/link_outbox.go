package transport

import (
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// Lanes of an outbox, in the order in which a write takes them. Frames of one
// lane leave in the order in which they came.
const (
	laneControl = iota // what keeps the connection going; never waits for room
	laneUrgent
	laneNormal
	laneBulk // chunks of long bodies and streams
	laneCount
)

// Bounds of an outbox, in bytes.
const (
	laneMax     = 256 << 10 // of requests that wait to be written, before senders wait
	bulkMax     = 47 << 10  // of chunks that wait to be written, before streams wait; with one more they fit into a record
	answersMax  = 64 << 20  // of answers that wait to be written, before further calls fail
	refusalsMax = 4 << 20   // of such failures that wait behind them, before the peer is cut off
	controlMax  = 16 << 20  // of what is said beside requests and answers and waits to be written, before the peer is cut off
)

// A batch is what one write takes: frames by lane, and room to seal them.
type batch struct {
	lanes    [laneCount][]byte
	requests [laneCount][]sentRequest // in lanes
	ends     int                      // of streams, in the lane of chunks: a stream that is opened next comes before them
	sealed   []byte
}

// batches are shared by all links, so that an idle link holds none.
var batches = sync.Pool{New: func() any { return new(batch) }}

// batchKept is the capacity that a buffer keeps when its batch is written.
const batchKept = 2 * (laneMax + wire.FrameMax)

func (b *batch) reset() {
	for i := range b.lanes {
		b.lanes[i] = emptied(b.lanes[i])
		clear(b.requests[i])
		b.requests[i] = b.requests[i][:0]
	}
	b.sealed, b.ends = emptied(b.sealed), 0
}

// recycle lets other links use b. It is emptied first: what a link that failed
// did not write must not leave on another.
func (b *batch) recycle() {
	if b != nil {
		b.reset()
		batches.Put(b)
	}
}

// emptied returns b without its content, or nothing if it grew too large to be
// kept.
func emptied(b []byte) []byte {
	if cap(b) > batchKept {
		return nil
	}
	return b[:0]
}

// An outbox collects the frames of a link until they are written. Whoever finds
// it idle becomes its writer; the others append and go on.
//
// One write takes everything that is there and seals it into as few records as
// it can: sealing once a write, not once a frame, makes encryption cheap.
type outbox struct {
	mu       sync.Mutex
	err      error         // the link is gone
	closing  bool          // the link drains: no new requests
	writing  bool          // somebody writes, or was woken to
	held     bool          // answers wait for the reader, which writes them soon
	awake    bool          // something was sent since the link was idle
	fill     *batch        // what is to be written; nil if nothing is
	rest     []byte        // sealed bytes that a writer could not write without blocking
	wake     chan struct{} // tells the writer's goroutine that there is work; nil: there is none, as the link is idle. Whoever writes may use it
	woken    bool          // the writer's goroutine was needed lately
	capacity cond          // tells waiting senders to look again
	empty    cond          // tells that all is written

	names   nameTable
	window  int64 // bytes of requests that the peer has room for
	unacked unacked
	owed    bool // casts were sent of which somebody wants to know whether they arrived
}

// lockForRequest waits until there is room for a request in a lane, and returns
// with o locked. It gives up when ctx ends, and at a time unless that is zero.
// After an error o is not locked.
func (o *outbox) lockForRequest(ctx context.Context, until time.Time, lane int) error {
	for {
		o.mu.Lock()
		switch {
		case o.err != nil:
			o.mu.Unlock()
			return o.err
		case o.closing:
			o.mu.Unlock()
			return errClosing
		case o.window > 0 && !o.unacked.isFull() && len(o.filling().lanes[lane]) < laneMax:
			return nil
		}
		if err := o.waitCapacity(ctx, until); err != nil {
			return err
		}
	}
}

// waitCapacity waits until senders should look again. It is called with o locked,
// and returns with o unlocked.
func (o *outbox) waitCapacity(ctx context.Context, until time.Time) error {
	capacity := o.capacity.wait()
	o.mu.Unlock()
	var late <-chan time.Time
	if !until.IsZero() {
		timer := time.NewTimer(time.Until(until))
		defer timer.Stop()
		late = timer.C
	}
	select {
	case <-capacity:
		return nil
	case <-late:
		return ErrTimeout
	case <-ctx.Done():
		return ctxError(ctx)
	}
}

// name returns how a name is written on this link. The first use of a name
// announces its index in the control lane, which is written first. o is locked.
func (o *outbox) name(name string) wire.Name {
	if i, ok := o.names.find(name); ok {
		return wire.Name{Index: i}
	}
	if o.names.len >= wire.NamesMax {
		return wire.Name{Text: []byte(name)}
	}
	i := o.names.add(name)
	control := &o.filling().lanes[laneControl]
	*control = wire.AppendBind(*control, i, name)
	return wire.Name{Index: i}
}

// A nameTable gives names their indexes. Most links know few, and take little for them.
type nameTable struct {
	few []string // by index; nil if there are more
	all map[string]uint32
	len uint32
}

// namesFew is up to how many names looking at each is quicker than a map.
const namesFew = 4

func (t *nameTable) find(name string) (uint32, bool) {
	for i, known := range t.few {
		if known == name {
			return uint32(i), true
		}
	}
	i, ok := t.all[name]
	return i, ok
}

func (t *nameTable) add(name string) uint32 {
	i := t.len
	if t.len++; t.len <= namesFew {
		t.few = append(t.few, name)
		return i
	}
	if t.all == nil {
		t.all = make(map[string]uint32)
		for j, known := range t.few {
			t.all[known] = uint32(j)
		}
		t.few = nil
	}
	t.all[name] = i
	return i
}

// request counts a request of n bytes that was appended to a lane. o is locked.
func (o *outbox) request(lane, n int, name string, cast bool) {
	o.window -= int64(n)
	requests := &o.filling().requests[lane]
	*requests = append(*requests, sentRequest{name, cast})
}

// casts returns how many casts to each server were not acknowledged. o is
// locked.
func (o *outbox) casts() map[string]int {
	if o.fill != nil {
		o.unacked.pushAll(o.fill)
		o.fill = nil
	}
	return o.unacked.casts()
}

// start makes the caller the writer, if there is none. o is locked.
func (o *outbox) start() bool {
	if o.writing {
		return false
	}
	o.writing = true
	return true
}

// isOwed reports whether the peer should say that casts arrived. Of those that are not
// queued it need not: they are news that others follow.
func (o *outbox) isOwed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.owed
}

// stopIdleWriter ends the writer's goroutine if nobody has needed it since the last call.
func (o *outbox) stopIdleWriter() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.writing {
		return
	}
	if o.wake != nil && !o.woken {
		close(o.wake)
		o.wake = nil
	}
	o.woken = false
}

// trim gives back the memory of requests that arrived, and leaves what is sent next to
// its sender.
func (o *outbox) trim() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.awake = o.writing
	if o.unacked.acked == o.unacked.sent {
		o.unacked.ring = nil
	}
}

// filling returns the batch that frames are appended to. o is locked.
func (o *outbox) filling() *batch {
	if o.fill == nil {
		o.fill = batches.Get().(*batch)
	}
	return o.fill
}

// take returns what is to be written next, and takes back what was written
// before, nil at first. It returns nil, and ends the writing, if there is
// nothing.
func (o *outbox) take(done *batch) *batch {
	o.mu.Lock()
	defer o.mu.Unlock()
	next := o.fill
	if o.err != nil || next == nil || next.isEmpty() {
		done.recycle()
		if o.err == nil { // else what was not written is to be reported
			next.recycle()
			o.fill = nil
		}
		o.writing = o.err != nil // nobody writes to a link that failed
		o.empty.broadcast()
		return nil
	}
	o.unacked.pushAll(next)
	if o.fill = done; done != nil {
		done.reset()
	}
	o.capacity.broadcast()
	return next
}

func (b *batch) isEmpty() bool {
	for i := range b.lanes {
		if len(b.lanes[i]) > 0 {
			return false
		}
	}
	return true
}

// fail ends o: senders get err.
func (o *outbox) fail(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.err = err
	o.capacity.broadcast()
	o.empty.broadcast()
}

// drained returns a channel that is closed when everything was written, or the
// link failed.
func (o *outbox) drained() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	empty := o.empty.wait()
	if held := o.fill != nil && !o.fill.isEmpty(); o.err != nil || !o.writing && !held { // the reader writes what it holds back
		o.empty.broadcast()
	}
	return empty
}

// An unacked list remembers which requests were sent and not yet known to have
// arrived, in order, so that a break can say what it may have lost.
type unacked struct {
	sent  uint64 // requests sent so far
	acked uint64 // of which this many arrived
	ring  []sentRequest
	head  int // of ring: the oldest
}

type sentRequest struct {
	server string
	cast   bool
}

// unackedMax is how many requests may be under way, before senders wait. A peer
// tells at least every 64 what it has.
const unackedMax = 1 << 18

// isFull reports whether senders must wait until the peer tells what it has.
func (u *unacked) isFull() bool { return u.sent-u.acked >= unackedMax }

// pushAll adds the requests of a batch, in the order in which its lanes are
// written.
func (u *unacked) pushAll(b *batch) {
	for lane := range b.requests {
		for _, r := range b.requests[lane] {
			u.push(r.server, r.cast)
		}
	}
}

// push adds a request.
func (u *unacked) push(server string, cast bool) {
	if n := int(u.sent - u.acked); n == len(u.ring) {
		u.grow()
	}
	u.ring[(u.head+int(u.sent-u.acked))%len(u.ring)] = sentRequest{server, cast}
	u.sent++
}

func (u *unacked) grow() {
	n := len(u.ring)
	next := make([]sentRequest, max(16, 2*n))
	for i := range n {
		next[i] = u.ring[(u.head+i)%n]
	}
	u.ring, u.head = next, 0
}

// ack notes that the first n requests arrived. It reports false if not so many
// were sent.
func (u *unacked) ack(n uint64) bool {
	if n > u.sent {
		return false
	}
	for u.acked < n {
		u.ring[u.head] = sentRequest{}
		u.head = (u.head + 1) % len(u.ring)
		u.acked++
	}
	if u.acked == u.sent {
		u.head = 0
		if len(u.ring) > 1024 {
			u.ring = nil
		}
	}
	return true
}

// casts returns how many casts to each server may have been lost.
func (u *unacked) casts() map[string]int {
	lost := make(map[string]int)
	for i := range int(u.sent - u.acked) {
		if r := u.ring[(u.head+i)%len(u.ring)]; r.cast {
			lost[r.server]++
		}
	}
	return lost
}

// finish takes back a written batch. It ends the writing, unless there is more
// to write.
func (o *outbox) finish(b *batch) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	b.recycle()
	if o.err == nil && (len(o.rest) > 0 || o.fill != nil && !o.fill.isEmpty()) {
		return true
	}
	if o.err == nil { // else what was not written is to be reported
		o.fill.recycle()
		o.fill = nil
	}
	o.writing = o.err != nil
	o.empty.broadcast()
	return false
}
