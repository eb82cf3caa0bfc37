package store

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// MaxArcs limits the arcs of one [ReadyQuery].
const MaxArcs = 256

// A QueueTable is the queue of one of this module's stores with the status columns. Together with [Leases],
// whose Upcoming polls it, it is all that the scheduler needs. It is safe for concurrent use.
//
// A header is a [Row] without Body and Error. Times are those of the store, in whole microseconds.
type QueueTable interface {
	// Check reads the catalog, and returns "" if the other methods can be used. Otherwise it tells
	// the operator what the database lacks, and how to add it. A host calls it at its start, each
	// minute while something is lacking, and after an error of another method.
	Check(ctx context.Context) (lacks string, err error)

	// Scheduled returns the headers of rows that have no position, in the order of Due, and the
	// store's time.
	Scheduled(ctx context.Context, q ScheduledQuery) (headers []Row, now time.Time, err error)

	// Ready returns the headers of rows whose positions lie in some arcs, in the order of Pos and
	// Due, and the store's time. It includes rows that are not due.
	Ready(ctx context.Context, q ReadyQuery) (headers []Row, now time.Time, err error)

	// Held returns the headers of the rows for which [HeldQuery.Matches] holds, in no order, and
	// the store's time. It reads no row that merely waits for its time, however many are about to
	// be due.
	Held(ctx context.Context, q HeldQuery) (headers []Row, now time.Time, err error)

	// Change is like Leases.Reschedule. It returns the headers of the changed rows with their new
	// values, and with the bodies that were requested.
	Change(ctx context.Context, changes []Change) ([]Row, error)

	// List is like Queue.Pending, and returns whole rows.
	List(ctx context.Context, kind string, limit int) ([]Row, error)

	// Window returns the headers of the rows in a range of Due, with or without a position, in the
	// order of Due, and the store's time. It reads no more rows than it returns.
	Window(ctx context.Context, q WindowQuery) (headers []Row, now time.Time, err error)

	// Complete returns the whole rows of some headers that have their errors, in no order. It may
	// omit a row that has been deleted.
	Complete(ctx context.Context, headers []Row) ([]Row, error)

	// Measure examines the first [MaxCount] messages, and as many alarms, whose Created has come,
	// in that order. It counts the [Parked] ones only as such. The ages are the greatest of
	// [Row.Age]. For a row whose stored status is outdated, it may assume StatusRunning.
	Measure(ctx context.Context, kind string) (Backlog, error)
}

// A Finder is a [QueueTable] that finds rows by their IDs.
type Finder interface {
	// Find returns the headers of the rows that exist, each with its Error. It returns none if the
	// database has no such columns.
	Find(ctx context.Context, ids []string) ([]Row, error)
}

// A ScheduledQuery selects rows for [QueueTable.Scheduled].
type ScheduledQuery struct {
	Kind   string
	From   time.Time     // the earliest Due, or the zero time
	Within time.Duration // from now until the latest Due
	Newest bool          // reverses the order
	Limit  int
}

// A WindowQuery selects rows for [QueueTable.Window].
type WindowQuery struct {
	ScheduledQuery
	Errors bool // adds the last error to each header
}

// A ReadyQuery selects rows for [QueueTable.Ready].
type ReadyQuery struct {
	Kind  string
	Arcs  []Arc     // 1 to MaxArcs, disjoint and ascending
	From  time.Time // the earliest Due, or the zero time; it spares the store the rows that are deleted
	Limit int       // of all arcs together

	// PerArc, unless it is 0, limits the rows of each arc. The store does not read the rest of a
	// backlog.
	PerArc int
}

// ArcLimit returns the greatest number of rows that one arc contributes.
func (q ReadyQuery) ArcLimit() int { return max(cmp.Or(q.PerArc, q.Limit), 0) }

// Select applies the arcs and both limits to rows that are in the order of the result.
func (q ReadyQuery) Select(rows []Row) (selected []Row) {
	for _, arc := range q.Arcs {
		for len(rows) > 0 && rows[0].Pos < arc.First {
			rows = rows[1:]
		}
		selected = append(selected, rows[:min(arc.Leading(rows), q.ArcLimit())]...)
	}
	return selected[:min(len(selected), max(q.Limit, 0))]
}

// MaxHeldKeys limits the keys of one [HeldQuery].
const MaxHeldKeys = 256

// A HeldQuery selects the rows that hosts may be running, for [QueueTable.Held].
type HeldQuery struct {
	Kind   string
	Within time.Duration // from now until the latest end of a lease

	// Unleased adds the messages that were sent less than [SendDelay] ago. Their owners run them
	// without a lease.
	Unleased bool

	// Keys, unless it is empty, omits the rows of all other keys.
	Keys []string
}

// Matches reports whether q selects a row of its kind at the store's time now.
func (q HeldQuery) Matches(r *Row, now time.Time) bool {
	otherKey := len(q.Keys) > 0 && !slices.Contains(q.Keys, r.Key)
	if otherKey || !r.Due.After(now) {
		return false
	}
	if r.Attempts > 0 {
		status, _ := decodeMark(r.Due, r.Attempts)
		return status == StatusRunning && r.Due.Sub(now) <= q.Within
	}
	justSent := !r.IsAlarm() && !r.Created.After(now) && now.Sub(r.Created) <= SendDelay
	return q.Unleased && justSent
}

// An Arc is the positions from First to Last, inclusive. It does not wrap around.
type Arc struct{ First, Last int64 }

// Leading counts the rows before the first one that lies beyond the arc.
func (a Arc) Leading(rows []Row) (n int) {
	for n < len(rows) && rows[n].Pos <= a.Last {
		n++
	}
	return n
}

// A Change is a conditional change of one row. It always sets the row's StatusDue to its new Due.
type Change struct {
	QueueChange

	// IfScheduled adds the condition that the row has no position.
	IfScheduled bool

	// Due, unless it is zero, is the exact new Due. Delay and Mark are then ignored.
	Due time.Time

	// Punctual forbids lengthening the Delay of a postponed row. [Encode] may otherwise add up to a
	// second.
	Punctual bool

	// These are the row's new values.
	Pos     int64
	Status  Status
	Crashes int

	// SetError replaces the last error with Error, which is stored as NULL if it is empty. It is
	// valid UTF-8 of at most MaxErrorLen bytes, without U+0000.
	SetError bool
	Error    string
}
