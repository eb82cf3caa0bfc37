package sqlbase

import (
	"cmp"
	"database/sql"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// EnqueuedPos returns the position with which Enqueue stores m.
func EnqueuedPos(m *entity.Message) int64 {
	if m.Due.After(time.Now()) {
		return store.NoPosition
	}
	return store.Position(m.Key, false)
}

// Target returns the ID of the row that c names.
func Target(c *store.Change) string { return ChangedID(entity.QueueChange(c.QueueChange)) }

// Matches reports whether the conditions of c hold for a row.
func Matches(c *store.Change, r *store.Row) bool {
	if c.IfScheduled && r.Pos != store.NoPosition {
		return false
	}
	return Applies(entity.QueueChange(c.QueueChange), (*entity.Message)(&r.Message))
}

// NewDue returns the Due that c gives its row at the time now. Both are in Unix microseconds.
func NewDue(c *store.Change, now int64) int64 {
	if !c.Due.IsZero() {
		return c.Due.UnixMicro()
	}
	return ChangedDue(entity.QueueChange(c.QueueChange), now)
}

// Apply gives a header the values of c at the time now.
func Apply(c *store.Change, r *store.Row, now int64) {
	r.Due = time.UnixMicro(NewDue(c, now))
	r.Attempts = c.Attempts
	r.Pos = c.Pos
	r.Status = c.Status
	r.StatusDue = r.Due
	r.Crashes = c.Crashes
}

// LeaseEnds returns the times of [store.LeaseOffsets] at the time now. All are in Unix microseconds.
func LeaseEnds(within time.Duration, now int64) []int64 {
	second := now - now%time.Second.Microseconds()
	ends := store.LeaseOffsets(within)
	for i := range ends {
		ends[i] += second
	}
	return ends
}

// ScheduledOrder returns the order of the rows of q.
func ScheduledOrder(q store.ScheduledQuery) func(a, b store.Row) int {
	if q.Newest {
		return func(a, b store.Row) int { return b.Due.Compare(a.Due) }
	}
	return func(a, b store.Row) int { return a.Due.Compare(b.Due) }
}

// ReadyOrder is the order of the rows of a [store.ReadyQuery].
func ReadyOrder(a, b store.Row) int { return cmp.Or(cmp.Compare(a.Pos, b.Pos), a.Due.Compare(b.Due)) }

// CreatedOrder is the order of the rows of [store.QueueTable.List].
func CreatedOrder(a, b store.Row) int { return a.Created.Compare(b.Created) }

// ScanRow scans the columns id, kind, key, method, size, created, due, attempts, pos, status, status_due,
// crashes, last_error and body. Times are Unix microseconds. A header has NULL in the last two.
func ScanRow(rows *sql.Rows, r *store.Row) error {
	var created, due int64
	var statusDue sql.NullInt64
	var kind, key, method, status, lastError sql.NullString // some drivers return an empty blob as NULL
	err := rows.Scan(&r.ID, &kind, &key, &method, &r.Size, &created, &due, &r.Attempts,
		&r.Pos, &status, &statusDue, &r.Crashes, &lastError, &r.Body)
	r.Kind, r.Key, r.Method = kind.String, key.String, method.String
	r.Created, r.Due = time.UnixMicro(created), time.UnixMicro(due)
	r.Status, r.Error = store.Status(status.String), lastError.String
	if statusDue.Valid {
		r.StatusDue = time.UnixMicro(statusDue.Int64)
	}
	return err
}

// NullIfEmpty returns the argument that stores a status or an error.
func NullIfEmpty[T ~string](text T) any {
	if text == "" {
		return nil
	}
	return string(text)
}

// IDs returns the IDs of some rows.
func IDs(rows []store.Row) []string {
	ids := make([]string, len(rows))
	for i, r := range rows {
		ids[i] = r.ID
	}
	return ids
}
