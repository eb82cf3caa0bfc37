package queue

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// The pause between two reads doubles up to policy.PollInterval: from WakePause after a hint of a new
	// row, whose transaction may commit later, and from workPause after a read that has found work.
	WakePause = 2 * time.Millisecond
	workPause = 50 * time.Millisecond

	// minPause lets rows that become due in quick succession share a read.
	minPause = 25 * time.Millisecond

	// Overlap is how far a read starts before the time of the previous one, because a row becomes
	// visible only some time after the store has computed its Due.
	Overlap = time.Second

	// A read without a floor follows the last after fullSpacing times its cost, or MaxFullInterval.
	fullSpacing = 50

	// MaxFullInterval is the longest time between two reads without a floor.
	MaxFullInterval = 10 * time.Second
)

// A Pace times the reads of a queue. The zero value asks for one at once.
type Pace struct {
	Poll     time.Time
	Upcoming time.Time     // when a known row becomes due, or the zero time
	pause    time.Duration // after the next read that finds nothing; 0 once the queue is idle
}

// Next returns the time of the next read. It is never zero, which policy.Earliest would take for no read.
func (p *Pace) Next() time.Time {
	if p.Poll.IsZero() {
		return time.Now()
	}
	return policy.Earliest(p.Poll, p.Upcoming)
}

// Due reports whether it is time to read.
func (p *Pace) Due() bool { return !p.Next().After(time.Now()) }

// Idle reports whether the reads have slowed down to polls.
func (p *Pace) Idle() bool { return p.pause == 0 }

// Hurry asks for a read at once.
func (p *Pace) Hurry() { p.Poll = time.Now() }

// Wake asks for a read at once, and for further ones soon.
func (p *Pace) Wake() {
	p.Hurry()
	p.pause = WakePause
}

// Expect asks for a read at the given time, unless that is zero.
func (p *Pace) Expect(at time.Time) {
	if !at.IsZero() {
		p.Upcoming = policy.Earliest(at, p.Upcoming)
	}
}

// expectIn asks for a read after d, but not at once.
func (p *Pace) expectIn(d time.Duration) { p.Expect(time.Now().Add(max(d, minPause))) }

// Rest plans the read that follows one which began at the given time.
//
// Suppose that a read finds work. More may follow, so the next reads come after 50, 100, 200 and 400 ms. If those find
// nothing, the queue is idle, and is polled every 500 ms. A known row that has become due during the read stays
// expected: the store may have answered just before its time, and it would otherwise wait for the next poll.
func (p *Pace) Rest(began time.Time, found bool) {
	if !p.Upcoming.After(began) {
		p.Upcoming = time.Time{}
	}
	if found {
		p.pause = workPause
	}
	if p.pause == 0 || p.pause >= policy.PollInterval {
		p.pause = 0
		p.Poll = time.Now().Add(policy.PollInterval)
		return
	}
	p.Poll = time.Now().Add(p.pause)
	p.pause *= 2
}

// A Floor is the earliest Due that a read asks for. The zero value is no floor.
//
// While any snapshot is open, as during a backup, the database keeps the index entries of consumed rows,
// and a read without a floor scans them all. But a floor can hide a row: if a transaction enqueues a
// message and commits a minute later, the row appears with a Due that is a minute old. So some reads ignore
// the floor. The slower those are, the rarer they become, down to one per MaxFullInterval.
type Floor struct {
	Earliest time.Time
	nextFull time.Time
	spacing  time.Duration // after the last read without a floor
	quickest time.Duration // of all reads, which is about the round trip
	latest   time.Duration
}

// From returns the floor for a read, or the zero time.
func (f *Floor) From() time.Time {
	if time.Now().Before(f.nextFull) {
		return f.Earliest
	}
	return time.Time{}
}

// lower makes the next reads include a row with the given Due.
func (f *Floor) lower(due time.Time) { f.Earliest = policy.Earliest(f.Earliest, due) }

// Observe records the duration of a read that has started at from.
func (f *Floor) Observe(from time.Time, took time.Duration) {
	f.latest = took
	if !from.IsZero() {
		if f.quickest == 0 || took < f.quickest {
			f.quickest = took
		}
		return
	}
	f.spacing = NextSpacing(f.spacing, took-f.quickest)
	f.DelayFull(f.spacing)
}

// NextSpacing returns the pause after a read without a floor, given its cost and the previous such pause.
func NextSpacing(previous, cost time.Duration) time.Duration {
	// A read is also slow during a burst, or if it opens a connection. Only a lasting cost may hide rows for long.
	limit := min(max(2*previous, policy.PollInterval), MaxFullInterval)
	return min(fullSpacing*cost, limit)
}

// DelayFull keeps the floor in use for at least d.
func (f *Floor) DelayFull(d time.Duration) {
	if next := time.Now().Add(d); next.After(f.nextFull) {
		f.nextFull = next
	}
}

// Slow reports whether these reads would delay the poll of other kinds.
func (f *Floor) Slow() bool { return f.latest >= pollPatience-policy.PollInterval }

// Reads holds the timing and the floor of a query that is repeated.
type Reads struct {
	Pace
	Floor
}

// ExpectFirst asks for a read when the first of the host's rows among the upcoming ones of a page is due. If
// the page was full, further rows may follow its last.
func (p *Pace) ExpectFirst(upcoming []store.Row, now time.Time, share *Share, full bool) {
	for i, row := range upcoming {
		if share.Has(row.Key) || full && i == len(upcoming)-1 {
			p.expectIn(row.Due.Sub(now))
			return
		}
	}
}
