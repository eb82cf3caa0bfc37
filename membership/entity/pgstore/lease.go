package pgstore

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// leaseStatements holds the SQL of the methods of [entity.LeaseStore]. None of it is in a function,
// so a role that cannot change the schema can use it.
type leaseStatements struct{ upcoming, reschedule, kinds string }

// newLeaseStatements returns the statements. The function fill expands placeholders such as {queue} and {replan}; see
// [filler].
func newLeaseStatements(fill func(string) string) leaseStatements {
	return leaseStatements{
		// $1 kinds, $2 earliest due time or NULL, $3 time from now until the latest due time, $4 keys whose messages to
		// skip, $5 limit on the rows of each kind. Times are in microseconds. [hexList] encodes $1 and $4, with a prefix
		// on each element that substr removes.
		//
		// The outer join yields a row with the server's time even if no row of the queue matches.
		//
		// The limit $5 is in a subquery to hide it from the planner. The planner then reads the index in order, even if
		// its statistics promise that few rows are due. The outer LIMIT NULL removes no row, but lowers the estimated
		// cost. With many kinds, a high estimate could start the JIT compiler.
		upcoming: fill(`SELECT ` + micros("now()") + `, current_setting('transaction_read_only')::boolean,
				coalesce(id, ''), kind, key, coalesce(alarm, false), coalesce(size, 0), ` + micros("due") + `, coalesce(attempts, 0)
			FROM (SELECT 1) AS one LEFT JOIN (
				SELECT earliest.* FROM unnest(string_to_array($1::text, ',')) AS wanted, LATERAL (
					SELECT id, kind, key, method = '' AS alarm, length(body) AS size, due, attempts FROM {queue}
					WHERE kind = decode(substr(wanted, 2), 'hex') AND due <= now() + $3::bigint * interval '1 microsecond'
					AND due >= coalesce(timestamptz 'epoch' + $2::bigint * interval '1 microsecond', '-infinity')
					AND (method = '' OR key NOT IN (SELECT decode(substr(hex, 2), 'hex') FROM unnest(string_to_array($4::text, ',')) AS hex))
					ORDER BY due LIMIT (SELECT $5::bigint)
				) AS earliest LIMIT (SELECT NULL::bigint)
			) AS found ON true WHERE {replan}`),

		// $1 JSON array of [leaseChange]. The condition from changeApplies skips locked rows, so the statement cannot
		// deadlock with a batch of commits. It also turns off the wait for the disk. A crash of the server may therefore
		// undo the statement, which only makes the rows due at their earlier times.
		reschedule: fill(`UPDATE {queue} AS q SET attempts = c.attempts, due = ` + markedDue + `
			FROM json_to_recordset($1::text::json)
				AS c (id text, old_due bigint, old_attempts bigint, delay bigint, attempts bigint, with_body boolean, mark bigint)
			WHERE ` + changeApplies() + `
			RETURNING q.id, q.kind, q.key, q.method, CASE WHEN c.with_body THEN q.body END, ` + micros("q.created") + `, ` + micros("q.due") + `, q.attempts`),

		// $1 least kind to return. Each step seeks the next kind in an index, whereas DISTINCT would read all of it.
		kinds: fill(`WITH RECURSIVE found (kind) AS (
				(SELECT kind FROM {queue} WHERE kind >= $1::bytea ORDER BY kind LIMIT 1) UNION ALL
				SELECT (SELECT q.kind FROM {queue} AS q WHERE q.kind > found.kind ORDER BY q.kind LIMIT 1) FROM found WHERE found.kind IS NOT NULL
			) SELECT kind FROM found WHERE kind IS NOT NULL AND {replan}`),
	}
}

// A leaseChange is an element of the argument of an UPDATE, which names it c, and its row q.
type leaseChange struct {
	ID          string `json:"id"`
	OldDue      *int64 `json:"old_due"`
	OldAttempts int    `json:"old_attempts"`
	Delay       int64  `json:"delay"`
	Attempts    int    `json:"attempts"`
	WithBody    bool   `json:"with_body"`
	Mark        int    `json:"mark,omitempty"`
}

func newLeaseChange(c entity.QueueChange) leaseChange {
	row := leaseChange{
		ID: sqlbase.ChangedID(c), OldAttempts: c.OldAttempts,
		Delay: c.Delay.Microseconds(), Attempts: c.Attempts, WithBody: c.WithBody, Mark: max(c.Mark, 0),
	}
	if !c.OldDue.IsZero() {
		row.OldDue = new(c.OldDue.UnixMicro())
	}
	return row
}

// markedDue is the due that a [leaseChange] gives its row.
const markedDue = `now() + (c.delay + coalesce(
	(c.mark + 1000000 - (extract(microseconds FROM now())::bigint + c.delay) % 1000000) % 1000000, 0)) * interval '1 microsecond'`

// changeApplies returns the condition that finds and locks the row of a [leaseChange].
func changeApplies() string {
	return `{volatile} AND {replan} AND q.id = ANY (ARRAY[c.id])
		AND (SELECT true FROM {queue} AS free WHERE free.id = c.id FOR UPDATE SKIP LOCKED)
		AND q.attempts - c.old_attempts = 0 AND (c.old_due IS NULL OR ` + micros("q.due") + ` = c.old_due)`
}

// Upcoming implements [entity.LeaseStore]. It fails on a server that takes no writes, whose queue may
// be stale.
func (s *TxStore) Upcoming(ctx context.Context, q entity.QueueQuery) (list []entity.QueueEntry, now time.Time, err error) {
	var from any // NULL is no limit
	if !q.From.IsZero() {
		from = q.From.UnixMicro()
	}

	// Every row of the result has the server's time. A result without entries has one row with an empty ID.
	type result struct {
		now      int64
		readOnly bool
		entry    entity.QueueEntry
	}
	results, err := sqlbase.QueryAll(ctx, s.pool, func(rows *sql.Rows, r *result) error {
		var kind, key []byte
		var due int64
		e := &r.entry
		err := rows.Scan(&r.now, &r.readOnly, &e.ID, &kind, &key, &e.Alarm, &e.Size, &due, &e.Attempts)
		e.Kind, e.Key, e.Due = string(kind), string(key), time.UnixMicro(due)
		return err
	}, s.sql.upcoming, hexList(q.Kinds), from, q.Within.Microseconds(), hexList(q.Skip), max(q.Limit, 0))
	if err == nil && len(results) > 0 && results[0].readOnly {
		// The rows came from a server that takes no writes, such as a standby. Send an empty write, which makes the pool
		// look for a connection to the primary. If the pool finds none, Upcoming returns the write's error. Otherwise it
		// returns the rows that it has already read. They may be stale, but Reschedule checks each row again.
		_, err = s.reschedule(ctx, nil)
	}
	if err != nil {
		return nil, time.Time{}, wrap("list upcoming rows", err)
	}

	for _, r := range results {
		now = time.UnixMicro(r.now)
		if r.entry.ID != "" {
			list = append(list, r.entry)
		}
	}
	sqlbase.SortByDue(list)
	return list, now, nil
}

// hexList encodes byte strings as one argument.
func hexList(names []string) string {
	var list []string
	for _, name := range names {
		list = append(list, fmt.Sprintf("x%x", name)) // the prefix keeps an empty name in the list
	}
	return strings.Join(list, ",")
}

// Reschedule implements [entity.LeaseStore]. It skips the rows that another transaction has locked.
func (s *TxStore) Reschedule(ctx context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	list, err := s.reschedule(ctx, changes)
	return list, wrap("reschedule", err)
}

func (s *TxStore) reschedule(ctx context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	list := make([]leaseChange, 0, len(changes))
	for _, c := range changes {
		row := newLeaseChange(c)
		if sqlbase.IsHex(row.ID) { // the server rejects some other strings
			list = append(list, row)
		}
	}
	arg, err := json.Marshal(list)
	if err != nil {
		return nil, err
	}
	return sqlbase.QueryAll(ctx, s.pool, func(rows *sql.Rows, m *entity.Message) error {
		var created, due int64
		err := rows.Scan(&m.ID, &m.Kind, &m.Key, &m.Method, &m.Body, &created, &due, &m.Attempts)
		m.Created, m.Due = time.UnixMicro(created), time.UnixMicro(due)
		return err
	}, s.sql.reschedule, string(arg))
}

// Kinds implements [entity.LeaseStore].
func (s *TxStore) Kinds(ctx context.Context) ([]string, error) {
	kinds, err := sqlbase.QueryAll(ctx, s.pool, sqlbase.ScanValue[string], s.sql.kinds, blob(nil))
	return kinds, wrap("list kinds", err)
}
