package sqlitestore

import (
	"context"

	"github.com/clusterluck/clusterluck/membership/entity/internal/storage"
)

// open takes the write lock for the next batch.
func (s *Store) open(ctx context.Context, _ bool) (storage.SendFunc, error) {
	tx, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	return func(batch []*storage.Write) {
		defer tx.close()
		if err := s.applyAll(tx, batch); err != nil {
			for _, w := range batch {
				if len(batch) > 1 {
					w.Repeat(err, true) // one write must not fail the others
				} else {
					w.Version, w.Err = 0, storage.NoEffect(err)
				}
			}
			tx.fail(err)
		} else if err := tx.commit(); err != nil {
			for _, w := range batch {
				// The outcome is unknown: the write-ahead log may hold the transaction although the
				// commit failed.
				w.Version, w.Err = 0, err
			}
		}
	}, nil
}

func (s *Store) applyAll(tx *transaction, batch []*storage.Write) error {
	now := now()
	for _, w := range batch {
		version, err := s.writeRow(tx, w, now)
		if err == nil && version > 0 {
			err = s.writeQueue(tx, w, now)
		}
		if err != nil {
			return err
		}
		w.Version = version
	}
	return nil
}

// writeRow returns the row's new version. After a conflict it returns 0, and has changed nothing.
func (s *Store) writeRow(tx *transaction, w *storage.Write, now int64) (version uint64, err error) {
	kind, key := []byte(w.Kind), []byte(w.Key)
	for _, id := range w.Consume {
		if found, err := tx.test(s.sql.holds, kind, key, id); err != nil || !found {
			return 0, err
		}
	}
	var deleted any
	if len(w.State) == 0 && !w.Swap {
		deleted = now
	}
	var written bool
	version = w.Old + 1
	switch {
	case w.Old == 0:
		if !w.Swap {
			version = uint64(max(1, now)) // keeps versions growing across a purge
		}
		written, err = tx.exec(s.sql.insert, kind, key, int64(version), w.State, w.Meta, deleted)
	case w.Swap:
		written, err = tx.exec(s.sql.swap, kind, key, int64(w.Old), w.State)
	default:
		written, err = tx.exec(s.sql.commit, kind, key, int64(w.Old), w.State, w.Meta, deleted)
	}
	if !written {
		return 0, err
	}
	return version, err
}

func (s *Store) writeQueue(tx *transaction, w *storage.Write, now int64) (err error) {
	for _, id := range w.Consume {
		if _, err := tx.exec(s.sql.drop, id); err != nil {
			return err
		}
	}
	for _, m := range w.Send {
		due := now + storage.SendDelay.Microseconds()
		if _, err := tx.exec(s.sql.send, []byte(m.Kind), []byte(m.Key), m.ID, []byte(m.Method), m.Body, now, due); err != nil {
			return err
		}
	}
	switch {
	case !w.SetAlarm:
	case w.Alarm.IsZero():
		_, err = tx.exec(s.sql.drop, storage.AlarmID(w.Kind, w.Key))
	default:
		_, err = tx.exec(s.sql.setAlarm, []byte(w.Kind), []byte(w.Key), storage.AlarmID(w.Kind, w.Key), storage.AlarmTime(w.Alarm).UnixMicro())
	}
	return err
}
