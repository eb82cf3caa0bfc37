package mysqlstore

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/sqlbase"
)

// A lookup implements [sqlbase.Lookup]. The fields one and many are the columns to select for a single key and for a
// batch of keys. Each lists three SQL expressions: the state, the metadata, and whether both are omitted because the
// record is too large for a batch.
type lookup struct {
	shard     *shard
	one, many string
}

func recordLookup(sh *shard) lookup {
	many := fmt.Sprintf(`IF(size > %[1]d, NULL, state), IF(size > %[1]d, NULL, meta), size > %[1]d`, sqlbase.MaxBatchedRecord)
	return lookup{shard: sh, one: `state, meta, 0`, many: many}
}

func versionLookup(sh *shard) lookup {
	const none = `NULL AS state, NULL AS meta, 0`
	return lookup{shard: sh, one: none, many: none}
}

func (l lookup) One(ctx context.Context, s *sqlbase.Session, id []byte) (entity.Record, error) {
	result, err := sqlbase.First(l.shard.conn(ctx, s).lookUp(l.one, id))
	return result.Record, err
}

func (l lookup) Many(ctx context.Context, s *sqlbase.Session, ids []byte) ([]sqlbase.ReadResult, error) {
	return l.shard.conn(ctx, s).lookUp(l.many, ids)
}

// lookUp returns a result for each of the concatenated IDs. An ID without a row gets the zero result. The argument
// columns has the three SQL expressions that [lookup] describes.
func (c conn) lookUp(columns string, ids []byte) ([]sqlbase.ReadResult, error) {
	// An ID may occur several times, but the query returns its row once. So record the indexes at which each ID occurs.
	var args []any
	positions := make(map[string][]int)
	for id := range slices.Chunk(ids, idLen) {
		positions[string(id)] = append(positions[string(id)], len(args))
		args = append(args, id)
	}

	results := make([]sqlbase.ReadResult, len(args))

	// The query's last column, {stale}, is true on a replica unless Config.AllowReadOnly is set. Scanning a true value
	// into primary{} fails the query.
	//
	// c.lookup is the SQL between FROM and the condition. On a single server it is an outer join, which yields a row
	// with a NULL ID if no ID has a row. That row fills no result, but still has the column {stale}.
	_, err := c.query(func(rows *sql.Rows, _ *struct{}) error {
		var id, state, meta sql.RawBytes
		var version sql.NullInt64
		var omitted sql.NullBool
		if err := rows.Scan(&id, &version, &state, &meta, &omitted, primary{}); err != nil {
			return err
		}
		for _, i := range positions[string(id)] { // each result gets its own copies, which its caller may change
			record := entity.Record{State: bytes.Clone(state), Meta: bytes.Clone(meta), Version: uint64(version.Int64)}
			results[i] = sqlbase.ReadResult{Record: record, Omitted: omitted.Bool}
		}
		return nil
	}, `SELECT id, version, `+columns+`, {stale} FROM `+c.lookup+` id IN `+params(len(args)), args...)
	if err != nil {
		return nil, err
	}
	return results, nil
}
