package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// leaseStatements holds the SQL of the methods of [entity.LeaseStore].
type leaseStatements struct{ upcoming, reschedule, kinds string }

func newLeaseStatements(fill func(string) string) leaseStatements {
	return leaseStatements{
		// The argument ?1 holds the kinds, and ?6 the position of each, because JSON cannot hold bytes.
		upcoming: fill(`SELECT q.id, q.kind, q.key, q.method = x'', length(q.body), q.due, q.attempts
			FROM json_each(?6) AS wanted CROSS JOIN {queue} AS q WHERE q.rowid IN (
				SELECT rowid FROM {queue} INDEXED BY {due}
				WHERE kind = substr(?1, json_extract(wanted.value, '$[0]'), json_extract(wanted.value, '$[1]'))
				AND due BETWEEN ?2 AND ?3 AND (method = x'' OR hex(key) NOT IN (SELECT value FROM json_each(?4)))
				ORDER BY due LIMIT ?5)`),
		reschedule: fill(`UPDATE {queue} SET due = ?4, attempts = ?5 WHERE id = ?1 AND due = ifnull(?2, due) AND attempts = ?3
			RETURNING kind, key, method, CASE WHEN ?6 THEN body END, created`),
		// Each step seeks the next kind in the index, whereas DISTINCT may read all of it.
		kinds: fill(`WITH RECURSIVE found (kind) AS (
				SELECT min(kind) FROM {queue} UNION ALL
				SELECT (SELECT min(kind) FROM {queue} WHERE kind > found.kind) FROM found WHERE kind IS NOT NULL
			) SELECT kind FROM found WHERE kind IS NOT NULL`),
	}
}

// Upcoming implements [entity.LeaseStore]. It does not take the write lock.
func (s *Store) Upcoming(ctx context.Context, q entity.QueueQuery) (list []entity.QueueEntry, _ time.Time, err error) {
	var skip []string
	for _, key := range q.Skip {
		skip = append(skip, fmt.Sprintf(`"%X"`, key))
	}
	kinds := []byte{0} // the substring of an empty blob is NULL
	var spans []string
	for _, kind := range q.Kinds {
		spans = append(spans, fmt.Sprintf("[%d,%d]", len(kinds)+1, len(kind)))
		kinds = append(kinds, kind...)
	}
	now := now()
	args := []any{kinds, q.From.UnixMicro(), now + q.Within.Microseconds(), jsonArray(skip), max(q.Limit, 0), jsonArray(spans)}
	large := len(q.Skip) > 0 || q.Limit > 1
	list, err = s.query(ctx, s.sql.upcoming, args, large, func(rows *sql.Rows, e *entity.QueueEntry) error {
		var kind, key []byte
		var due int64
		err := rows.Scan(&e.ID, &kind, &key, &e.Alarm, &e.Size, &due, &e.Attempts)
		e.Kind, e.Key, e.Due = string(kind), string(key), time.UnixMicro(due)
		return err
	})
	sqlbase.SortByDue(list)
	return list, time.UnixMicro(now), wrap("list upcoming rows", err)
}

func jsonArray(elements []string) string { return "[" + strings.Join(elements, ",") + "]" }

// Reschedule implements [entity.LeaseStore]. It applies all changes in one transaction.
func (s *Store) Reschedule(ctx context.Context, changes []entity.QueueChange) (list []entity.Message, err error) {
	err = s.update(ctx, func(tx *transaction) error {
		stmt, err := tx.prepare(s.sql.reschedule)
		if err != nil {
			return err
		}
		now := now()
		for _, c := range changes {
			switch m, err := reschedule(stmt, c, now); {
			case err == nil:
				list = append(list, m)
			case !errors.Is(err, sql.ErrNoRows):
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, wrap("reschedule", err)
	}
	return list, nil
}

// reschedule applies one change. Its error is [sql.ErrNoRows] if the conditions do not hold.
func reschedule(stmt *sql.Stmt, c entity.QueueChange, now int64) (entity.Message, error) {
	var oldDue any // NULL matches any
	if !c.OldDue.IsZero() {
		oldDue = c.OldDue.UnixMicro()
	}
	due := sqlbase.ChangedDue(c, now)
	m := entity.Message{ID: sqlbase.ChangedID(c), Due: time.UnixMicro(due), Attempts: c.Attempts}
	var kind, key, method []byte
	var created int64
	err := awaitReaders(func() error {
		return stmt.QueryRow(m.ID, oldDue, c.OldAttempts, due, c.Attempts, c.WithBody).Scan(&kind, &key, &method, &m.Body, &created)
	})
	m.Kind, m.Key, m.Method, m.Created = string(kind), string(key), string(method), time.UnixMicro(created)
	return m, err
}

// Kinds implements [entity.LeaseStore].
func (s *Store) Kinds(ctx context.Context) ([]string, error) {
	kinds, err := s.query(ctx, s.sql.kinds, nil, smallResults, func(rows *sql.Rows, kind *string) error { return rows.Scan(kind) })
	return kinds, wrap("list kinds", err)
}

// These are the values for the argument large of [Store.query].
const (
	smallResults = false
	largeResults = true
)

// query runs a statement that only reads, and returns the result of scan for each of its rows. Large
// reports that its intermediate results may outgrow the cache.
func (s *Store) query[T any](ctx context.Context, statement string, args []any, large bool, scan func(*sql.Rows, *T) error) (list []T, err error) {
	err = s.read(ctx, func(conn *sql.Conn) error {
		if large {
			restore, err := useMemoryTemp(conn)
			if err != nil {
				return err
			}
			defer restore()
		}
		rows, err := conn.QueryContext(context.Background(), statement, args...)
		if err != nil {
			return err
		}
		list, err = sqlbase.Collect(rows, scan)
		return err
	})
	return list, err
}
