package pgstore

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

const idLen = 32

// keepMeta replaces the length of the meta for a Swap, which leaves the stored meta as it is.
const keepMeta = -1

// errMissingRow reports that an upsert expected a version of a row that does not exist.
var errMissingRow = errors.New("a row is missing")

var errOtherResult = errors.New("got the result of another statement")

// commitParts is a set of the optional parts of a batch of commits. Each adds an argument, in this order, so that
// only its users need further objects and privileges.
type commitParts int

const (
	withDocuments commitParts = 1 << iota
	withDelayed
	withRequests

	commitVariants = 1 << iota
)

// commitStatements holds the SQL of a batch of commits, for each set of parts.
type commitStatements struct{ commitMany [commitVariants]string }

func newCommitStatements(t table, intended string) (s commitStatements) {
	for parts := range commitParts(commitVariants) {
		s.commitMany[parts] = commitStatement(t, intended, parts)
	}
	return s
}

// commitStatement returns the SQL for a batch with the given parts. It calls the database function {commit}, which
// returns the concatenated IDs of the writes that had no conflict, in the column "written".
//
// The argument intended is an SQL condition. It fails the statement if the statement's arguments were meant for another
// table; see [newStatements].
func commitStatement(t table, intended string, parts commitParts) string {
	fill := filler(t)
	lastParam := 10 // $1 to $9 are the function's arguments, and $10 is the table's tag
	nextParam := func() string {
		lastParam++
		return "$" + strconv.Itoa(lastParam)
	}

	// Each requireBound fails the statement if that function uses the tables of another schema, as after a restore.
	commit := fill(`SELECT * FROM {commit}($1, {rows}, $6::text::json, $7::text::json, $8::text::json, $9::text::json)
		WHERE `+intended) + ` AND ` + t.requireBound("_commit_v1")
	if parts&withDocuments != 0 {
		commit += ` AND ` + t.requireBound(documentsFunction) + fill(` AND {write_docs}(written, `+nextParam()+`::bytea)`)
	}

	// The function does not write delayed messages or request IDs. The statement inserts those rows itself, in WITH
	// clauses that read the function's result as "committed". Each row carries the ID of its write, in the field
	// "sender" or "home". A row is inserted only if that ID occurs in "written", so a write with a conflict inserts
	// nothing.
	var inserts string
	if parts&withDelayed != 0 {
		// A message whose time has already passed is treated like any new message: its row is due after
		// [sqlbase.SendDelay], during which its sender delivers it.
		inserts += `, delayed AS (
			INSERT INTO {queue} (id, kind, key, method, body, created, due)
			SELECT id, kind, key, method, body, greatest(due, now()), CASE WHEN due > now() THEN due ELSE now() + interval '2 seconds' END
			FROM json_to_recordset(` + nextParam() + `::text::json) AS m (sender bytea, id text, kind bytea, key bytea, method bytea, body bytea, due timestamptz)
			WHERE {bounded} AND position(sender IN (SELECT written FROM committed)) > 0)`
	}
	if parts&withRequests != 0 {
		inserts += `, moved AS (` + insertRequests(nextParam(), `position(home IN (SELECT written FROM committed)) > 0`) + `)`
	}
	if inserts == "" {
		return commit
	}
	return `WITH committed AS MATERIALIZED (` + commit + `)` + fill(inserts) + ` SELECT * FROM committed`
}

// swap is the writeFunc of a Store.
func (s *statements) swap(conn *sql.Conn, batch []*sqlbase.Write, _ bool) error {
	return markMissingRow(query(conn, batch, s.swapMany, s.swapArgs(batch)))
}

// markMissingRow explains the error of an upsert, which may be nil.
func markMissingRow(err error) error {
	if sqlState(err) == divisionByZero {
		return fmt.Errorf("%w: %w", errMissingRow, err)
	}
	return err
}

func (s *statements) swapArgs(batch []*sqlbase.Write) []any {
	r, keys := newRows(batch), array(nil)
	for _, w := range batch {
		var kind, key string
		if w.Old == 0 { // only a new row needs its names
			kind, key = w.Kind, w.Key
		}
		r.add(w, len(kind))
		r.data = append(append(r.data, kind...), key...)
		keys = keys.add(len(key))
	}
	return append(r.args(), keys.String(), s.tag)
}

// commit is the [writeFunc] of a TxStore. It encodes a batch as the arguments of the commit function, which schema.sql
// describes. The argument stalled reports that an earlier batch is overdue or has met a lock.
func (s *statements) commit(conn *sql.Conn, batch []*sqlbase.Write, stalled bool) error {
	// For the most common writes, s.lone returns a plain statement, which is cheaper than the function.
	//
	// Do not use it while a batch is stalled, because a plain statement locks its tables before it can set a lock
	// timeout. During a REINDEX of the queue, such statements would occupy every connection, and block even the writes
	// that do not use the queue.
	if len(batch) == 1 && !stalled {
		if statement, args := s.lone(batch[0]); statement != "" {
			return queryLone(conn, batch[0], statement, args)
		}
	}

	r := newRows(batch)
	var lists commitLists
	for i, w := range batch {
		// A Swap leaves the stored metadata as it is, which keepMeta signals in place of a length.
		if w.Swap {
			r.add(w, keepMeta)
		} else {
			r.add(w, len(w.Meta))
			r.data = append(r.data, w.Meta...)
		}
		lists.add(i+1, w) // SQL arrays start at 1
	}
	args := append(r.args(), lists.fresh.arg(), lists.consumed.arg(), lists.sent.arg(), lists.alarms.arg(), s.tag)

	// The optional lists select the statement, and follow in the order of commitParts.
	var parts commitParts
	if len(lists.documents) > 0 {
		parts |= withDocuments
		args = append(args, lists.documents.bytes())
	}
	if len(lists.delayed) > 0 {
		parts |= withDelayed
		args = append(args, lists.delayed.arg())
	}
	if len(lists.requests) > 0 {
		parts |= withRequests
		args = append(args, lists.requests.arg())
	}
	return query(conn, batch, s.commitMany[parts], args)
}

// commitLists holds the JSON arguments of a batch of commits: its changes other than states and metas.
type commitLists struct {
	fresh    objects // the keys that must have no row yet
	consumed objects // the messages to delete
	sent     objects // the messages to insert, except the delayed ones
	alarms   objects // the alarms to set or delete

	documents, delayed, requests objects // see commitParts
}

// add appends the changes of w, which is write number n of its batch, counting from 1. Each change becomes a JSON object
// with the fields "n", "kind" and "key". The format that is passed to [objects.add] supplies the other fields.
func (l *commitLists) add(n int, w *sqlbase.Write) {
	// The commit function creates a row for each key in l.fresh, and reports a conflict if the row exists. A write with
	// OmitRecord changes only the queue. For its key, the function makes the same check, but creates no row.
	switch {
	case w.OmitRecord:
		l.fresh.add(n, w.Kind, w.Key, `,"omit":true`)
	case w.Old == 0:
		l.fresh.add(n, w.Kind, w.Key, ``)
	}

	for _, id := range w.Consume {
		l.consumed.add(n, w.Kind, w.Key, `,"id":"%s"`, id)
	}
	for _, m := range w.Send {
		const message = `,"id":"%s","method":"\\x%x","body":"\\x%x"`
		if m.Due.IsZero() {
			l.sent.add(n, m.Kind, m.Key, message, m.ID, m.Method, m.Body)
		} else {
			// A delayed message is inserted outside the function, and only if w had no conflict. The field "sender" has
			// the ID of w for that check; see [commitStatement].
			l.delayed.add(n, m.Kind, m.Key, message+`,"sender":"\\x%x","due":"%s"`, m.ID, m.Method, m.Body, w.ID[:], alarmText(m.Due))
		}
	}

	l.requests.addRequests(w.ID[:], w.Requests)
	if w.SetDocument {
		l.documents.addDocument(w.ID[:], w.Kind, w.Key, w.Document)
	}

	// An alarm without a time is deleted, which needs only its ID.
	if w.SetAlarm && w.Alarm.IsZero() {
		l.alarms.add(n, "", "", `,"id":"%x"`, w.ID[:])
	} else if w.SetAlarm {
		l.alarms.add(n, w.Kind, w.Key, `,"id":"%x","due":"%s"`, w.ID[:], alarmText(w.Alarm))
	}
}

// outgrowsFunction reports whether w has rows that no function writes: request IDs, or a delayed message.
func outgrowsFunction(w *sqlbase.Write) bool {
	return len(w.Requests) > 0 || slices.ContainsFunc(w.Send, func(m entity.Message) bool { return !m.Due.IsZero() })
}

// query runs the statement of a batch, and sets the version of each write that succeeded. The batch must be sorted by
// ID. The statement returns one row with two columns: the concatenated IDs of the writes that succeeded, and the first
// version of a row that Commit has created, which is positive.
func query(conn *sql.Conn, batch []*sqlbase.Write, statement string, args []any) error {
	result, err := conn.QueryContext(context.Background(), statement, args...)
	if err != nil {
		return err
	}
	defer result.Close()

	var written []byte
	var firstVersion uint64
	for result.Next() {
		if err := result.Scan(&written, &firstVersion); err != nil {
			return err
		}
	}

	// The server sends the row before it commits. If the commit then fails, Err or Close reports that.
	if err := cmp.Or(result.Err(), result.Close()); err != nil {
		return err
	}
	if firstVersion == 0 {
		return errors.New("the statement returned no result")
	}

	// A write that is not listed keeps the version 0, which the batcher reports as a conflict.
	compareID := func(w *sqlbase.Write, id []byte) int { return bytes.Compare(w.ID[:], id) }
	for id := range slices.Chunk(written, idLen) {
		if i, ok := slices.BinarySearchFunc(batch, id, compareID); ok {
			w := batch[i]
			w.Version = w.Old + 1

			// Swap starts a new row at 1. Commit starts it at the server's time, so that versions grow across a purge.
			if w.Old == 0 && !w.Swap {
				w.Version = firstVersion
			}
		}
	}
	return nil
}

// rows encodes the arguments that both batch statements start with. For each write, data has
// the ID, the state, and then whatever the statement's encoder appends.
type rows struct {
	data                        []byte
	olds, starts, states, extra array
}

func newRows(batch []*sqlbase.Write) *rows {
	size := 0
	for _, w := range batch {
		size += idLen + len(w.State) + len(w.Meta)
	}
	return &rows{data: make([]byte, 0, size)}
}

// add appends the ID and the state of w. Extra is the length of the field that the caller appends next.
func (r *rows) add(w *sqlbase.Write, extra int) {
	r.olds = strconv.AppendUint(append(r.olds, ','), w.Old, 10)
	r.starts = r.starts.add(len(r.data) + 1) // SQL offsets start at 1
	r.states = r.states.add(len(w.State))
	r.extra = r.extra.add(extra)
	r.data = append(append(r.data, w.ID[:]...), w.State...)
}

func (r *rows) args() []any {
	return []any{blob(r.data), r.olds.String(), r.starts.String(), r.states.String(), r.extra.String()}
}

// An array is the text of an array of integers, with a comma before each.
type array []byte

func (a array) add(n int) array { return strconv.AppendInt(append(a, ','), int64(n), 10) }
func (a array) String() string  { return "{" + string(a[min(1, len(a)):]) + "}" }

// objects is the text of a JSON array of objects, with a comma before each. Their strings are
// hexadecimal digits and times, which need no escaping.
type objects []byte

func (o *objects) add(n int, kind, key, format string, args ...any) {
	*o = fmt.Appendf(*o, `,{"n":%d,"kind":"\\x%x","key":"\\x%x"`, n, kind, key)
	*o = append(fmt.Appendf(*o, format, args...), '}')
}

// arg returns the array, or NULL if it is empty.
func (o *objects) arg() any {
	if len(*o) == 0 {
		return nil
	}
	return "[" + string((*o)[1:]) + "]"
}

// bytes returns the array, which must not be empty.
func (o *objects) bytes() []byte { return fmt.Appendf(nil, "[%s]", (*o)[1:]) }
