package delivery

import (
	"cmp"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	// maxFailures limits the errors that a reporter remembers.
	maxFailures = 1024

	// backlogInterval is the time between two measurements of the backlog.
	backlogInterval = 10 * time.Second
)

// A Reporter tells the operator about the deliveries of one outbox: it logs and remembers their errors, and
// keeps the last measurement of the backlog. It is safe for concurrent use.
type Reporter struct {
	config   Config
	warnings flow.Throttle

	mu            sync.Mutex
	backlog       store.Backlog
	failures      map[string]store.LastError // by store.FailureKey
	undeliverable undeliverable
}

// NewReporter returns a reporter without errors or a backlog.
func NewReporter(c Config) *Reporter {
	return &Reporter{config: c, failures: make(map[string]store.LastError), undeliverable: make(undeliverable)}
}

// MeasureBacklog calls measure regularly until the host closes. It needs its own goroutine, because counting
// a large queue is slow, and must not delay the deliveries.
func (r *Reporter) MeasureBacklog(measure func() (store.Backlog, error)) {
	for {
		began := time.Now()
		if b, err := measure(); err == nil { // store.QueueClient records a failure
			r.mu.Lock()
			r.backlog = b
			r.undeliverable.prune(began, b)
			r.mu.Unlock()
		}
		select {
		case <-time.After(backlogInterval):
		case <-r.config.Life.Done():
			return
		}
	}
}

// Backlog returns the last measurement, with the current number of undeliverable messages.
func (r *Reporter) Backlog() store.Backlog {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.backlog
	b.Undeliverable = len(r.undeliverable)
	return b
}

// Failures returns the last errors of deliveries, by store.FailureKey.
func (r *Reporter) Failures() map[string]store.LastError {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.failures)
}

// AdoptFailures adds the Failures of another host, as far as there is capacity.
func (r *Reporter) AdoptFailures(failures map[string]store.LastError) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, e := range failures {
		own, replaces := r.failures[key]
		fits := replaces || len(r.failures) < maxFailures
		if fits && e.At.After(own.At) {
			r.failures[key] = e
		}
	}
}

// ForgetFailures forgets the errors of the deliveries to a key.
func (r *Reporter) ForgetFailures(key string) {
	receiver := store.FailureKey("", key, "")
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.failures, func(_ string, e store.LastError) bool { return e.Receiver == receiver })
}

// LastError returns the last error of a row, if the reporter remembers one.
func (r *Reporter) LastError(m *store.Message) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failures[store.FailureKey(m.ID, m.Key, m.Method)].Text
}

// Note records the outcome of a delivery. A stored row that the host cannot handle is expected again
// within the given time, which is 0 for a message in memory.
func (r *Reporter) Note(m *store.Message, err error, returns time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.undeliverable.note(m, err, returns)
	if err == nil && len(r.failures) == 0 || policy.Routine(err) {
		return
	}
	key := store.FailureKey(m.ID, m.Key, m.Method)
	delete(r.failures, key)
	if err == nil {
		return
	}
	for arbitrary := range r.failures {
		if len(r.failures) < maxFailures {
			break
		}
		delete(r.failures, arbitrary)
	}
	r.failures[key] = store.LastError{At: time.Now(), Text: ErrorText(err, store.MaxBriefErrorLen), Receiver: store.FailureKey("", m.Key, "")}
}

// NoteGone records that a message in memory has left the outbox.
func (r *Reporter) NoteGone(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.undeliverable, id)
}

// ErrorText returns at most limit bytes of the error of a delivery, as text that every database accepts.
func ErrorText(err error, limit int) string {
	if cause := errors.Unwrap(err); cause != nil {
		err = cause // without the receiver's name
	}
	text := strings.ReplaceAll(protocol.OutcomeOf(err).Text, "\x00", "\uFFFD")
	return wire.Shorten(text, limit)
}

// ReportFailure passes a failure to Config.Failed, and reports whether it is notable. One that is normal while
// keys move or the host closes is not. The error may be nil.
func (r *Reporter) ReportFailure(m *store.Message, err error) bool {
	if err == nil || r.config.Life.Err() != nil || errors.Is(err, transport.ErrClosed) {
		return false
	}
	if errors.Is(err, protocol.ErrNoTurn) || policy.Routine(err) {
		return false
	}
	if r.config.Failed != nil {
		r.config.Failed(*m, err)
	}
	return true
}

// LogFailure is like [Reporter.ReportFailure] for a delivery that will be repeated. It also logs at most one
// notable failure per second.
func (r *Reporter) LogFailure(m *store.Message, err error) {
	if !r.ReportFailure(m, err) {
		return
	}
	switch {
	case policy.Classify(err) == policy.Postponed:
	case !r.warnings.Allow(time.Second):
	case m.IsAlarm():
		r.config.Log.Warn("entity alarm failed, and will be repeated", "key", m.Key, "err", err)
	default:
		r.config.Log.Warn("entity message failed, and will be repeated", "to", m.Kind, "key", m.Key, "method", m.Method, "id", m.ID, "err", err)
	}
}

// LogParked logs that a row has been parked. Without a cause, it gives the row's last error. The log may be
// the only record of that, so no such line is omitted.
func (r *Reporter) LogParked(m *store.Message, cause string) {
	cause = cmp.Or(cause, r.LastError(m))
	if m.IsAlarm() {
		r.config.Log.Error("entity alarm is parked", "key", m.Key, "attempts", m.Attempts, "err", cause)
		return
	}
	r.config.Log.Error("entity message is parked", "to", m.Kind, "key", m.Key, "method", m.Method, "id", m.ID, "attempts", m.Attempts, "err", cause)
}

// LogQueueFailure logs the error of a statement on the queue, which may be nil. It is only a
// detail, because the host's monitor counts and reports these failures.
func (r *Reporter) LogQueueFailure(err error) {
	if err != nil && r.config.Life.Err() == nil && r.warnings.Allow(backlogInterval) {
		r.config.Log.Debug("failed to claim messages and alarms", "err", err)
	}
}
