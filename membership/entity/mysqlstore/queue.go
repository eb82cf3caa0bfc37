package mysqlstore

import (
	"database/sql"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// A queued is a row of the queue. It lacks its body until loadBodies adds it.
type queued struct {
	entity.Message
	ref ref
}

const queuedColumns = `id, home, kind, {key}, method, size, created, due, attempts`

func scanQueued(rows *sql.Rows, q *queued) error {
	var created, due int64
	err := rows.Scan(&q.ID, &q.ref.home, &q.Kind, &q.Key, &q.Method, &q.ref.size, &created, &due, &q.Attempts)
	q.ref.id = q.ID
	q.Created, q.Due = time.UnixMicro(created), time.UnixMicro(due)
	return err
}

func refsOf(rows []queued) (refs []ref) {
	for _, q := range rows {
		refs = append(refs, q.ref)
	}
	return refs
}

// fromQueue returns the FROM and WHERE of a query for the rows of the shard that meet a condition.
func (c conn) fromQueue(index, condition string) string {
	return ` FROM {queue} FORCE INDEX (` + index + `) WHERE ` + condition + c.shard.within(queueTable)
}

// locate returns those of the rows that the shard holds. The ID of a message does not tell its shard.
func (c conn) locate(ids ...string) ([]queued, error) {
	return c.locateColumns(queuedColumns, ids, scanQueued)
}

func (c conn) locateColumns[T any](columns string, ids []string, scan func(*sql.Rows, *T) error) (found []T, _ error) {
	for ids := range slices.Chunk(ids, statementRows) {
		var args []any
		for _, id := range ids {
			args = append(args, []byte(id))
		}
		rows, err := c.query(scan, `SELECT `+columns+c.fromQueue("PRIMARY", `id IN `+params(len(ids))), args...)
		if err != nil {
			return nil, err
		}
		found = append(found, rows...)
	}
	return found, nil
}

// loadBodies returns the rows, with the bodies of those whose size is positive. It omits a row that has
// been deleted meanwhile.
func (c conn) loadBodies(rows []queued) (messages []entity.Message, _ error) {
	refs := slices.DeleteFunc(refsOf(rows), func(r ref) bool { return r.size == 0 })
	bodies, err := c.findMap[[]byte](queueTable, `body`, refs, noLock)
	if err != nil {
		return nil, err
	}
	for _, q := range rows {
		q.Body = bodies[q.ID]
		if q.ref.size == 0 || q.Body != nil {
			messages = append(messages, q.Message)
		}
	}
	return messages, nil
}

// A move changes the Due and the Attempts of a row at the time now, unless it reports false.
type move func(q *queued, now int64) bool

// moveRows locks rows, of which there must be one, and applies m to their present values. It returns those
// that m has changed.
func (c conn) moveRows(rows []queued, mode lockMode, m move) (moved []queued, _ error) {
	locked, err := c.find(queueTable, queuedColumns, refsOf(rows), mode, scanQueued)
	if err != nil {
		return nil, err
	}
	now, err := c.now(rows[0].ref.home)
	if err != nil {
		return nil, err
	}
	var updates []rowUpdate
	for _, q := range locked {
		if m(&q, now) {
			moved = append(moved, q)
			updates = append(updates, rowUpdate{q.ref, map[string]any{"due": q.Due.UnixMicro(), "attempts": q.Attempts}})
		}
	}
	return moved, c.updateQueue(updates)
}

// A rowUpdate holds the new values of a row, by column.
type rowUpdate struct {
	ref    ref
	values map[string]any
}

// updateQueue changes rows that the transaction has locked.
func (c conn) updateQueue(updates []rowUpdate) error {
	for updates := range slices.Chunk(updates, maxCases) {
		var refs []ref
		for _, u := range updates {
			refs = append(refs, u.ref)
		}
		assignments, values := columnAssignments(updates)
		condition, args := where(queueTable, refs)
		statement := `UPDATE {queue} FORCE INDEX (PRIMARY) SET ` + strings.Join(assignments, ", ") + condition
		if _, err := c.exec(statement, append(values, args...)...); err != nil {
			return err
		}
	}
	return nil
}

// columnAssignments returns the assignments of an UPDATE that applies all updates, and the values of their parameters.
// A column that gets the same value in all rows is assigned as "due = ?". Any other column is assigned as
// "due = CASE id WHEN ? THEN ? ... ELSE due END", with an ID and a value for each row that sets it.
func columnAssignments(updates []rowUpdate) (assignments []string, values []any) {
	pairs := make(map[string][]any) // by column: the first row's ID, its value, the second row's ID, and so on
	const firstValue = 1            // the index of the first row's value in such a list
	varies := make(map[string]bool)
	for _, u := range updates {
		for column, value := range u.values {
			pairs[column] = append(pairs[column], []byte(u.ref.id), value)
			if value != pairs[column][firstValue] {
				varies[column] = true
			}
		}
	}

	// Sorting keeps the text of the statement independent of the map's order.
	for _, column := range slices.Sorted(maps.Keys(pairs)) {
		rowCount := len(pairs[column]) / 2
		if rowCount == len(updates) && !varies[column] {
			assignments = append(assignments, column+` = ?`)
			values = append(values, pairs[column][firstValue])
			continue
		}

		// The ELSE keeps the value of a row whose update does not set this column.
		assignments = append(assignments, column+` = CASE id`+strings.Repeat(` WHEN ? THEN ?`, rowCount)+` ELSE `+column+` END`)
		values = append(values, pairs[column]...)
	}
	return assignments, values
}
