package sqlitestore

import (
	"context"
	"database/sql"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A requestTable implements [store.RequestTable].
type requestTable struct{ *Store }

func (t queueTable) Requests() store.RequestTable { return requestTable(t) }

// requestStatements holds the SQL of a [requestTable].
type requestStatements struct{ readRequests, writeRequest, eraseRequests, expireRequests string }

func newRequestStatements(fill func(string) string) requestStatements {
	return requestStatements{
		readRequests: fill(`SELECT name, content, moved, expires, substr(result, 1, ?5) FROM {requests}
			WHERE home = ?1 AND name BETWEEN ?2 AND ?3 ORDER BY name LIMIT ?4`),
		eraseRequests: fill(`UPDATE {requests} SET result = substr(result, 1, 1)
			WHERE home = ?1 AND name BETWEEN ?2 AND ?3 AND moved <= ?4 AND length(result) > ?5`),
		writeRequest:   fill(`REPLACE INTO {requests} (home, name, content, moved, expires, result) VALUES (?1, ?2, ?3, ?4, ?5, ?6)`),
		expireRequests: fill(`DELETE FROM {requests} WHERE rowid IN (SELECT rowid FROM {requests} WHERE expires < ?1 ORDER BY expires LIMIT ?2)`),
	}
}

func (t requestTable) Exists() bool { return t.schema.Current().Requests }

func (t requestTable) Read(ctx context.Context, q store.RequestQuery) ([]store.Request, error) {
	args := []any{sqlbase.RowID(q.Kind, q.Key), q.First, q.Last, q.Limit, q.MaxResult}
	scan := func(rows *sql.Rows, r *store.Request) error { return sqlbase.ScanRequest(rows, r) }
	rows, err := t.Store.query(ctx, t.sql.readRequests, args, false, scan)
	return rows, wrap("read request IDs", err)
}

func (t requestTable) Write(ctx context.Context, kind, key string, rows []store.Request) error {
	err := t.update(ctx, func(tx *transaction) error { return t.writeRequests(tx, sqlbase.RowID(kind, key), rows) })
	return wrap("write request IDs", err)
}

func (t requestTable) Erase(ctx context.Context, kind, key string, e store.Erasure) error {
	err := t.update(ctx, func(tx *transaction) error {
		_, err := tx.exec(t.sql.eraseRequests, sqlbase.RowID(kind, key), e.First, e.Last, int64(e.LastMoved), e.MaxResult)
		return err
	})
	return wrap("erase replies", err)
}

func (t requestTable) Expire(ctx context.Context, before store.AlarmTime) (int, error) {
	var deleted int64
	err := t.update(ctx, func(tx *transaction) (err error) {
		deleted, err = tx.change(t.sql.expireRequests, int64(before), store.MaxRequestRows)
		return err
	})
	return int(deleted), wrap("delete request IDs", err)
}

func (s *Store) writeRequests(tx *transaction, home []byte, rows []store.Request) error {
	for _, row := range rows {
		if _, err := tx.exec(s.sql.writeRequest, sqlbase.RequestValues(home, row)...); err != nil {
			return err
		}
	}
	return nil
}
