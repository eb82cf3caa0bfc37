package sqlitestore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"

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
		} else if err := tx.commit(); err != nil {
			for _, w := range batch {
				w.Version, w.Err = 0, err // the log may hold the transaction all the same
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
	switch version = w.Old + 1; {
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

// A transaction holds the database's write lock. It is not an sql.Tx, because database/sql has no
// portable way to ask for BEGIN IMMEDIATE. Its statements are never interrupted, which could
// leave in doubt whether it is still open.
type transaction struct {
	conn     *sql.Conn
	prepared map[string]*sql.Stmt
	open     bool
}

// begin waits for the write lock until ctx ends.
func (s *Store) begin(ctx context.Context) (*transaction, error) {
	var tx *transaction
	err := storage.Repeat(ctx, locked, func() (err error) {
		tx = &transaction{prepared: make(map[string]*sql.Stmt)}
		if tx.conn, err = s.db.Conn(ctx); err != nil {
			return err
		}
		var level int
		if err = tx.conn.QueryRowContext(context.Background(), `PRAGMA synchronous`).Scan(&level); err == nil && level < 2 {
			err = fmt.Errorf("the synchronous pragma is %d, want 2 (FULL) or 3, or a power failure could lose acknowledged updates", level)
		}
		if err == nil {
			_, err = tx.conn.ExecContext(context.Background(), `BEGIN IMMEDIATE`)
		}
		if tx.open = err == nil; !tx.open {
			tx.close()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return tx, nil
}

func (t *transaction) prepare(statement string) (stmt *sql.Stmt, err error) {
	if stmt = t.prepared[statement]; stmt == nil {
		if stmt, err = t.conn.PrepareContext(context.Background(), statement); err == nil {
			t.prepared[statement] = stmt
		}
	}
	return stmt, err
}

// exec runs a statement, and reports whether it changed a row.
func (t *transaction) exec(statement string, args ...any) (changed bool, err error) {
	stmt, err := t.prepare(statement)
	if err != nil {
		return false, err
	}
	result, err := stmt.Exec(args...)
	if err != nil {
		return false, err
	}
	n, err := result.RowsAffected()
	return n > 0, err
}

// test runs a query that returns one boolean.
func (t *transaction) test(query string, args ...any) (result bool, err error) {
	stmt, err := t.prepare(query)
	if err == nil {
		err = stmt.QueryRow(args...).Scan(&result)
	}
	return result, err
}

func (t *transaction) commit() error {
	_, err := t.conn.ExecContext(context.Background(), `COMMIT`)
	t.open = err != nil
	return err
}

// close rolls back unless the transaction has committed, and releases the connection.
func (t *transaction) close() {
	for _, stmt := range t.prepared {
		stmt.Close()
	}
	if t.open {
		if _, err := t.conn.ExecContext(context.Background(), `ROLLBACK`); err != nil {
			t.conn.Raw(func(any) error { return driver.ErrBadConn }) // discards the connection, and its lock
		}
	}
	t.conn.Close()
}
