package pgstore

import (
	"context"
	"database/sql"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// purgeStatements holds the SQL of [TxStore.Purge]. As for a scan, only deletedOfKind needs the index on kinds.
type purgeStatements struct{ deletedOfKind, deletedOfTable, purge, purgeWithDocuments string }

func newPurgeStatements(fill func(string) string) purgeStatements {
	// find returns the first $3 rows after the ID $1, and whether each is a deleted key of the kind $2.
	find := func(condition, order string) string {
		return fill(`SELECT encode(id, 'hex'), kind = $2::bytea AND deleted IS NOT NULL FROM {table}
			WHERE ` + condition + ` AND {replan} ORDER BY ` + order + ` LIMIT (SELECT $3::bigint)`)
	}
	const prefix = `substr($2::bytea, 1, 64)`
	const cutoff = `(now() - $2::bigint * interval '1 microsecond')`

	// The statement waits for no lock, so it cannot deadlock with a batch of commits. A version that is
	// ahead of the clock would not grow if the key were created again.
	purge := fill(`DELETE FROM {table} WHERE id = ANY (ARRAY(
			SELECT id FROM {table} AS t WHERE id = ANY (ARRAY(SELECT decode(unnest(string_to_array($1::text, ',')), 'hex')))
			AND length(state) = 0 AND deleted < ` + cutoff + ` AND version < ` + micros(cutoff) + `
			AND (SELECT true FROM {queue} AS q WHERE q.id = encode(t.id, 'hex')) IS NULL FOR UPDATE SKIP LOCKED
		)) AND {replan}`)
	return purgeStatements{
		deletedOfKind:  find(kindIndex+` > (`+prefix+`, $1::bytea) AND substr(kind, 1, 64) <= `+prefix, "substr(kind, 1, 64), id"),
		deletedOfTable: find(`id > $1::bytea`, "id"),
		purge:          purge,
		purgeWithDocuments: `WITH purged AS (` + purge + fill(` RETURNING id),
			cleared AS (DELETE FROM {docs} WHERE id = ANY (ARRAY(SELECT id FROM purged))) SELECT id FROM purged`),
	}
}

// Purge implements [entity.Purger]. It needs the DELETE privilege on the table of states. One page examines
// 2,000 rows, which belong to any kind if the table lacks the index on kinds.
func (s *TxStore) Purge(ctx context.Context, kind, cursor string, age time.Duration) (purged int, next string, err error) {
	ids, next, err := s.findDeleted(ctx, kind, cursor)
	if err != nil || len(ids) == 0 {
		return 0, next, wrap("purge", err)
	}
	statement := s.sql.purge
	switch exists, err := s.hasDocuments(ctx); {
	case err != nil:
		return 0, "", wrap("purge", err)
	case exists:
		statement = s.sql.purgeWithDocuments
	}
	n, err := s.pool.ExecCount(ctx, statement, strings.Join(ids, ","), age.Microseconds())
	return int(n), next, wrap("purge", err)
}

// findDeleted examines the page of rows that follows cursor, and returns the hexadecimal IDs of the kind's deleted keys.
// The result next is the cursor of the following page, or empty after the last page.
func (s *TxStore) findDeleted(ctx context.Context, kind, cursor string) (ids []string, next string, err error) {
	after, err := hex.DecodeString(cursor)
	if err != nil {
		return nil, "", fmt.Errorf("invalid cursor %.80q", cursor)
	}

	// With the optional index on kinds, the query skips the rows of other kinds. An operator may add that index while
	// the store is open, so the first page of each purge calls findIndex to update s.indexed.
	if cursor == "" {
		if err := s.findIndex(ctx); err != nil {
			return nil, "", err
		}
	}
	query := s.sql.deletedOfTable
	if s.indexed.Load() {
		query = s.sql.deletedOfKind
	}

	type row struct {
		id      string
		deleted bool
	}
	scan := func(rows *sql.Rows, r *row) error { return rows.Scan(&r.id, &r.deleted) }
	rows, err := sqlbase.QueryAll(ctx, s.pool, scan, query, blob(after), blob([]byte(kind)), sqlbase.BulkRows)

	// The rows include live keys, so that the cursor also advances through a page without a deleted key. After an
	// error, there are no rows.
	for _, r := range rows {
		if r.deleted {
			ids = append(ids, r.id)
		}
	}
	if len(rows) == sqlbase.BulkRows {
		next = rows[len(rows)-1].id
	}
	return ids, next, err
}
