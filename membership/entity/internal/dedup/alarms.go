package dedup

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// recheckInterval is the time between two deliveries of a due alarm to a program that does not declare it.
const recheckInterval = store.AlarmTime(time.Minute / time.Microsecond)

// Alarms holds the alarms of a key, by their position in the kind. It can have more than the running program
// declares, as after a rollback. The alarms share one row in the queue, whose time [Alarms.Row] decides.
//
// A value is immutable, and does not end with an unset alarm.
type Alarms []Alarm

// An Alarm is one element of [Alarms]. The zero value is unset.
type Alarm struct {
	_  struct{} `cbor:",toarray"`
	At store.AlarmTime

	// NotBefore is the time until which its handler has postponed it, or 0.
	NotBefore store.AlarmTime
}

func (a Alarm) due() store.AlarmTime { return max(a.At, a.NotBefore) }

// At returns the time of the alarm at a position, or 0.
func (a Alarms) At(index int) store.AlarmTime {
	if index >= len(a) {
		return 0
	}
	return a[index].At
}

// With returns a with the given times for its first alarms. An alarm that keeps its time stays postponed. With
// allocates only if a time changes.
func (a Alarms) With(declared []store.AlarmTime) Alarms {
	for i, at := range declared {
		if at != a.At(i) {
			a = a.replace(i, Alarm{At: at})
		}
	}
	return a
}

// Postpone returns a with the given NotBefore for one alarm.
func (a Alarms) Postpone(index int, until store.AlarmTime) Alarms {
	return a.replace(index, Alarm{At: a.At(index), NotBefore: until})
}

func (a Alarms) replace(index int, alarm Alarm) Alarms {
	next := make(Alarms, max(len(a), index+1))
	copy(next, a)
	next[index] = alarm
	return next.First(len(next))
}

// First returns a without the alarms from position n on.
func (a Alarms) First(n int) Alarms {
	n = min(n, len(a))
	for n > 0 && a[n-1].At == 0 {
		n--
	}
	return a[:n]
}

// Next returns the position of the alarm that runs next, or [NoAlarm], and the time from which it may run.
// The key's row has the given time.
func (a Alarms) Next(row store.AlarmTime) (index int, from store.AlarmTime) {
	index = NoAlarm
	for i, alarm := range a {
		if alarm.At != 0 && (index == NoAlarm || alarm.due() < from) {
			index, from = i, alarm.due()
		}
	}
	// Until another alarm needs the row, the queue applies a postponement, so an operator can see and end it.
	if index != NoAlarm && a[index].At == row {
		return index, row
	}
	return index, from
}

// Row returns the new time of the key's row, for a program that declares the given number of alarms.
func (a Alarms) Row(declared int, row, now store.AlarmTime) store.AlarmTime {
	// A due alarm that the program cannot run must neither occupy the row, nor be left without one.
	for i := declared; i < len(a); i++ {
		if due := a[i].due(); due != 0 && due <= now {
			a = a.replace(i, Alarm{At: now + recheckInterval - (now-due)%recheckInterval})
		}
	}
	index, from := a.Next(row)
	postponedThen := func(other Alarm) bool { return other.At == from && other.due() > a[index].due() }
	if slices.ContainsFunc(a, postponedThen) { // a row that kept its time would stay postponed
		return from + 1
	}
	return from
}

// impliedAlarms returns the alarms of a [Meta] that has only the time of the row. Most keys need no more,
// and releases before store format 2 write no more.
func impliedAlarms(row store.AlarmTime) Alarms {
	if row == 0 {
		return nil
	}
	return Alarms{{At: row}}
}

func appendAlarms(b []byte, alarms Alarms) []byte {
	b = appendHead(b, cborArray, uint64(len(alarms)))
	for _, a := range alarms {
		b = append(b, cborArray|2)
		b = appendInt(b, int64(a.At))
		b = appendInt(b, int64(a.NotBefore))
	}
	return b
}
