package sqlbase

import "github.com/clusterluck/clusterluck/membership/entity"

// BulkRows is the number of rows at which a page of an [entity.BulkStore] ends, unless it has reached
// [PageBytes] before.
const BulkRows = 2000

// QueueID returns the ID under which a row of another store is written.
func QueueID(m *entity.Message) string {
	if m.Method == "" {
		return AlarmID(m.Kind, m.Key)
	}
	return m.ID
}

// Prefix returns the first rows, until there are limit of them or their sizes have reached bytes.
func Prefix[T any](rows []T, limit, bytes int, size func(T) int) []T {
	for i, row := range rows {
		if i >= limit || bytes <= 0 {
			return rows[:i]
		}
		bytes -= size(row)
	}
	return rows
}

// Chunks splits rows with [Prefix]. Both limits must be positive.
func Chunks[T any](rows []T, limit, bytes int, size func(T) int) (chunks [][]T) {
	for len(rows) > 0 {
		chunk := Prefix(rows, limit, bytes, size)
		chunks = append(chunks, chunk)
		rows = rows[len(chunk):]
	}
	return chunks
}
