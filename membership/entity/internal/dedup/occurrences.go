package dedup

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/internal/random"
)

// Occurrences tells apart the occurrences of a key's alarms that are due at the same time, so that
// each gets its own ID. An occurrence lasts from the commit that gives an alarm a time until one that
// changes the time or runs the alarm.
//
// An ID derives from the key, the alarm's index and its time, as in releases that lack this type. That
// is unique for a time that has not come yet, because no alarm runs early. Only an occurrence whose time
// had passed for its [Cause] gets a salt in addition. So an alarm usually has one ID on hosts of all
// releases, and a key can be forgotten after its deletion.
//
// A value is immutable, and the zero value has no salts.
type Occurrences struct {
	_ struct{} `cbor:",toarray"`

	// Fired is the time up to which IDs without a salt may have been used, as by an alarm that has run.
	// It has passed even if this host's clock is behind.
	Fired store.AlarmTime

	Salts []Salt
}

// A Salt distinguishes one pending occurrence.
type Salt struct {
	_     struct{} `cbor:",toarray"`
	Index int      // of the alarm among those of its kind
	At    store.AlarmTime
	Value uint64
}

// NoAlarm is the index that stands for no alarm.
const NoAlarm = -1

// Salt returns the salt of an alarm's pending occurrence, or 0 if it has none.
func (o Occurrences) Salt(index int, at store.AlarmTime) uint64 {
	for _, s := range o.Salts {
		if s.Index == index && s.At == at {
			return s.Value
		}
	}
	return 0
}

// A Cause is the work that changes a key's alarms. Salts depend on it, and not on the clock or on chance, so
// that work which runs again after a restore schedules alarms with the same IDs.
type Cause struct {
	ID    string          // its Tx.ID, or empty if it has none
	Since store.AlarmTime // when the message was sent or the alarm was due; 0 for now
	Ran   int             // the index of the alarm that it has run, or NoAlarm
}

func (c Cause) salt() uint64 {
	if c.ID == "" {
		return random.Uint64() | 1
	}
	sum := sha256.Sum256([]byte(c.ID))
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// Advance returns the occurrences after a commit that changes a key's alarms from before to after.
func (o Occurrences) Advance(before, after Alarms, c Cause, now store.AlarmTime) Occurrences {
	// An alarm continues its occurrence if it keeps its time and has not just run.
	continues := func(i int) bool { return before.At(i) == after.At(i) && i != c.Ran }
	next := Occurrences{Fired: o.Fired}
	if c.Ran != NoAlarm {
		next.Fired = max(next.Fired, before.At(c.Ran))
	}

	// A new occurrence at a time that has passed could have the ID of an earlier one, so it gets a salt. A time has
	// passed if an alarm may have run for that time, or if the time is no later than the cause. The cause's time
	// takes the place of now, so that work which runs again after a restore chooses the same salts.
	passedUntil := max(next.Fired, cmp.Or(c.Since, now))
	for i, alarm := range after {
		var salt uint64
		switch {
		case continues(i):
			salt = o.Salt(i, alarm.At)
		case alarm.At != 0 && alarm.At <= passedUntil:
			salt = c.salt()
			// A later commit may move the alarm to another time up to passedUntil. The key may have used that time
			// before, and then been deleted and forgotten. Raise Fired, so that the moved alarm gets a salt too.
			next.Fired = passedUntil
		}
		if salt != 0 {
			next.Salts = append(next.Salts, Salt{Index: i, At: alarm.At, Value: salt})
		}
	}

	// An alarm that this commit cancels or moves may have had attempts, which have used its ID. Its time must then count
	// as fired. Any overdue alarm may have had attempts, unless it has only waited behind the alarm that has just run.
	for i, alarm := range before {
		overdue := alarm.At <= now
		postponed := alarm.NotBefore != 0            // by its own handler, which has therefore run
		onlyWaited := c.Ran != NoAlarm && !postponed // behind the alarm that ran
		attempted := overdue && !onlyWaited
		if attempted && !continues(i) {
			next.Fired = max(next.Fired, alarm.At)
		}
	}
	return next
}

// IsZero reports whether o is the zero value.
func (o Occurrences) IsZero() bool { return o.Fired == 0 && len(o.Salts) == 0 }
