package queue

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	// maxNotes limits the errors that wait to be saved.
	maxNotes = 4096

	// These limit the time between two rounds of a recorder that has work.
	minRecordPause = 500 * time.Millisecond
	maxRecordPause = 16 * time.Second
)

// A recorder saves the last errors of parked rows for the adapter, and deletes them after the rows are
// retried or dropped. It has its own goroutine, so that it cannot delay the renewal of a lease.
type recorder struct {
	kind    string // of the host
	log     store.ErrorLog
	leases  store.Leases
	timeout time.Duration
	work    chan struct{} // holds one

	mu       sync.Mutex
	unsaved  map[string]store.LastError // by store.FailureKey
	measured int                        // the kind's parked rows at the last measurement, or -1 after a save
	outdated bool                       // the log may have errors of rows that are no longer parked
}

// SaveErrors writes the errors of parked rows that the adapter has yet to save.
func (q *Queue) SaveErrors(ctx context.Context) error { return q.recorder.save(ctx) }

// HasUnsavedErrors reports whether [Queue.SaveErrors] has anything to write.
func (q *Queue) HasUnsavedErrors() bool { return len(q.recorder.notes()) > 0 }

// PruneErrors deletes the saved errors of the rows that are no longer parked.
func (q *Queue) PruneErrors(ctx context.Context) error {
	if q.leases == nil {
		return nil
	}
	if err := q.recorder.save(ctx); err != nil {
		return err
	}
	return q.recorder.prune(ctx)
}

// SavedErrors returns the errors that the adapter or an earlier release has saved for the parked ones among
// some rows, by store.FailureKey. After an error, it still returns those that it has read.
func (q *Queue) SavedErrors(ctx context.Context, rows []store.Row) (all map[string]store.LastError, failure error) {
	parked := make(map[string][]string)
	for _, r := range rows {
		if r.Status == store.StatusParked && r.Error == "" {
			parked[r.Kind] = append(parked[r.Kind], store.FailureKey(r.ID, r.Key, r.Method))
		}
	}
	all = make(map[string]store.LastError)
	for kind, ids := range parked {
		saved, err := q.config.Errors.Read(ctx, kind, ids)
		failure = errors.Join(failure, err)
		maps.Copy(all, saved)
	}
	return all, failure
}

func newRecorder(kind string, log store.ErrorLog, leases store.Leases, timeout time.Duration) *recorder {
	return &recorder{
		kind: kind, log: log, leases: leases, timeout: timeout,
		work: make(chan struct{}, 1), unsaved: make(map[string]store.LastError),
	}
}

// note records the error of a row that has been parked.
func (r *recorder) note(m store.Message, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.unsaved) < maxNotes {
		r.unsaved[store.FailureKey(m.ID, m.Key, m.Method)] = store.LastError{At: time.Now(), Text: wire.Cut(text, store.MaxBriefErrorLen)}
		r.wake()
	}
}

// noteCount takes a measurement of the kind's parked rows. A kind that never has any costs no statement.
func (r *recorder) noteCount(parked int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if parked != r.measured {
		r.measured = parked
		r.outdated = true
		r.wake()
	}
}

func (r *recorder) notes() map[string]store.LastError {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.unsaved)
}

func (r *recorder) wake() {
	select {
	case r.work <- struct{}{}:
	default:
	}
}

// run works until ctx ends. It passes the result of each round to report.
func (r *recorder) run(ctx context.Context, report func(error)) {
	var again <-chan time.Time
	pause := minRecordPause
	for {
		select {
		case <-r.work:
			pause = minRecordPause
		case <-again:
			pause = min(2*pause, maxRecordPause)
		case <-ctx.Done():
			return
		}
		err := errors.Join(r.save(ctx), r.pruneIfOutdated(ctx))
		report(err)
		again = nil
		if err != nil {
			again = time.After(policy.Jitter(pause))
		}
		select {
		case <-time.After(minRecordPause): // a burst of failures shares its statements
		case <-ctx.Done():
		}
	}
}

// save writes the errors of the parked rows.
func (r *recorder) save(ctx context.Context) error {
	notes := r.notes()
	if len(notes) == 0 {
		return nil
	}
	if err := r.log.Add(ctx, r.kind, notes); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.unsaved, func(id string, e store.LastError) bool { return notes[id] == e })
	r.measured = -1 // the rows may be gone before a measurement counts them
	return nil
}

func (r *recorder) pruneIfOutdated(ctx context.Context) error {
	if !r.swapOutdated(false) {
		return nil
	}
	err := r.prune(ctx)
	if err != nil {
		r.swapOutdated(true)
	}
	return err
}

func (r *recorder) swapOutdated(outdated bool) (old bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old = r.outdated
	r.outdated = outdated
	return old
}

func (r *recorder) prune(ctx context.Context) error {
	return r.log.Prune(ctx, r.kind, func() (map[string]bool, error) {
		ctx, cancel := context.WithTimeout(ctx, r.timeout)
		defer cancel()
		rows, err := listParked(ctx, r.leases, r.kind)
		ids := make(map[string]bool, len(rows))
		for _, row := range rows {
			ids[store.FailureKey(row.ID, row.Key, row.Method)] = true
		}
		return ids, err
	})
}
