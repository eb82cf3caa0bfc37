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
	tickAt  int64 // when the current tick ends
	calls   int   // without a deadline, in that tick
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

// Reading the clock would cost a local call 6 to 9%, so a busy server caches the time. A timer
// refreshes it after each tick, which costs as much as about a hundred readings.
const (
	clockTicks = 64  // per limit
	busyCalls  = 128 // per tick, from which the cache pays
)

// byDefault returns the deadline of a call that has none: limit from now, or up to one tick later.
func (d *deadlines) byDefault() int64 {
	if d.clock != 0 {
		d.calls++
		return d.clock + d.limit + d.limit/clockTicks
	}

	now := d.now()
	if now >= d.tickAt {
		d.beginTick(now)
	}
	d.calls++
	if d.calls >= busyCalls {
		d.clock = now
		d.beginTick(now)
		d.arm(d.tickAt)
	}
	return now + d.limit
}

func (d *deadlines) beginTick(now int64) { d.calls, d.tickAt = 0, now+d.limit/clockTicks }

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
	d.refreshClock(now)
	if d.clock != 0 {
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

// refreshClock refreshes the cached time at the end of a tick, or discards it if the server is no
// longer busy.
func (d *deadlines) refreshClock(now int64) {
	if d.clock == 0 || now < d.tickAt {
		return
	}
	d.clock = 0
	if d.calls >= busyCalls {
		d.clock = now
	}
	d.beginTick(now)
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
