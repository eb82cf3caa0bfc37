package pgstore

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// A finder implements [sqlbase.Lookup].
type finder struct {
	lookup lookup
	large  *atomic.Bool // the table has outgrown the small queries
}

func (f *finder) One(ctx context.Context, s *sqlbase.Session, id []byte) (entity.Record, error) {
	scan := func(rows *sql.Rows, record *entity.Record) error { return f.scan(rows, record) }
	return sqlbase.First(sqlbase.Query(ctx, s.Conn, scan, f.queries().one, id))
}

func (f *finder) Many(ctx context.Context, s *sqlbase.Session, ids []byte) ([]sqlbase.ReadResult, error) {
	type row struct {
		sqlbase.ReadResult
		position int
	}
	rows, err := sqlbase.Query(ctx, s.Conn, func(rows *sql.Rows, r *row) error {
		return f.scan(rows, &r.Record, &r.Omitted, &r.position)
	}, f.queries().many, ids)
	if err != nil {
		return nil, err
	}
	if len(rows) != len(ids)/idLen {
		return nil, errOtherResult
	}
	results := make([]sqlbase.ReadResult, len(rows))
	for _, r := range rows {
		results[r.position] = r.ReadResult
	}
	return results, nil
}

func (f *finder) queries() queries {
	if f.large.Load() {
		return f.lookup.large
	}
	return f.lookup.small
}

// scan reads the columns that all queries of a lookup have, and then the others into rest.
func (f *finder) scan(rows *sql.Rows, record *entity.Record, rest ...any) error {
	var standby, large bool
	if err := rows.Scan(append([]any{&record.State, &record.Meta, &record.Version, &standby, &large}, rest...)...); err != nil {
		return err
	}
	if standby {
		return errStandby
	}
	if large {
		f.large.Store(true)
	}
	return nil
}

// A lookup holds the queries of a [finder].
type lookup struct {
	// Planning each execution doubles its cost, and is unnecessary once the table is so large
	// that any plan uses the index.
	small, large queries
}

// Both queries return the state, the meta, the version, whether the server is a standby, and whether
// the table is large. For each key, many adds whether its record is omitted, and its position.
type queries struct{ one, many string }

// noColumn takes the place of a column that a lookup does not read.
const noColumn = "NULL::bytea"

func newLookup(t table, state, meta string) lookup {
	columns := state + ` AS state, ` + meta + ` AS meta, version`
	omitted := fmt.Sprintf(`coalesce(length(state), 0) + coalesce(length(meta), 0) > %d`, sqlbase.MaxBatchedRecord)
	variant := func(large, condition string) queries {
		// The joins yield a row for a missing key too, which a standby may not have received yet.
		return queries{
			one: filler(t)(`SELECT state, meta, coalesce(version, 0), pg_is_in_recovery(), ` + large + `
				FROM (SELECT 1) AS one LEFT JOIN (SELECT ` + columns + ` FROM {table} WHERE id = $1::bytea) AS t ON true WHERE ` + condition),

			// OFFSET keeps each key a lookup of its own. The subquery hides the number of keys, so that
			// one cached plan serves all batches.
			many: filler(t)(`SELECT CASE WHEN NOT ` + omitted + ` THEN state END, CASE WHEN NOT ` + omitted + ` THEN meta END,
					coalesce(version, 0), (SELECT pg_is_in_recovery()), (SELECT ` + large + `), ` + omitted + `, n
				FROM generate_series(0, (SELECT length($1::bytea) / 32 - 1)) AS n LEFT JOIN LATERAL (
					SELECT ` + columns + ` FROM {table} WHERE id = substring($1::bytea, n * 32 + 1, 32) OFFSET 0
				) AS t ON true WHERE ` + condition),
		}
	}
	return lookup{
		small: variant(`pg_relation_size({oid}) >= 256 * 1024`, "{replan}"),
		large: variant("true", "true"),
	}
}
