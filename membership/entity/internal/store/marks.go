package store

import "time"

// This file alone knows the marks by which a queue without the status columns holds a status. A mark is the
// microseconds past the second of a row's Due; see entity.QueueChange. Any other change of Due erases it, as
// when an operator retries the row. Hosts write marks in a queue with those columns too, because hosts
// behind a wrapper may share the queue.

// The marks are part of the stored format.
const (
	markRunning   = 731_400 // plus the earlier crashes
	markCrashed   = 731_410 // plus the crashes
	markPoison    = 731_420 // parked because of its crashes
	markPostponed = 731_430
)

// LongPostponement is the least delay of an entity.RetryAfter that gets a mark, which adds up to a second.
const LongPostponement = 30 * time.Second

// SendDelay is the time from the commit of a message until its first Due.
const SendDelay = 2 * time.Second

// MaxCrashes is the number of crashes at which a row is parked.
const MaxCrashes = 4

const (
	year = 365 * 24 * time.Hour

	// ParkDelay is the delay that parks a row. It needs nothing of a store: no host
	// takes the row, a copy keeps it, and an operator's retry makes it due like any other.
	ParkDelay = 250 * year

	// ParkedBeyond is the distance of a Due beyond which a row counts as parked. It allows for the time that has
	// passed since the parking.
	ParkedBeyond = ParkDelay - 50*year
)

// Parked reports whether a row with the given values waits for an operator. An alarm that is merely set
// for a distant time has no attempts.
func Parked(due time.Time, attempts int) bool {
	return attempts > 0 && time.Until(due) > ParkedBeyond
}

// ParkedQuery returns the query for the first parked rows of a kind. It also matches distant alarms.
func ParkedQuery(kind string) QueueQuery {
	return QueueQuery{Kinds: []string{kind}, From: time.Now().Add(ParkedBeyond), Within: ParkDelay + year, Limit: MaxCount}
}

// Encode returns c with the Delay and the Mark that show its status to a reader that has only the row's Due.
func Encode(c Change) Change {
	shown := c.Status
	switch {
	case c.Pos != NoPosition, c.Punctual:
		// A mark adds up to a second. That is too much for a short postponement, and for a row that returns
		// unstarted and is ready at once. Only a count of crashes is worth the wait.
		shown = StatusWaiting
	case c.Status == StatusParked:
		c.Delay = ParkDelay
	}
	c.Mark = MarkFor(shown, c.Crashes)
	return c
}

// Decode returns r with its effective status and crashes. Those are the stored ones, unless a writer
// that does not know their columns has changed the row.
//
// Suppose that this host has parked a row, and a host that uses only Due retries it. That changes Due,
// but the status column still says "parked". The status is therefore stored with the Due to which it
// applies. If the two differ, the mark and the attempts decide.
func Decode(r Row) Row {
	if !r.StatusDue.IsZero() && r.StatusDue.Equal(r.Due) {
		return r
	}
	r.Status, r.Crashes = decodeMark(r.Due, r.Attempts)
	r.Error = "" // it may be that of an earlier attempt, or of the key's previous alarm
	return r
}

// IsFirstDue reports whether a row still has the Due that it was created with. That is no mark, although a few times
// in a million it looks like one.
func IsFirstDue(due, created time.Time) bool {
	return due.Equal(created) || due.Equal(created.Add(SendDelay))
}

func decodeMark(due time.Time, attempts int) (_ Status, crashes int) {
	switch mark := due.Nanosecond() / int(time.Microsecond); {
	case Parked(due, attempts) && mark == markPoison:
		return StatusParked, MaxCrashes
	case Parked(due, attempts):
		return StatusParked, 0
	case mark >= markRunning && mark < markRunning+MaxCrashes && attempts > 0: // every lease has an attempt
		return StatusRunning, mark - markRunning
	case mark > markCrashed && mark < markCrashed+MaxCrashes:
		return StatusCrashed, mark - markCrashed
	case mark == markPostponed:
		return StatusPostponed, 0
	case attempts > 0:
		return StatusFailed, 0
	}
	return StatusWaiting, 0
}

// LeaseSpread is the number of microseconds by which the marks of leases differ.
const LeaseSpread = MaxCrashes - 1

// LeaseOffsets returns the times at which a lease can end within the given time, in microseconds from the start of
// the current second. Each stands for [LeaseSpread] further microseconds. Every lease has a mark, so the index on
// Due finds all leases with one seek for each second, whereas no index has the status.
func LeaseOffsets(within time.Duration) (offsets []int64) {
	for second := time.Duration(0); second <= within+time.Second; second += time.Second {
		offsets = append(offsets, second.Microseconds()+markRunning)
	}
	return offsets
}

// NextLeaseEnd returns the earliest time at which a lease can end that is not before t.
func NextLeaseEnd(t time.Time) time.Time {
	first := t.Truncate(time.Second).Add(markRunning * time.Microsecond)
	switch {
	case t.Before(first):
		return first
	case t.Sub(first) <= LeaseSpread*time.Microsecond:
		return t
	}
	return first.Add(time.Second)
}

// MarkFor returns the QueueChange.Mark of a status, or 0 if it has none.
func MarkFor(s Status, crashes int) int {
	switch {
	case s == StatusRunning:
		return markRunning + min(crashes, MaxCrashes-1)
	case s == StatusParked && crashes >= MaxCrashes:
		return markPoison
	case s == StatusParked:
		return 0
	case s == StatusPostponed:
		return markPostponed
	case crashes > 0:
		return markCrashed + min(crashes, MaxCrashes-1)
	}
	return 0
}
