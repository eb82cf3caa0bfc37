package sqlitestore

import (
	"context"
	"errors"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// open takes the write lock for the next batch.
func (s *Store) open(ctx context.Context, _ bool) (sqlbase.SendFunc, error) {
	tx, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	return func(batch []*sqlbase.Write) {
		defer tx.close()
		s.send(tx, batch)
	}, nil
}

// send writes a batch in tx, commits it, and records the outcome in each write.
func (s *Store) send(tx *transaction, batch []*sqlbase.Write) {
	now := now()
	for _, w := range batch {
		err := s.apply(tx, w, now)
		if err == nil {
			continue
		}

		tx.fail(err) // notes whether the connection must be replaced

		// The caller will roll back the whole transaction. Isolate fails a batch of one write with the error. It queues
		// the writes of a larger batch again, and gives each write that the function selects a batch of its own. A
		// rejected document is the fault of w, whereas any write may have caused another error.
		if errors.Is(err, entity.ErrDocument) {
			sqlbase.Isolate(batch, err, func(other *sqlbase.Write) bool { return other == w })
		} else {
			sqlbase.Isolate(batch, sqlbase.NoEffect(err), func(*sqlbase.Write) bool { return true })
		}
		return
	}

	setsDocument := func(w *sqlbase.Write) bool { return w.SetDocument }
	switch err := tx.commit(); {
	case err == nil:
	case deferredViolation(err) && slices.ContainsFunc(batch, setsDocument):
		// The application's trigger on the documents has written a row that violates a deferred constraint. The error
		// does not tell for which document. So repeat each write that has a document in a batch of its own.
		sqlbase.Isolate(batch, sqlbase.Rejected(err), setsDocument)
	default:
		// The outcome is unknown: the write-ahead log may hold the transaction although the commit failed.
		for _, w := range batch {
			w.Version, w.Err = 0, err
		}
	}
}

// apply writes w and sets its version, unless it has a conflict.
func (s *Store) apply(tx *transaction, w *sqlbase.Write, now int64) (err error) {
	w.Version, err = s.writeRow(tx, w, now)
	if err != nil || w.Version == 0 {
		return err
	}
	if err := s.writeRequests(tx, w.ID[:], w.Requests); err != nil {
		return err
	}
	if err := s.writeQueue(tx, w, now); err != nil || !w.SetDocument {
		return err
	}
	return s.writeDocument(tx, w.Kind, w.Key, w.Document)
}

// writeRow checks the conditions of w, writes the key's row in the table of states, and returns the row's new version.
// After a conflict it returns 0, and has changed nothing. The argument now is the time in Unix microseconds.
func (s *Store) writeRow(tx *transaction, w *sqlbase.Write, now int64) (version uint64, err error) {
	kind, key := []byte(w.Kind), []byte(w.Key)

	// A message that is no longer in the queue is a conflict.
	for _, id := range w.Consume {
		if found, err := tx.test(s.sql.holds, kind, key, id); err != nil || !found {
			return 0, err
		}
	}

	// A deleted key keeps its row, with the time of the deletion for Purge. A write by Swap, which serves the kinds
	// without handlers, records no such time, and leaves the metadata as it is.
	var deleted any
	if len(w.State) == 0 && !w.Swap {
		deleted = now
	}

	// Each statement reports false if the key's row is not as w expects, which is a conflict.
	var matched bool
	version = w.Old + 1
	switch {
	case w.OmitRecord: // w changes only the queue, so the key must have no row, and gets none
		matched, err = tx.test(s.sql.absent, kind, key)
	case w.Old == 0:
		// A purge removes the row of a deleted key. If Commit started a new row at 1, a writer with a version from
		// before the purge could match the new row. So Commit starts it at the current time.
		if !w.Swap {
			version = uint64(max(1, now))
		}
		matched, err = tx.exec(s.sql.insert, kind, key, int64(version), w.State, w.Meta, deleted)
	case w.Swap:
		matched, err = tx.exec(s.sql.swap, kind, key, int64(w.Old), w.State)
	default:
		matched, err = tx.exec(s.sql.commit, kind, key, int64(w.Old), w.State, w.Meta, deleted)
	}
	if !matched {
		return 0, err
	}
	return version, err
}

func (s *Store) writeQueue(tx *transaction, w *sqlbase.Write, now int64) (err error) {
	for _, id := range w.Consume {
		if _, err := tx.exec(s.sql.drop, id); err != nil {
			return err
		}
	}
	for _, m := range w.Send {
		created, due := sqlbase.SentTimes(&m, now)
		if _, err := tx.exec(s.sql.send, []byte(m.Kind), []byte(m.Key), m.ID, []byte(m.Method), m.Body, created, due); err != nil {
			return err
		}
	}
	switch {
	case !w.SetAlarm:
	case w.Alarm.IsZero():
		_, err = tx.exec(s.sql.drop, sqlbase.AlarmID(w.Kind, w.Key))
	default:
		_, err = tx.exec(s.sql.setAlarm, []byte(w.Kind), []byte(w.Key), sqlbase.AlarmID(w.Kind, w.Key), sqlbase.AlarmTime(w.Alarm).UnixMicro())
	}
	return err
}
