package replicated

// This file keeps a forwarded write from removing values that were written after its call had returned (rule 20).
//
// Set, Clear and an overwriting import remove whatever their read finds. Such a request can reach its member after its
// caller has given up, and its read would then find later writes. So the request carries a lease, which is a time on the
// member's clocks. The caller promises that its call will not return before that time, except with the member's answer.
// The member removes values only if its read has ended by then. Otherwise it writes nothing and replies that the
// lease has lapsed, and a caller that still waits sends the request again.
//
// The clocks of the two nodes need not agree. Each reply has a reading of the member's clocks, to which the caller adds
// the time that passes on its own clock from the reply's arrival. The reading is older than that arrival, so the
// lease ends on the member before it ends on the caller.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

const (
	// usualLease is the length of a lease, unless the member's last write has shown that it needs a longer one.
	usualLease = 500 * time.Millisecond

	// byteTime lengthens the lease of a write that may wait behind others on a slow link. If such a write
	// lapsed, its second attempt would lengthen that queue. With the margin of a lease, it allows for 1 Mbit/s.
	byteTime = 6 * time.Microsecond

	// largeWrite is the size from which a write is too costly to send twice. Its caller first asks for a reading if it
	// has none, and allows for all values in flight. A smaller write allows only for the small ones, because
	// a long lease also delays the return of a call that is canceled, or whose member has crashed.
	largeWrite = 4 << 10

	// maxDrift is the inverse of the share by which a member's clock may run slower than its caller's.
	maxDrift = 1000

	// readingLifetime is the age at which the drift makes a reading useless for any lease.
	readingLifetime = maxDrift * requestTimeout
)

var errLapsed = errors.New("the write has outlasted its lease, and nothing was written")

// A clockReading is a time on the clocks of a member. The zero value precedes all others.
type clockReading struct {
	_    struct{}      `cbor:",toarray"`
	Run  uint64        // a random number for each start of the store's server
	Age  time.Duration // of that run, on the monotonic clock
	Wall time.Duration // since 1970
}

func (m *member) readClocks() clockReading {
	now := time.Now()
	return clockReading{Run: m.run, Age: now.Sub(m.began), Wall: time.Duration(now.UnixNano())}
}

// before reports whether r is earlier than end on both clocks. One would not suffice: the monotonic clock can stop
// while a machine is suspended, and the wall clock can be set back.
func (r clockReading) before(end clockReading) bool {
	return r.Run == end.Run && r.Age < end.Age && r.Wall < end.Wall
}

// replacesAll reports whether a request removes the values that its own read finds.
func (q keyRequest) replacesAll(op string) bool {
	return op == opSet || op == opClear || op == opImport && q.Overwrite
}

// leases holds what a caller needs to choose its leases. The zero value is ready to use.
type leases struct {
	clocks memberNotes[memberClock] // by the member's server

	// The bytes of the values in flight to all members, which may share a link.
	smallBytes, largeBytes atomic.Int64
}

// queueTime returns the time that a write of the given size allows for the values in flight. left is the time until
// its deadline.
func (l *leases) queueTime(size int, left time.Duration) time.Duration {
	small, large := time.Duration(l.smallBytes.Load())*byteTime, time.Duration(l.largeBytes.Load())*byteTime
	if size >= largeWrite {
		return small + large
	}

	// The link may be fast, and the member may crash. With the margin of a lease, this limit leaves half of the time
	// for another attempt.
	return min(small, left/3)
}

// forward sends one of keyOps. It gives the request a lease if it needs one, and repeats it while that lapses.
func (g gateway) forward(ctx context.Context, op string, q keyRequest) (keyReply, error) {
	size := int64(q.size())
	inFlight := &g.smallBytes
	if size >= largeWrite {
		inFlight = &g.largeBytes
	}
	inFlight.Add(size)
	defer inFlight.Add(-size)
	if !q.replacesAll(op) {
		return g.ask(ctx, answerTimeout, op, q)
	}

	l := newLimit(ctx)
	if err := l.err(); err != nil {
		return keyReply{}, err // the lease would let the call go on
	}

	// Without a reading, the first attempt lapses. Ask for one if so many bytes would be sent twice that it matters.
	costly := size >= largeWrite || g.queueTime(q.size(), answerTimeout) > usualLease
	if costly && g.clocks.get(g.ref).received.IsZero() {
		if _, err := g.ask(ctx, answerTimeout, eventPing, struct{}{}); err != nil {
			return keyReply{}, err
		}
	}

	for {
		reply, err := g.sendLeased(ctx, op, q)
		if !reply.Lapsed {
			return reply, err
		}
		if err := l.err(); err != nil {
			return keyReply{}, fmt.Errorf("%w: %w", errLapsed, err)
		}
	}
}

// sendLeased makes one attempt. It returns with the member's answer, or once the lease has ended.
func (g gateway) sendLeased(ctx context.Context, op string, q keyRequest) (keyReply, error) {
	sent := time.Now()
	deadline := limit{ctx, sent.Add(answerTimeout)}.end()
	lease, end := g.clocks.get(g.ref).grant(sent, deadline, g.queueTime(q.size(), deadline.Sub(sent)))
	q.Lease = &lease

	// A cancellation takes effect only at the end of the lease, so that an earlier answer can end the wait. The caller's
	// deadline still applies, because no lease outlasts it.
	call, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(time.Until(end), func() { cancel(ctx.Err()) }) })
	defer stop()

	reply, err := g.call[keyReply](call, time.Until(deadline), op, q)
	switch {
	case err == nil:
		g.noteClocks(reply.Clocks, time.Since(sent))
	case !answered(err) && !transport.NotDelivered(err):
		time.Sleep(time.Until(end)) // the member may yet read the key
	}
	return reply, err
}

// A memberClock is the last reading that a caller has received from a member.
type memberClock struct {
	reading   clockReading
	received  time.Time
	writeTime time.Duration // of the member's last write with a lease
}

// noteClocks keeps the reading of a reply that has just arrived, if it has one. writeTime is 0 unless its request had a lease.
func (g gateway) noteClocks(reading *clockReading, writeTime time.Duration) {
	if reading != nil {
		writeTime = cmp.Or(writeTime, g.clocks.get(g.ref).writeTime)
		g.clocks.set(g.ref, memberClock{*reading, time.Now(), writeTime}, readingLifetime)
	}
}

// grant returns the end of a lease for a write that begins now, on the member's clocks and on the caller's. queued is
// the time for which the write may wait behind others. The lease does not outlast the deadline. Without a reading it
// has already ended, and only a write that removes nothing can succeed.
func (c memberClock) grant(now, deadline time.Time, queued time.Duration) (clockReading, time.Time) {
	if c.received.IsZero() {
		return clockReading{}, now
	}

	// The lease must cover the write, and the drift by which it ends earlier on the member.
	needed := max(c.writeTime, queued) + now.Sub(c.received)/maxDrift
	end := now.Add(min(max(usualLease, needed*3/2), deadline.Sub(now)))

	passed := end.Sub(c.received)
	passed -= passed / maxDrift
	return clockReading{Run: c.reading.Run, Age: c.reading.Age + passed, Wall: c.reading.Wall + passed}, end
}
