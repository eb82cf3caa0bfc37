package queue

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
)

const (
	// The pause between two reads doubles up to policy.PollInterval: from wakePause after a hint of a new
	// row, whose transaction may commit later, and from workPause after a read that has found work.
	wakePause = 2 * time.Millisecond
	workPause = 50 * time.Millisecond

	// minPause lets rows that become due in quick succession share a read.
	minPause = 25 * time.Millisecond

	// overlap is how far a read starts before the time of the previous one, because a row becomes
	// visible only some time after the store has computed its Due.
	overlap = time.Second

	// A read without a floor follows the last after fullSpacing times its cost, or maxFullInterval.
	fullSpacing     = 50
	maxFullInterval = 10 * time.Second
)

// A pace times the reads of a queue. The zero value asks for one at once.
type pace struct {
	poll     time.Time
	upcoming time.Time     // when a known row becomes due, or the zero time
	pause    time.Duration // after the next read that finds nothing; 0 once the queue is idle
}

// next returns the time of the next read. It is never zero, which policy.Earliest would take for no read.
func (p *pace) next() time.Time {
	if p.poll.IsZero() {
		return time.Now()
	}
	return policy.Earliest(p.poll, p.upcoming)
}

func (p *pace) due() bool { return !p.next().After(time.Now()) }

func (p *pace) idle() bool { return p.pause == 0 }

// hurry asks for a read at once.
func (p *pace) hurry() { p.poll = time.Now() }

// wake asks for a read at once, and for further ones soon.
func (p *pace) wake() {
	p.hurry()
	p.pause = wakePause
}

// expect asks for a read at the given time, unless that is zero.
func (p *pace) expect(at time.Time) {
	if !at.IsZero() {
		p.upcoming = policy.Earliest(at, p.upcoming)
	}
}

// expectIn asks for a read after d, but not at once.
func (p *pace) expectIn(d time.Duration) { p.expect(time.Now().Add(max(d, minPause))) }

// rest plans the read that follows one which began at the given time.
func (p *pace) rest(began time.Time, found bool) {
	if !p.upcoming.After(began) {
		p.upcoming = time.Time{}
	}
	if found {
		p.pause = workPause
	}
	if p.pause == 0 || p.pause >= policy.PollInterval {
		p.pause = 0
		p.poll = time.Now().Add(policy.PollInterval)
		return
	}
	p.poll = time.Now().Add(p.pause)
	p.pause *= 2
}

// A floor is the earliest Due that a read asks for. It spares the store the index entries of consumed
// rows, which stay while any snapshot is open. A row can still appear below it, as when its transaction
// commits late, so reads ignore the floor as often as that is cheap. The zero value is no floor.
type floor struct {
	earliest time.Time
	nextFull time.Time
	spacing  time.Duration // after the last read without a floor
	quickest time.Duration // of all reads, which is about the round trip
	latest   time.Duration
}

// from returns the floor for a read, or the zero time.
func (f *floor) from() time.Time {
	if time.Now().Before(f.nextFull) {
		return f.earliest
	}
	return time.Time{}
}

// lower makes the next reads include a row with the given Due.
func (f *floor) lower(due time.Time) { f.earliest = policy.Earliest(f.earliest, due) }

// observe records the duration of a read that has started at from.
func (f *floor) observe(from time.Time, took time.Duration) {
	f.latest = took
	if !from.IsZero() {
		if f.quickest == 0 || took < f.quickest {
			f.quickest = took
		}
		return
	}
	f.spacing = nextSpacing(f.spacing, took-f.quickest)
	f.delayFull(f.spacing)
}

// nextSpacing returns the pause after a read without a floor, given its cost and the previous such pause.
func nextSpacing(previous, cost time.Duration) time.Duration {
	// A read is also slow during a burst, or if it opens a connection. Only a lasting cost may hide rows for long.
	limit := min(max(2*previous, policy.PollInterval), maxFullInterval)
	return min(fullSpacing*cost, limit)
}

// delayFull keeps the floor in use for at least d.
func (f *floor) delayFull(d time.Duration) {
	if next := time.Now().Add(d); next.After(f.nextFull) {
		f.nextFull = next
	}
}

// slow reports whether these reads would delay the poll of other kinds.
func (f *floor) slow() bool { return f.latest >= pollPatience-policy.PollInterval }
