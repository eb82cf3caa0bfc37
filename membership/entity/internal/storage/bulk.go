package storage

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
