package genserver

import (
	"iter"
	"math"
	"time"
)

// deadlines expires the calls of one endpoint with a single timer. It records only the
// earliest deadline, and scans the open calls when that passes, so a call that is answered in
// time costs one comparison. Times are nanoseconds since base, plus 1 so that 0 can mean none.
//
// The endpoint's lock guards the fields below fire. The others are constant.
type deadlines struct {
	base  time.Time
	limit int64  // timeout of a call that has no deadline
	fire  func() // run by the timer; it must lock the endpoint and call expire

	due     int64 // no open call expires earlier; 0 if none has a deadline
	clock   int64 // cached time; 0 if there is none
	tickAt  int64 // when clock is refreshed
	called  bool  // a call has used clock since it was refreshed
	stopped bool
	timerAt int64 // when timer fires; 0 if it is not running
	timer   *time.Timer
}

func newDeadlines(timeout time.Duration, fire func()) deadlines {
	return deadlines{base: time.Now(), limit: int64(timeout), fire: fire}
}

// timeout returns the timeout of a call that has no deadline.
func (d *deadlines) timeout() time.Duration { return time.Duration(d.limit) }

// now returns the current time.
func (d *deadlines) now() int64 { return int64(time.Since(d.base)) + 1 }

// fromTime converts t to the representation of now, and toTime converts it back.
func (d *deadlines) fromTime(t time.Time) int64 {
	return min(max(int64(t.Sub(d.base)), 0), math.MaxInt64-1) + 1
}

func (d *deadlines) toTime(at int64) time.Time { return d.base.Add(time.Duration(at - 1)) }

// clockTicks is the number of times per limit that the cached time is refreshed.
const clockTicks = 64

// byDefault returns the deadline of a call that has none: limit from now, or up to 1/64 of
// it later. It caches the time, because reading the clock would cost 5% of a local call.
func (d *deadlines) byDefault() int64 {
	d.called = true
	if d.clock != 0 {
		return d.clock + d.limit + d.limit/clockTicks
	}
	d.clock = d.now()
	d.tickAt = d.clock + d.limit/clockTicks
	d.arm(d.tickAt)
	return d.clock + d.limit
}

// add registers the deadline of a new call, which may be 0.
func (d *deadlines) add(at int64) {
	if at != 0 && (d.due == 0 || at < d.due) {
		d.due = at
		d.arm(at)
	}
}

// hasPassed reports whether the deadline of a new call has passed. It reads the clock only
// if the call would be the first to expire. Otherwise the timer is already set to fire in time.
func (d *deadlines) hasPassed(deadline time.Time) bool {
	if deadline.IsZero() {
		return false
	}
	at := d.fromTime(deadline)
	return (d.due == 0 || at < d.due) && at <= d.now()
}

// stop stops the timer permanently.
func (d *deadlines) stop() {
	d.stopped = true
	if d.timer != nil {
		d.timer.Stop()
	}
}

// expire handles the firing of the timer. It returns the calls whose deadline has passed,
// which the caller must end.
func (d *deadlines) expire(calls iter.Seq[*request]) (late []*request) {
	now := d.now()
	d.timerAt = 0
	if d.tick(now); d.tickAt != 0 {
		d.arm(d.tickAt)
	}
	if d.due != 0 && d.due <= now {
		late = d.scan(calls, now)
	}
	if d.due != 0 {
		d.arm(d.due)
	}
	return late
}

// tick refreshes the cached time, or discards it if no call has used it, so that an idle
// server runs no timer.
func (d *deadlines) tick(now int64) {
	switch {
	case d.clock == 0 || now < d.tickAt:
	case d.called:
		d.called, d.clock, d.tickAt = false, now, now+d.limit/clockTicks
	default:
		d.clock, d.tickAt = 0, 0
	}
}

// More than scanMax open calls are scanned at most once per scanEvery, which bounds the
// cost of scanning.
const (
	scanMax   = 256
	scanEvery = int64(time.Millisecond)
)

// scan returns the calls whose deadline has passed, and recomputes due from the others.
func (d *deadlines) scan(calls iter.Seq[*request], now int64) (late []*request) {
	n := 0
	d.due = 0
	for r := range calls {
		switch {
		case r.deadline == 0:
		case r.deadline <= now:
			late = append(late, r)
		case d.due == 0 || r.deadline < d.due:
			d.due = r.deadline
		}
		n++
	}
	if n > scanMax && d.due != 0 {
		d.due = max(d.due, now+scanEvery)
	}
	return late
}

// arm makes the timer fire no later than at.
func (d *deadlines) arm(at int64) {
	if d.stopped || d.timerAt != 0 && d.timerAt <= at {
		return
	}
	d.timerAt = at
	wait := time.Duration(at - d.now())
	if d.timer == nil {
		d.timer = time.AfterFunc(wait, d.fire)
		return
	}
	d.timer.Reset(wait)
}
