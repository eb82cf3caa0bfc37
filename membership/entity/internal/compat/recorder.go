package compat

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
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

// A recorder implements queue.ErrorLog. It saves the last errors of parked rows, and deletes them after the rows are
// retried or dropped. It has its own goroutine, so that it cannot delay the renewal of a lease.
type recorder struct {
	kind    string // of the host
	log     ErrorLog
	leases  store.Leases
	timeout time.Duration
	work    chan struct{} // holds one

	outdated atomic.Bool // the log may have errors of rows that are no longer parked

	mu       sync.Mutex
	unsaved  map[string]store.LastError // by store.FailureKey
	measured int                        // the kind's parked rows at the last measurement, or -1 after a save

	undeliverable map[string]store.LastError // by ID, until they are saved
}

func (r *recorder) HasUnsavedErrors() bool { return len(r.notes()) > 0 }

func (r *recorder) PruneErrors(ctx context.Context) error {
	if r.leases == nil {
		return nil
	}
	if err := r.SaveErrors(ctx); err != nil {
		return err
	}
	return r.prune(ctx)
}

func (r *recorder) SavedErrors(ctx context.Context, rows []store.Row) (all map[string]store.LastError, failure error) {
	parked := make(map[string][]string)
	for _, row := range rows {
		if row.Status == store.StatusParked && row.Error == "" {
			parked[row.Kind] = append(parked[row.Kind], store.FailureKey(row.ID, row.Key, row.Method))
		}
	}
	all = make(map[string]store.LastError)
	for kind, ids := range parked {
		saved, err := r.log.Read(ctx, kind, ids)
		failure = errors.Join(failure, err)
		maps.Copy(all, saved)
	}
	return all, failure
}

// note records the error of a row that has been parked.
func (r *recorder) note(m store.Message, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.unsaved) < maxNotes {
		r.unsaved[store.FailureKey(m.ID, m.Key, m.Method)] = store.LastError{At: time.Now(), Text: wire.Shorten(text, store.MaxBriefErrorLen)}
		r.wake()
	}
}

func (r *recorder) NoteParked(parked int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if parked != r.measured {
		r.measured = parked
		r.outdated.Store(true)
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

func (r *recorder) MaintainErrors(ctx context.Context, report func(error)) {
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
		err := errors.Join(r.SaveErrors(ctx), r.saveUndeliverable(ctx), r.pruneIfOutdated(ctx))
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

// SaveErrors implements queue.ErrorLog. A row can be retried and parked again during the write. Its newer
// error must still be saved, so only the unchanged entries are removed from r.unsaved afterward.
func (r *recorder) SaveErrors(ctx context.Context) error {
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

// pruneIfOutdated prunes the log if the parked rows may have changed. It clears the flag first. In the
// other order, it would lose a change that NoteParked reports during the pruning.
func (r *recorder) pruneIfOutdated(ctx context.Context) error {
	if !r.outdated.Swap(false) {
		return nil
	}
	err := r.prune(ctx)
	if err != nil {
		r.outdated.Store(true)
	}
	return err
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
