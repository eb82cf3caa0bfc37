package sqlbase

import (
	"database/sql"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// RequestsGroup is the name of [InGroup] for the reads of request IDs. No kind has it.
const RequestsGroup = "$requests"

// ScanRequest scans the columns name, content, moved, expires and result, with times in Unix microseconds, and
// any further ones into rest.
func ScanRequest(rows *sql.Rows, r *store.Request, rest ...any) error {
	var name, content sql.RawBytes
	columns := []any{&name, &content, (*int64)(&r.Moved), (*int64)(&r.Expires), &r.Result}
	err := rows.Scan(append(columns, rest...)...)
	copy(r.ID.Name[:], name)
	copy(r.ID.Content[:], content)
	return err
}

// RequestValues returns the [RowID] of a key, followed by the columns of [ScanRequest].
func RequestValues(home []byte, r store.Request) []any {
	return []any{home, r.ID.Name[:], r.ID.Content[:], int64(r.Moved), int64(r.Expires), r.Result}
}
