package store

import (
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// Writes count as refused once all have failed for refusalTime, without a pause of refusalGap.
const (
	refusalTime = 10 * time.Second
	refusalGap  = 15 * time.Second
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
	streak      atomic.Pointer[streak] // nil if the last write has succeeded

	doubted  atomic.Bool // an operation has failed or become overdue since the last success
	down     atomic.Bool // the last probe has failed, and no write has succeeded since
	awaiting atomic.Bool // an operation has begun since the last reply
	overdue  *time.Timer // runs while awaiting is set
}

// A streak is a run of failed writes. It is immutable.
type streak struct {
	first, last time.Time
	key         string // of the last
	err         error  // of the last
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

// Refusal returns the error of the last write if all writes keep failing, and otherwise nil. That
// can happen although the probes succeed, as on a disk that has room only for their small records.
// The error omits the key of the write, because observers and the live page see it.
func (o *Outcomes) Refusal() error {
	s := o.streak.Load()
	if s == nil || s.last.Sub(s.first) < refusalTime || time.Since(s.last) > refusalGap {
		return nil
	}
	return errors.New(withoutKey(protocol.OutcomeOf(s.err).Text, s.key))
}

// withoutKey replaces a key in the text of an error, whether it is quoted or not. It spares longer
// words that contain the key, or a key such as "e" would make the text unreadable.
func withoutKey(text, key string) string {
	const placeholder = "KEY"
	text = strings.ReplaceAll(text, strconv.Quote(key), placeholder)
	var b strings.Builder
	for key != "" {
		before, after, found := strings.Cut(text, key)
		if !found {
			break
		}
		b.WriteString(before)
		previous, _ := utf8.DecodeLastRuneInString(b.String())
		next, _ := utf8.DecodeRuneInString(after)
		if isAlphanumeric(previous) || isAlphanumeric(next) {
			b.WriteString(key)
		} else {
			b.WriteString(placeholder)
		}
		text = after
	}
	return b.String() + text
}

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// CountProbeFailure counts the failure of a probe, which is no reason for another. It explains the
// writes that have failed so far, so they no longer count toward [Outcomes.Refusal].
func (o *Outcomes) CountProbeFailure(err error) {
	o.count(err)
	o.streak.Store(nil)
}

// sent records the start of an operation.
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

func (o *Outcomes) writeSucceeded() {
	o.replied()
	o.doubted.Store(false)
	o.down.Store(false)
	o.wrote.Store(true)
	o.streak.Store(nil)
}

func (o *Outcomes) writeFailed(key string, err error) {
	now := time.Now()
	next := &streak{first: now, last: now, key: key, err: err}
	old := o.streak.Load()
	if old != nil && now.Sub(old.last) <= refusalGap {
		next.first = old.first
	}
	o.streak.CompareAndSwap(old, next) // otherwise a concurrent write has decided
	o.fail(err)
}

func (o *Outcomes) fail(err error) {
	o.replied()
	o.count(err)
	o.suspect()
}

func (o *Outcomes) count(err error) {
	o.lastFailure.Store(&err) // before the count, which Failures reads first
	o.failures.Add(1)
}

func (o *Outcomes) suspect() {
	o.doubted.Store(true)
	select {
	case o.suspicions <- struct{}{}:
	default:
	}
}
