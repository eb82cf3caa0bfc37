package work

import "time"

// cleanupShare is the inverse of the part of a stop's time that is kept for the OnStop functions.
const cleanupShare = 5

// endTime is kept if there are no such functions, so that the server ends before it is killed.
const endTime = 100 * time.Millisecond

// BeforeCleanup returns the part of a stop's time that is not kept for the OnStop functions.
func BeforeCleanup(stop time.Duration) time.Duration { return stop - stop/cleanupShare }

// A Cutoff ends a stop's wait for Async functions before the stop's deadline. It holds two times, because a server
// can register its first OnStop function during the stop. The zero value is that of a stop without a deadline.
type Cutoff struct {
	withCleanup, withoutCleanup time.Time
}

// NewCutoff returns the cutoff of a stop that begins now.
func NewCutoff(now, deadline time.Time) Cutoff {
	kept := deadline.Sub(now) / cleanupShare
	return Cutoff{withCleanup: deadline.Add(-kept), withoutCleanup: deadline.Add(-min(kept, endTime))}
}

// At returns the end of the wait, or the zero time if it has none.
func (c Cutoff) At(hasOnStop bool) time.Time {
	if hasOnStop {
		return c.withCleanup
	}
	return c.withoutCleanup
}

// Fits reports whether a timer's message, whose handler takes d, may begin now. A d of 0 is unknown. One that overruns
// the stop would turn its result into an error, although no sender relies on it. Only the last fifth is at risk.
func (c Cutoff) Fits(now time.Time, d time.Duration) bool {
	if c.withCleanup.IsZero() || now.Before(c.withCleanup) {
		return true
	}
	return d > 0 && !now.Add(d).After(c.withoutCleanup)
}

// ForChild returns the cutoff that a supervisor passes on. It always keeps time, because the other children have yet
// to stop.
func (c Cutoff) ForChild() Cutoff { return Cutoff{c.withCleanup, c.withCleanup} }

// Min returns the cutoff of a server that two stops apply to.
func (c Cutoff) Min(d Cutoff) Cutoff {
	return Cutoff{earlier(c.withCleanup, d.withCleanup), earlier(c.withoutCleanup, d.withoutCleanup)}
}

// earlier returns the earlier of two times, of which a zero one never comes.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
