package pgstore

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/hex"
	"log/slog"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

const (
	// kindIndex lists the columns of the index for scans, as the server prints them.
	kindIndex = `(substr(kind, 1, 64), id)`

	// hasKindIndex reports whether the table $1 has that index, under any name. A concurrent build
	// that is running or has failed leaves an invalid one. Without the CASE, the server would lock and
	// describe every index of the database.
	hasKindIndex = `SELECT EXISTS (SELECT FROM pg_index WHERE indrelid = to_regclass($1) AND indisvalid
		AND CASE indrelid WHEN to_regclass($1) THEN pg_get_indexdef(indexrelid) END LIKE '% btree ` + kindIndex + `')`
)

// scanStatements holds the SQL of [Store.Scan]. Both queries return a kind's rows in the order of their
// IDs, so they share their cursors.
type scanStatements struct {
	scanKind  string // needs the index
	scanTable string
	scanned   string // the quoted name of the table
}

func newScanStatements(t table) scanStatements {
	// The last examined row is returned even if it is unwanted, for the cursor. The planner cannot see
	// the limit, so it reads an index in order even if its statistics promise few rows.
	scan := func(condition, order string) string {
		return filler(t)(`SELECT id, key, CASE WHEN size > 0 THEN state END, n = 4096 FROM (
				SELECT *, row_number() OVER w AS n, sum(size) OVER w - size AS before FROM (
					SELECT id, key, state, substr(kind, 1, 64) AS prefix,
						CASE WHEN kind = $2::bytea AND length(state) > 0 THEN length(key) + length(state) ELSE 0 END AS size
					FROM {table} WHERE ` + condition + ` AND {replan} ORDER BY ` + order + ` LIMIT (SELECT 4096)
				) AS examined WINDOW w AS (ORDER BY ` + order + ` ROWS UNBOUNDED PRECEDING)
			) AS numbered WHERE (size > 0 OR n = 4096) AND before < $4 ORDER BY ` + order + ` LIMIT $3`)
	}
	// With an equality on the prefix, the primary key would have the right order too.
	const prefix = `substr($2::bytea, 1, 64)`
	return scanStatements{
		scanKind:  scan(kindIndex+` > (`+prefix+`, $1::bytea) AND substr(kind, 1, 64) <= `+prefix, "prefix, id"),
		scanTable: scan(`id > $1::bytea`, "id"),
		scanned:   t.quoted(""),
	}
}

// Scan implements [entity.Scanner]. One page examines at most 4,096 rows, and ends at 4 MiB.
// If the table lacks the index on kinds, a complete scan reads the rows of every kind.
func (s *Store) Scan(ctx context.Context, kind, cursor string, limit int) (page []entity.Entry, next string, err error) {
	after, err := sqlbase.ParseCursor(cursor, limit)
	if err != nil {
		return nil, "", wrap("scan", err)
	}

	// An operator may add the index on kinds while the store is open, so the first page looks for it again.
	if cursor == "" {
		if err := s.findIndex(ctx); err != nil {
			return nil, "", wrap("scan", err)
		}
	}
	query := s.sql.scanTable
	if s.indexed.Load() {
		query = s.sql.scanKind
	}

	type row struct {
		id, key, state []byte
		last           bool // the query has examined its limit of 4,096 rows, and this row is the last of them
	}
	rows, err := sqlbase.QueryAll(ctx, s.pool, func(rows *sql.Rows, r *row) error {
		return rows.Scan(&r.id, &r.key, &r.state, &r.last)
	}, query, blob(after), blob([]byte(kind)), limit, sqlbase.PageBytes)

	// The query ends at a limit on the examined rows, on the entries or on their bytes. The row that reaches a limit
	// becomes the next cursor. If no row does, the scan is complete. A row without a state is there only for the cursor,
	// so a page may be empty although the scan continues.
	size := 0
	for _, r := range rows {
		if len(r.state) > 0 {
			page = append(page, entity.Entry{Key: string(r.key), State: r.state})
			size += len(r.key) + len(r.state)
		}
		if r.last || len(page) == limit || size >= sqlbase.PageBytes {
			next = hex.EncodeToString(r.id)
		}
	}
	return page, next, wrap("scan", err)
}

// findIndex updates s.indexed.
func (s *Store) findIndex(ctx context.Context) error {
	indexed, err := sqlbase.QueryOne(ctx, s.pool, sqlbase.ScanValue[bool], hasKindIndex, s.sql.scanned)
	if err == nil {
		s.indexed.Store(indexed)
	}
	return err
}

// adviseIndex logs how to add the index on kinds, if the table is known to lack it. The store does not
// build it, because that needs ownership of the table, and either blocks writes or waits for every
// open transaction.
func (s *Store) adviseIndex(ctx context.Context, t table, c Config) {
	if s.findIndex(ctx) != nil || s.indexed.Load() {
		return
	}
	cmp.Or(c.Logger, slog.Default()).Warn("the entity table has no index on kinds, so a scan reads the rows of every kind; "+
		"its owner can add the index while hosts run", "statement", `CREATE INDEX CONCURRENTLY ON `+t.quoted("")+` `+kindIndex)
}
