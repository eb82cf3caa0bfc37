package mysqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

var requestsTable = table{
	name: "{requests}", suffix: sqlbase.RequestsSuffix, home: "home", columns: `home, name, content, moved, expires, result`,
	replace: replacing("content", "moved", "expires", "result"),
}

// shardedRequests implements [store.RequestTable]. The rows of a key are on the shard of its state.
type shardedRequests struct{ *Store }

func (t shardedQueue) Requests() store.RequestTable { return shardedRequests(t) }

func (t shardedRequests) Exists() bool { return t.schema.Current().Requests }

func (t shardedRequests) Read(ctx context.Context, q store.RequestQuery) ([]store.Request, error) {
	const statement = `SELECT name, content, moved, expires, LEFT(result, ?) FROM {requests} FORCE INDEX (PRIMARY)
		WHERE home = ? AND name BETWEEN ? AND ? ORDER BY name LIMIT ?`
	sh, err := t.shards.route(q.Kind, q.Key)
	if err != nil {
		return nil, wrap("read request IDs", err)
	}
	scan := func(rows *sql.Rows, r *store.Request) error { return sqlbase.ScanRequest(rows, r) }
	rows, err := sh.read(sqlbase.InGroup(ctx, sqlbase.RequestsGroup), current(func(c conn) ([]store.Request, error) {
		return c.query(scan, statement, q.MaxResult, sqlbase.RowID(q.Kind, q.Key), q.First, q.Last, q.Limit)
	}))
	return rows, wrap("read request IDs", err)
}

func (t shardedRequests) Write(ctx context.Context, kind, key string, rows []store.Request) error {
	sh, err := t.shards.route(kind, key)
	if err != nil {
		return wrap("write request IDs", err)
	}
	values := appendRequests(nil, sqlbase.RowID(kind, key), rows)
	_, err = sh.change(ctx, func(c conn) (struct{}, error) {
		return struct{}{}, c.insert(requestsTable, values, requestsTable.replace)
	})
	return wrap("write request IDs", err)
}

func (t shardedRequests) Erase(ctx context.Context, kind, key string, e store.Erasure) error {
	const statement = `UPDATE {requests} FORCE INDEX (PRIMARY) SET result = LEFT(result, 1)
		WHERE home = ? AND name BETWEEN ? AND ? AND moved <= ? AND LENGTH(result) > ?`
	sh, err := t.shards.route(kind, key)
	if err != nil {
		return wrap("erase replies", err)
	}
	_, err = sh.change(ctx, func(c conn) (int, error) {
		return c.exec(statement, sqlbase.RowID(kind, key), e.First, e.Last, int64(e.LastMoved), e.MaxResult)
	})
	return wrap("erase replies", err)
}

func (t shardedRequests) Expire(ctx context.Context, before store.AlarmTime) (deleted int, _ error) {
	counts, err := t.shards.askAll(ctx, func(ctx context.Context, sh *shard) (int, error) {
		// A search that took locks could lock the gaps into which commits insert.
		statement := `SELECT name, home FROM {requests} FORCE INDEX (by_expiry) WHERE expires < ?` + sh.within(requestsTable) + ` ORDER BY expires LIMIT ?`
		expired, err := sh.read(ctx, func(c conn) ([]ref, error) {
			return c.query(scanRequestRef, statement, int64(before), store.MaxRequestRows)
		})
		if len(expired) == 0 {
			return 0, err
		}
		return sh.change(ctx, func(c conn) (int, error) { return c.removeRequests(expired, before) })
	})
	for _, n := range counts {
		deleted += n
	}
	return deleted, wrap("delete request IDs", err)
}

// removeRequests deletes the rows that are not locked, unless a commit has renewed them.
func (c conn) removeRequests(refs []ref, before store.AlarmTime) (int, error) {
	condition, args := whereExpired(refs, before)
	locked, err := c.query(scanRequestRef, `SELECT name, home FROM {requests} FORCE INDEX (PRIMARY)`+condition+string(skipLocked), args...)
	if len(locked) == 0 {
		return 0, err
	}
	condition, args = whereExpired(locked, before)
	return c.exec(fmt.Sprintf(c.delete, requestsTable.name, quote(c.config.Table+requestsTable.suffix))+condition, args...)
}

func whereExpired(refs []ref, before store.AlarmTime) (condition string, args []any) {
	args = []any{int64(before)}
	for _, r := range refs {
		args = append(args, []byte(r.home), []byte(r.id))
	}
	pairs := strings.Repeat(",(?,?)", len(refs))[1:]
	return ` WHERE expires < ? AND (home, name) IN (` + pairs + `)`, args
}

func scanRequestRef(rows *sql.Rows, r *ref) error { return rows.Scan(&r.id, &r.home) }

func (b *batch) writeRequests() error {
	var values [][]any
	for _, w := range b.writes {
		values = appendRequests(values, w.ID[:], w.Requests)
	}
	return b.insert(requestsTable, values, requestsTable.replace)
}

func appendRequests(values [][]any, home []byte, rows []store.Request) [][]any {
	for _, row := range rows {
		values = append(values, sqlbase.RequestValues(home, row))
	}
	return values
}
