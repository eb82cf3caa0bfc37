package pgstore

import (
	"context"
	"database/sql"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

type native = store.Native

// bind reads the schema, and offers the queue to the hosts.
func (s *TxStore) bind(ctx context.Context) (err error) {
	s.native = new(native)
	store.SetReadOnly(s.native, unwritable)
	store.Bind(s.native, s, queueTable{s})
	s.schema, err = sqlbase.WatchSchema(ctx, s.detect)
	return err
}

// A queueTable implements [store.QueueTable] and [store.Finder], with one statement for each call of a host.
type queueTable struct{ *TxStore }

// tableStatements holds the SQL of a [queueTable]. [filler] explains the placeholders in braces.
//
// A ready row's pos derives from the position of its key on the hash ring. It is -1 while the row is scheduled. An arc
// is a range of positions.
type tableStatements struct {
	searchStatements
	listingStatements
	held, change, measure string
}

func newTableStatements(fill func(string) string) tableStatements {
	return tableStatements{
		searchStatements:  newSearchStatements(fill),
		listingStatements: newListingStatements(fill),
		held:              fill(headersAndTime(heldRows)),
		change:            fill(changeStatement()),
		measure:           fill(measureStatement()),
	}
}

// ofKind is the condition that a row has the kind $1. The subquery hides the kind from the planner. For a kind that its
// statistics lack, the planner would expect no rows, and might sort the whole kind.
const ofKind = `kind = (SELECT $1::bytea)`

// hiddenLimit limits a query to $3 rows. The planner cannot see this limit, so it reads the index in order even if it
// expects few rows.
const hiddenLimit = ` LIMIT (SELECT $3::bigint)`

// rowColumns returns the columns of [sqlbase.ScanRow] for a row named q.
func rowColumns(lastError, body string) string {
	return `q.id, q.kind, q.key, q.method, length(q.body), ` + micros("q.created") + `, ` + micros("q.due") + `, q.attempts, q.pos, q.status,
		CASE WHEN q.status_due IS NOT NULL THEN ` + micros("q.status_due") + ` END, q.crashes, ` + lastError + `, ` + body
}

// rowsAndTime returns a query for the given rows, without their bodies. It adds a row without an ID, whose due is the
// server's time. LastError is the expression for a row's last error.
func rowsAndTime(lastError, rows string) string {
	return `SELECT ` + rowColumns(lastError, "NULL::bytea") + ` FROM (` + rows + `) AS q WHERE {replan}
			UNION ALL SELECT '', '', '', '', 0, 0, ` + micros("now()") + `, 0, 0, NULL, NULL, 0::smallint, NULL, NULL`
}

// headersAndTime is like rowsAndTime, but omits the last errors.
func headersAndTime(rows string) string { return rowsAndTime("NULL::text", rows) }

// searchStatements holds the SQL by which a host finds the rows to run. Each statement takes $1 kind, $2 earliest due
// time or NULL, $3 limit on rows.
type searchStatements struct{ oldestScheduled, newestScheduled, ready string }

func newSearchStatements(fill func(string) string) searchStatements {
	// Only the index on positions has this expression, so the planner cannot prefer the index on (kind, due).
	const due = `due AT TIME ZONE 'UTC'`
	const from = due + ` >= coalesce($2::text::timestamptz AT TIME ZONE 'UTC', '-infinity')`

	const scheduled = `SELECT * FROM {queue} WHERE ` + ofKind + ` AND pos = -1 AND ` + from + `
		AND ` + due + ` <= (now() + $4::bigint * interval '1 microsecond') AT TIME ZONE 'UTC' ORDER BY ` + due
	return searchStatements{
		// $4 lookahead in microseconds.
		oldestScheduled: fill(headersAndTime(scheduled + hiddenLimit)),
		newestScheduled: fill(headersAndTime(scheduled + ` DESC` + hiddenLimit)),

		// $4 first position of each arc, $5 last position of each arc, $6 limit on the rows of one arc.
		//
		// The subqueries hide the number of arcs, whose estimated cost could start the JIT compiler.
		ready: fill(headersAndTime(`SELECT found.*
			FROM unnest((SELECT $4::text::bigint[]), (SELECT $5::text::bigint[])) WITH ORDINALITY AS arc (low, high, n), LATERAL (
				SELECT * FROM {queue} WHERE ` + ofKind + ` AND pos BETWEEN low AND high AND ` + from + ` ORDER BY pos, ` + due + ` LIMIT (SELECT $6::bigint)
			) AS found ORDER BY n` + hiddenLimit)),
	}
}

// heldRows selects the rows that hosts may be running. Durations are in microseconds.
//
// The first part finds the leased rows, and the second the new messages that are left to their senders. LIMIT
// NULL removes no row, but makes the planner read the two indexes in order.
//
//	$1  kind
//	$2  array with the start of each range in which a lease can end, as an offset from the current second
//	$3  length of such a range
//	$4  longest time until a lease ends
//	$5  whether to include the new messages
//	$6  greatest age of a new message
//	$7  JSON array of hexadecimal keys, which is empty for all keys
const heldRows = `SELECT found.* FROM (
				SELECT date_trunc('second', now()) + n * interval '1 microsecond' AS low FROM unnest((SELECT $2::text::bigint[])) AS n
			) AS lease, LATERAL (
				SELECT * FROM {queue} WHERE ` + ofKind + ` AND due BETWEEN low AND low + $3::bigint * interval '1 microsecond' AND attempts > 0
				ORDER BY due LIMIT (SELECT NULL::bigint)
			) AS found WHERE due > now() AND due <= now() + $4::bigint * interval '1 microsecond' AND ` + ofHeldKeys + `
			UNION ALL (
				SELECT * FROM {queue} WHERE $5::boolean AND ` + ofKind + ` AND {messages} AND attempts = 0 AND due > now() AND ` + ofHeldKeys + `
				AND created BETWEEN now() - $6::bigint * interval '1 microsecond' AND now() ORDER BY created LIMIT (SELECT NULL::bigint)
			)`

// changeStatement returns the SQL that applies $1, the JSON array that [queueTable.Change] encodes.
//
// Like the statement reschedule, this one skips locked rows and does not wait for the disk. The error text is
// escaped unless the database uses UTF8, because a character that its encoding lacks would fail the batch.
func changeStatement() string {
	const newDue = `coalesce(c.due, ` + markedDue + `)`
	return `UPDATE {queue} AS q SET due = ` + newDue + `, status_due = ` + newDue + `,
				attempts = c.attempts, pos = c.pos, status = c.status, crashes = c.crashes,
				last_error = CASE WHEN c.error IS NULL THEN q.last_error WHEN c.error = '' THEN NULL
					WHEN getdatabaseencoding() = 'UTF8' THEN convert_from(c.error, 'UTF8') ELSE left(encode(c.error, 'escape'), 1024) END
			FROM json_to_recordset($1::text::json) AS c (id text, old_due bigint, old_attempts bigint, delay bigint, attempts bigint,
				with_body boolean, mark bigint, if_scheduled boolean, due timestamptz, pos bigint, status text, crashes smallint, error bytea)
			WHERE ` + changeApplies() + ` AND (q.pos = -1 OR c.if_scheduled IS NULL)
			RETURNING ` + rowColumns("NULL::text", "CASE WHEN c.with_body THEN q.body END")
}

// oldestRows selects the $2 oldest messages of the kind $1, and as many late alarms.
const oldestRows = `
		(SELECT * FROM {queue} WHERE ` + ofKind + ` AND {messages} AND created <= now() ORDER BY created LIMIT (SELECT $2::bigint)) UNION ALL
		(SELECT * FROM {queue} WHERE ` + ofKind + ` AND {alarms} AND created <= now() ORDER BY created LIMIT (SELECT $2::bigint))`

// listingStatements holds the SQL that lists rows, and reads them by ID.
type listingStatements struct{ list, oldestWindow, newestWindow, complete, find string }

func newListingStatements(fill func(string) string) listingStatements {
	const window = `SELECT * FROM {queue} WHERE ` + ofKind + ` AND due >= coalesce($2::text::timestamptz, '-infinity')
		AND due <= now() + $4::bigint * interval '1 microsecond' ORDER BY due`
	const windowError = `CASE WHEN $5::boolean THEN q.last_error END`
	const byID = ` FROM {queue} AS q WHERE id = ANY (ARRAY(SELECT json_array_elements_text($1::text::json))) AND {replan}`
	return listingStatements{
		// $1 kind, $2 limit on rows.
		list: fill(`SELECT ` + rowColumns("q.last_error", "q.body") + ` FROM (` + oldestRows + `) AS q WHERE {replan} ORDER BY q.created LIMIT $2`),

		// $1 kind, $2 earliest due time or NULL, $3 limit on rows, $4 lookahead in microseconds, $5 whether to return the
		// last errors.
		oldestWindow: fill(rowsAndTime(windowError, window+hiddenLimit)),
		newestWindow: fill(rowsAndTime(windowError, window+` DESC`+hiddenLimit)),

		// $1 JSON array of row IDs.
		complete: fill(`SELECT ` + rowColumns("q.last_error", "q.body") + byID),
		find:     fill(`SELECT ` + rowColumns("q.last_error", "NULL::bytea") + byID),
	}
}

// measureStatement returns the SQL that counts the rows of oldestRows, and takes the same arguments.
//
// Rows are grouped so that one rule gives the age of all rows in a group. The last term of GROUP BY separates
// the rows that are due so late that they count as parked.
func measureStatement() string {
	return `SELECT substr(method, 1, 1), CASE WHEN status_due = due THEN coalesce(status, '') ELSE 'running' END, least(attempts, 2),
				` + micros("min(created)") + `, ` + micros("min(due)") + `, count(*), ` + micros("now()") + `
			FROM (` + oldestRows + `) AS q
			WHERE {replan} GROUP BY 1, 2, 3, due > now() + interval '` + strconv.Itoa(int(store.ParkedBeyond/time.Hour)) + ` hours'`
}

func (t queueTable) Check(ctx context.Context) (lacks string, err error) {
	has, err := t.schema.Refresh(ctx)
	if err != nil {
		return "", wrap("read the schema", err)
	}
	return has.Lacks("have the owner of table " + t.table.String() + " call pgstore.Migrate"), nil
}

func (t queueTable) Scheduled(ctx context.Context, q store.ScheduledQuery) ([]store.Row, time.Time, error) {
	statement := t.sql.oldestScheduled
	if q.Newest {
		statement = t.sql.newestScheduled
	}
	rows, now, err := t.headers(ctx, statement, blob([]byte(q.Kind)), floor(q.From), max(q.Limit, 0), q.Within.Microseconds())
	slices.SortStableFunc(rows, sqlbase.ScheduledOrder(q))
	return rows, now, wrap("list scheduled rows", err)
}

func (t queueTable) Ready(ctx context.Context, q store.ReadyQuery) ([]store.Row, time.Time, error) {
	var lows, highs []int64
	for _, arc := range q.Arcs {
		lows = append(lows, arc.First)
		highs = append(highs, arc.Last)
	}
	rows, now, err := t.headers(ctx, t.sql.ready, blob([]byte(q.Kind)), floor(q.From), max(q.Limit, 0), arrayText(lows), arrayText(highs), q.ArcLimit())
	slices.SortStableFunc(rows, sqlbase.ReadyOrder)
	return rows, now, wrap("list ready rows", err)
}

// ofHeldKeys is the condition for HeldQuery.Keys. The subqueries hide their number, so that one plan serves all.
const ofHeldKeys = `((SELECT $7::text = '[]') OR key IN (SELECT decode(k, 'hex') FROM json_array_elements_text((SELECT $7::text::json)) AS k))`

func (t queueTable) Held(ctx context.Context, q store.HeldQuery) ([]store.Row, time.Time, error) {
	rows, now, err := t.headers(ctx, t.sql.held, blob([]byte(q.Kind)), arrayText(store.LeaseOffsets(q.Within)), store.LeaseSpread,
		q.Within.Microseconds(), q.Unleased, store.SendDelay.Microseconds(), sqlbase.HexList(q.Keys))
	return rows, now, wrap("list held rows", err)
}

// arrayText returns the argument for an array of integers.
func arrayText(numbers []int64) string {
	elements := make([]string, len(numbers))
	for i, n := range numbers {
		elements[i] = strconv.FormatInt(n, 10)
	}
	return "{" + strings.Join(elements, ",") + "}"
}

// floor returns the argument for the earliest due. NULL is no limit.
func floor(from time.Time) any {
	if from.IsZero() {
		return nil
	}
	return alarmText(from)
}

// headers runs a query whose result includes a row for the server's time.
func (t queueTable) headers(ctx context.Context, query string, args ...any) (rows []store.Row, now time.Time, err error) {
	rows, err = sqlbase.QueryAll(ctx, t.pool, sqlbase.ScanRow, query, args...)
	if i := slices.IndexFunc(rows, func(r store.Row) bool { return r.ID == "" }); i >= 0 {
		now = rows[i].Due
		rows = slices.Delete(rows, i, i+1)
	}
	return rows, now, err
}

// Change implements [store.QueueTable]. It sends the changes as one JSON array.
func (t queueTable) Change(ctx context.Context, changes []store.Change) ([]store.Row, error) {
	type change struct {
		leaseChange
		IfScheduled bool         `json:"if_scheduled,omitempty"`
		Due         time.Time    `json:"due,omitzero"`
		Pos         int64        `json:"pos"`
		Status      store.Status `json:"status,omitempty"`
		Crashes     int          `json:"crashes"`
		Error       string       `json:"error,omitempty"`
	}

	list := make([]change, 0, len(changes))
	for _, c := range changes {
		// Truncate Due to microseconds, as the other SQL stores do. The server would round it, possibly up.
		row := change{
			leaseChange: newLeaseChange(entity.QueueChange(c.QueueChange)), IfScheduled: c.IfScheduled,
			Due: c.Due.Truncate(time.Microsecond).UTC(), Pos: c.Pos, Status: c.Status, Crashes: c.Crashes,
		}

		// The statement keeps the row's last error if the JSON has no field "error", and clears it if the field holds
		// an empty text. byteaText encodes an empty text as `\x`, so omitempty does not drop that field.
		if c.SetError {
			row.Error = byteaText(c.Error)
		}

		// Every row has a hexadecimal ID, so any other ID matches no row. Omit it, because a character that the server
		// rejects, such as U+0000, would fail the whole statement.
		if sqlbase.IsHex(row.ID) {
			list = append(list, row)
		}
	}
	rows, err := t.queryList(ctx, t.sql.change, list)
	return rows, wrap("change rows", err)
}

// queryList runs a statement whose argument is a list in JSON.
func (t queueTable) queryList(ctx context.Context, statement string, list any) ([]store.Row, error) {
	arg, err := json.Marshal(list)
	if err != nil {
		return nil, err
	}
	return sqlbase.QueryAll(ctx, t.pool, sqlbase.ScanRow, statement, string(arg))
}

func (t queueTable) List(ctx context.Context, kind string, limit int) ([]store.Row, error) {
	rows, err := sqlbase.QueryAll(ctx, t.pool, sqlbase.ScanRow, t.sql.list, blob([]byte(kind)), max(limit, 0))
	return rows, wrap("pending", err)
}

func (t queueTable) Window(ctx context.Context, q store.WindowQuery) ([]store.Row, time.Time, error) {
	statement := t.sql.oldestWindow
	if q.Newest {
		statement = t.sql.newestWindow
	}
	rows, now, err := t.headers(ctx, statement, blob([]byte(q.Kind)), floor(q.From), max(q.Limit, 0), q.Within.Microseconds(), q.Errors)
	slices.SortStableFunc(rows, sqlbase.ScheduledOrder(q.ScheduledQuery))
	return rows, now, wrap("list rows", err)
}

func (t queueTable) Complete(ctx context.Context, headers []store.Row) ([]store.Row, error) {
	rows, err := t.queryList(ctx, t.sql.complete, sqlbase.IDs(headers))
	return rows, wrap("read rows", err)
}

func (t queueTable) Measure(ctx context.Context, kind string) (b store.Backlog, _ error) {
	type group struct {
		oldest store.Row
		count  int
		now    int64
	}
	groups, err := sqlbase.QueryAll(ctx, t.pool, func(rows *sql.Rows, g *group) error {
		var created, due int64
		r := &g.oldest
		err := rows.Scan(&r.Method, &r.Status, &r.Attempts, &created, &due, &g.count, &g.now)
		r.Created, r.Due = time.UnixMicro(created), time.UnixMicro(due)
		return err
	}, t.sql.measure, blob([]byte(kind)), sqlbase.MaxCount)
	for _, g := range groups {
		b.Add(g.oldest, g.count, time.UnixMicro(g.now))
	}
	return b, wrap("backlog", err)
}

func (t queueTable) Find(ctx context.Context, ids []string) ([]store.Row, error) {
	if has, err := t.schema.Refresh(ctx); !has.Status || len(ids) == 0 {
		return nil, wrap("find rows", err)
	}
	rows, err := t.queryList(ctx, t.sql.find, ids)
	return rows, wrap("find rows", err)
}
