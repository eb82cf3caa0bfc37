package store

import (
	"sync/atomic"
	"time"
)

// overdueAfter is the time without a reply to any operation after which the store is probed. Waiting for
// an operation to time out would delay the detection of a silent store by that long.
const overdueAfter = time.Second

// Outcomes records the results of a host's operations on its store, from which package health
// decides when to probe it. It is safe for concurrent use.
type Outcomes struct {
	read, wrote atomic.Bool
	suspicions  chan struct{} // holds one
	failures    atomic.Uint64
	lastFailure atomic.Pointer[error]
	streaks     streaks

	doubted  atomic.Bool // an operation has failed or become overdue since the last success
	down     atomic.Bool // the last probe has failed, and no write has succeeded since
	awaiting atomic.Bool // an operation has begun since the last reply
	overdue  *time.Timer // runs while awaiting is set
}

func newOutcomes() *Outcomes {
	o := &Outcomes{suspicions: make(chan struct{}, 1)}
	o.overdue = time.AfterFunc(overdueAfter, func() {
		if o.awaiting.Swap(false) {
			o.suspect()
		}
	})
	o.overdue.Stop()
	return o
}

// Suspicions receives a value after an operation has failed, timed out, or is overdue.
func (o *Outcomes) Suspicions() <-chan struct{} { return o.suspicions }

// Doubted reports whether an operation has failed or become overdue since the last one that succeeded.
func (o *Outcomes) Doubted() bool { return o.doubted.Load() }

// Down reports whether the last probe has failed, and no write has succeeded since.
func (o *Outcomes) Down() bool { return o.down.Load() }

// SetDown records the result of a probe.
func (o *Outcomes) SetDown(down bool) { o.down.Store(down) }

// TakeSuccesses reports whether a read and a write have succeeded since its last call.
func (o *Outcomes) TakeSuccesses() (read, wrote bool) { return o.read.Swap(false), o.wrote.Swap(false) }

// Failures returns the number of operations that have failed, and the error of the last one.
func (o *Outcomes) Failures() (count uint64, last error) {
	count = o.failures.Load()
	if count > 0 {
		last = *o.lastFailure.Load()
	}
	return count, last
}

// Refusal returns the last error of an [activity] that keeps failing, or nil. That can happen although
// the probes succeed, as on a disk that has room only for their small records, or if another table is
// missing or locked. The error omits the key of a write, because observers and the live page see it.
func (o *Outcomes) Refusal() error { return o.streaks.refusal() }

// CountProbeFailure counts the failure of a probe, which is no reason for another. It explains the
// operations that have failed so far, so they no longer count toward [Outcomes.Refusal].
func (o *Outcomes) CountProbeFailure(err error) {
	o.count(err)
	o.streaks.end(allActivities)
}

// sent records the start of an operation. Only the first one since the last reply starts the timer. If each
// restarted it, a busy host would never find a silent store overdue.
func (o *Outcomes) sent() {
	if o.awaiting.CompareAndSwap(false, true) {
		o.overdue.Reset(overdueAfter)
	}
}

func (o *Outcomes) replied() { o.awaiting.Store(false) }

func (o *Outcomes) readSucceeded() {
	o.replied()
	o.doubted.Store(false)
	o.read.Store(true)
}

func (o *Outcomes) writeSucceeded(w *Commit) {
	o.replied()
	o.doubted.Store(false)
	o.down.Store(false)
	o.wrote.Store(true)
	o.streaks.end(activitiesOf(w))
}

func (o *Outcomes) writeFailed(w *Commit, err error) {
	o.streaks.extend(activitiesOf(w), w.Key, err)
	o.fail(err)
}

func (o *Outcomes) fail(err error) {
	o.replied()
	o.count(err)
	o.suspect()
}

// count records a failure. It stores the error first: Failures takes no lock, and would otherwise
// dereference nil after seeing the first count.
func (o *Outcomes) count(err error) {
	o.lastFailure.Store(&err)
	o.failures.Add(1)
}

func (o *Outcomes) suspect() {
	o.doubted.Store(true)
	select {
	case o.suspicions <- struct{}{}:
	default:
	}
}
