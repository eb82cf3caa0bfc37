package pgstore

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A requestTable implements [store.RequestTable].
type requestTable struct{ *TxStore }

func (t queueTable) Requests() store.RequestTable { return requestTable(t) }

// requestStatements holds the SQL of a [requestTable].
type requestStatements struct{ readRequests, writeRequests, eraseRequests, expireRequests string }

func newRequestStatements(fill func(string) string) requestStatements {
	return requestStatements{
		// A standby adds a row, because it may lack the others. The subquery hides the limit, so that the order
		// comes from the index even if the statistics do not know the key.
		readRequests: fill(`(SELECT name, content, moved, expires, substr(result, 1, $5::int), false FROM {requests}
				WHERE home = $1::bytea AND name BETWEEN $2::bytea AND $3::bytea AND {replan} ORDER BY name LIMIT (SELECT $4::int))
			UNION ALL SELECT NULL, NULL, 0, 0, NULL, true WHERE pg_is_in_recovery()`),
		writeRequests: fill(insertRequests("$1", "true")),
		eraseRequests: fill(`UPDATE {requests} SET result = substr(result, 1, 1)
			WHERE home = $1::bytea AND name BETWEEN $2::bytea AND $3::bytea AND moved <= $4::bigint AND length(result) > $5::int
			AND {bounded} AND {replan}`),
		expireRequests: fill(`DELETE FROM {requests} WHERE ctid = ANY (ARRAY(
				SELECT ctid FROM {requests} WHERE expires < $1::bigint ORDER BY expires LIMIT $2::int FOR UPDATE SKIP LOCKED
			)) AND {replan}`),
	}
}

// insertRequests returns a statement that writes the rows in a parameter which meet a condition.
func insertRequests(param, condition string) string {
	return `INSERT INTO {requests} (home, name, content, moved, expires, result)
		SELECT * FROM json_to_recordset(` + param + `::text::json)
			AS r (home bytea, name bytea, content bytea, moved bigint, expires bigint, result bytea)
		WHERE {bounded} AND ` + condition + ` ON CONFLICT (home, name)
		DO UPDATE SET content = excluded.content, moved = excluded.moved, expires = excluded.expires, result = excluded.result`
}

func (o *objects) addRequests(home []byte, rows []store.Request) {
	const format = `,{"home":"\\x%x","name":"\\x%x","content":"\\x%x","moved":%d,"expires":%d,"result":"\\x%x"}`
	for _, row := range rows {
		*o = fmt.Appendf(*o, format, sqlbase.RequestValues(home, row)...)
	}
}

func (t requestTable) Exists() bool { return t.schema.Current().Requests }

func (t requestTable) Read(ctx context.Context, q store.RequestQuery) ([]store.Request, error) {
	scan := func(rows *sql.Rows, r *store.Request) error {
		var standby bool
		err := sqlbase.ScanRequest(rows, r, &standby)
		if standby {
			return errStandby
		}
		return err
	}
	ctx = sqlbase.InGroup(ctx, sqlbase.RequestsGroup)
	rows, err := sqlbase.QueryAll(ctx, t.pool, scan, t.sql.readRequests, sqlbase.RowID(q.Kind, q.Key), q.First, q.Last, q.Limit, q.MaxResult)
	return rows, wrap("read request IDs", err)
}

func (t requestTable) Write(ctx context.Context, kind, key string, rows []store.Request) error {
	var list objects
	list.addRequests(sqlbase.RowID(kind, key), rows)
	_, err := t.pool.Exec(ctx, t.sql.writeRequests, list.arg())
	return wrap("write request IDs", err)
}

func (t requestTable) Erase(ctx context.Context, kind, key string, e store.Erasure) error {
	_, err := t.pool.Exec(ctx, t.sql.eraseRequests, sqlbase.RowID(kind, key), e.First, e.Last, int64(e.LastMoved), e.MaxResult)
	return wrap("erase replies", err)
}

func (t requestTable) Expire(ctx context.Context, before store.AlarmTime) (int, error) {
	deleted, err := t.pool.ExecCount(ctx, t.sql.expireRequests, int64(before), store.MaxRequestRows)
	return int(deleted), wrap("delete request IDs", err)
}
