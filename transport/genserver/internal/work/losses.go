package work

import (
	"slices"
	"time"
)

// Calls holds the totals of a server's calls.
type Calls struct {
	// Taken counts the calls that have reached the head of the mailbox, or were rejected by a full one.
	Taken uint64

	// Refused counts those that were shed or rejected.
	Refused uint64

	// Late counts the calls whose time has run out, in the mailbox or afterward.
	Late uint64

	// Canceled counts the other calls that took over half of their time to reach the head of the mailbox, and that
	// their callers canceled.
	Canceled uint64
}

// Lost returns a number that grows whenever a call is lost.
func (c Calls) Lost() uint64 { return c.Refused + c.Late + c.Canceled }

func (c Calls) minus(d Calls) Calls {
	return Calls{c.Taken - d.Taken, c.Refused - d.Refused, c.Late - d.Late, c.Canceled - d.Canceled}
}

// A Crowd is the level of contention for a server in one sample. A sample is crowded unless its level is Alone.
type Crowd uint8

const (
	Alone      Crowd = iota // at most one handler or Async function runs, and nothing waits
	Concurrent              // several Async functions run
	Queued                  // requests wait for the server
)

// The share of lost calls that makes a server overloaded, as its inverse. A queue shows that the losses are not those
// of a few slow handlers.
const (
	lossShare       = 10
	queuedLossShare = 50

	// standingTime is the time for which a mailbox must have held messages to count as such a queue.
	standingTime = 20 * time.Second
)

// fails reports whether the calls of one period show an overload.
func (c Calls) fails(standing bool) bool {
	if standing || c.Refused > 0 {
		return c.Lost()*queuedLossShare >= c.Taken
	}
	return c.Late > 0 && c.Late*lossShare >= c.Taken
}

// A period of at least sparsePeriod fails only if half of its samples were crowded. If calls time out one at a time,
// their backend is slow, or they are polls.
const sparsePeriod = 1500 * time.Millisecond

// An overload must show in failingMin of the last periodCount periods. One short stall does not.
const (
	periodCount = 6
	failingMin  = 4
)

// An overload is reported for holdFactor of its usual periods after its last loss, within these limits.
const (
	holdFactor = 4
	holdMin    = 15 * time.Second
	holdMax    = 5 * time.Minute
)

// A lasting overload is reported for 1/lastingShare of its length, up to lastingHoldMax, because the losses of a slight
// one come in clusters.
const (
	lastingShare   = 4
	lastingHoldMax = time.Minute
)

// Losses decides from regular samples whether a server is overloaded. It divides the samples into periods, each of
// which ends with a sample that shows a new loss. A period fails if it has lost too large a share of its calls. The
// verdict thus depends on that share, and not on the rate of calls.
type Losses struct {
	periods []period // oldest first

	began            time.Time // the current period
	base, last       Calls     // at its start, and in the latest sample
	samples, crowded int       // its samples, and the crowded ones among them

	queuedSince  time.Time // zero if the mailbox was empty in the latest sample
	since, until time.Time // the start and the end of the report
}

type period struct {
	length time.Duration
	fails  bool
}

// Observe records a sample. If calls were lost in the current period, it ends that period, and updates the verdict.
func (l *Losses) Observe(now time.Time, totals Calls, crowd Crowd) {
	l.addSample(now, totals, crowd)
	inPeriod := totals.minus(l.base)
	standing := crowd == Queued && now.Sub(l.queuedSince) >= standingTime // the queue has not emptied for long

	// Count canceled calls as lost only if there are many, and the queue is standing. Callers that hedge their requests
	// also cancel calls when the server is healthy.
	manyCanceled := inPeriod.Canceled*lossShare >= inPeriod.Taken
	if !standing || !manyCanceled {
		inPeriod.Canceled = 0
	}
	if inPeriod.Lost() == 0 {
		return
	}

	fails := inPeriod.fails(standing) && !l.isSparse(now)
	l.endPeriod(now, fails)

	// Report an overload if enough periods have failed. The report must outlast the usual time between two losses.
	lengths := l.failedLengths()
	manyRefused := inPeriod.Refused > 0 && inPeriod.Refused*lossShare >= inPeriod.Taken
	switch {
	case fails && len(lengths) >= failingMin:
		usual := lengths[len(lengths)/2] // the median
		l.report(now, min(max(holdFactor*usual, holdMin), holdMax))
	case manyRefused: // one such period is proof enough
		l.report(now, holdMin)
	}
}

// addSample adds a sample to the current period, which it begins if there is none.
func (l *Losses) addSample(now time.Time, totals Calls, crowd Crowd) {
	if l.began.IsZero() {
		l.began, l.base = now, totals
	}
	l.last = totals
	l.samples++
	if crowd != Alone {
		l.crowded++
	}

	// Track for how long the mailbox has had a queue without a break.
	switch {
	case crowd != Queued:
		l.queuedSince = time.Time{}
	case l.queuedSince.IsZero():
		l.queuedSince = now
	}
}

// isSparse reports whether the current period is long, and the server has mostly had one call at a time in it. The
// losses of such a period were not caused by load.
func (l *Losses) isSparse(now time.Time) bool {
	return now.Sub(l.began) >= sparsePeriod && 2*l.crowded < l.samples
}

// endPeriod ends the current period at the latest sample, and begins the next. It keeps the last periodCount periods.
func (l *Losses) endPeriod(now time.Time, fails bool) {
	excess := max(len(l.periods)+1-periodCount, 0)
	l.periods = append(l.periods[excess:], period{length: now.Sub(l.began), fails: fails})
	l.began, l.base = now, l.last
	l.samples, l.crowded = 0, 0
}

// failedLengths returns the lengths of the periods that have failed, shortest first.
func (l *Losses) failedLengths() (lengths []time.Duration) {
	for _, p := range l.periods {
		if p.fails {
			lengths = append(lengths, p.length)
		}
	}
	slices.Sort(lengths)
	return lengths
}

func (l *Losses) report(now time.Time, hold time.Duration) {
	if !l.IsOverloaded(now) {
		l.since = now
	}
	hold = max(hold, min(now.Sub(l.since)/lastingShare, lastingHoldMax))
	if until := now.Add(hold); until.After(l.until) {
		l.until = until
	}
}

// Forget discards the evidence so far, but does not end a report.
func (l *Losses) Forget() { *l = Losses{since: l.since, until: l.until} }

// IsOverloaded reports the verdict.
func (l *Losses) IsOverloaded(now time.Time) bool { return now.Before(l.until) }

// IsCalm reports whether the samples may end: enough calls have passed without a loss, or enough time.
func (l *Losses) IsCalm(now time.Time) bool {
	calm, calls := now.Sub(l.began), l.last.Taken-l.base.Taken
	switch {
	case l.IsOverloaded(now):
		return false
	case !l.queuedSince.IsZero() && l.last.Canceled > l.base.Canceled: // those count once the queue has stood
		return false
	case calm >= holdMin && calls > periodCount*queuedLossShare:
		return true
	}
	return calm >= holdMax
}
