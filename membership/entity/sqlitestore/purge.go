package sqlitestore

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// purgeRows is the number of rows in a page of a purge. Their removal blocks every commit.
const purgeRows = 500

// purgeStatements holds the SQL of [Store.Purge]. In both, ?3 is the time before which a key must have been deleted.
type purgeStatements struct{ findDeleted, purge string }

func newPurgeStatements(fill func(string) string) purgeStatements {
	return purgeStatements{
		findDeleted: fill(`SELECT key, ifnull(deleted < ?3, 0) FROM {table} WHERE kind = {kind} AND key >= {key} ORDER BY key LIMIT ?4`),

		// A version that is ahead of the clock would not grow if the key were created again.
		purge: fill(`DELETE FROM {table} WHERE kind = {kind} AND key = {key} AND length(state) = 0 AND deleted < ?3 AND version < ?3
			AND NOT EXISTS (SELECT 1 FROM {queue} WHERE id = ?4)`),
	}
}

// Purge implements [entity.Purger]. It searches one page for keys that were deleted more than age ago, and takes the
// write lock only to remove them.
func (s *Store) Purge(ctx context.Context, kind, cursor string, age time.Duration) (purged int, next string, err error) {
	type row struct {
		key string
		old bool // the key was deleted before the cutoff
	}
	cutoff := now() - age.Microseconds()

	// The cursor is the first key of a page. The query returns live keys too, so that a page examines a bounded number
	// of rows. It reads one extra row, whose key is the next cursor.
	scan := func(rows *sql.Rows, r *row) error { return rows.Scan(&r.key, &r.old) }
	rows, err := s.query(ctx, s.sql.findDeleted, []any{[]byte(kind), []byte(cursor), cutoff, purgeRows + 1}, smallResults, scan)
	if err != nil {
		return 0, "", wrap("purge", err)
	}
	if len(rows) > purgeRows {
		rows, next = rows[:purgeRows], rows[purgeRows].key
	}
	rows = slices.DeleteFunc(rows, func(r row) bool { return !r.old })
	if len(rows) == 0 {
		return 0, next, nil
	}

	withDocuments, err := s.hasDocuments(ctx)
	if err != nil {
		return 0, "", wrap("purge", err)
	}

	// The statement checks each key again, because it may have been written since the search. It also keeps a key
	// whose alarm is still in the queue.
	err = s.update(ctx, func(tx *transaction) error {
		for _, r := range rows {
			removed, err := tx.exec(s.sql.purge, []byte(kind), []byte(r.key), cutoff, sqlbase.AlarmID(kind, r.key))
			if removed && withDocuments {
				err = s.writeDocument(tx, kind, r.key, nil) // deletes the document
			}
			if err != nil {
				return err
			}
			if removed {
				purged++
			}
		}
		return nil
	})
	if err != nil {
		return 0, "", wrap("purge", err)
	}
	return purged, next, nil
}
