package commit

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A Snapshot is an encoded state with its alarms.
type Snapshot struct {
	State       []byte          // empty for no state
	Alarm       store.AlarmTime // of the key's row
	Alarms      dedup.Alarms
	Occurrences dedup.Occurrences
	Document    *store.Document // nil leaves the stored one alone
}

// SnapshotOf returns a state with the alarms in its metadata.
func SnapshotOf(state []byte, m *dedup.Meta) Snapshot {
	return Snapshot{State: state, Alarm: m.Alarm, Alarms: m.Alarms, Occurrences: m.Occurrences}
}

// SaveAlarms copies the alarms of s to m.
func (s *Snapshot) SaveAlarms(m *dedup.Meta) {
	m.Alarm = s.Alarm
	m.Alarms = s.Alarms
	m.Occurrences = s.Occurrences
}

// SetAlarms sets the times of the alarms that the program declares, without beginning a new occurrence. The
// further alarms of another program, such as the next release, last as long as the state.
func (s *Snapshot) SetAlarms(declared []store.AlarmTime) {
	s.Alarms = s.Alarms.With(declared)
	if len(s.State) == 0 {
		s.Alarms = s.Alarms.First(len(declared))
	}
	if len(s.Alarms) == 0 { // most commits need no clock
		s.Alarm = 0
		return
	}
	s.Alarm = s.Alarms.Row(len(declared), s.Alarm, store.AlarmTimeOf(time.Now()))
}

// Advance is like SetAlarms after some work has changed the state.
func (s *Snapshot) Advance(declared []store.AlarmTime, c dedup.Cause) {
	before := s.Alarms
	ran := c.Ran != dedup.NoAlarm
	if ran { // it may keep its time, for another batch
		s.Alarms = s.Alarms.Postpone(c.Ran, 0)
	}
	s.SetAlarms(declared)
	if ran || !slices.Equal(before, s.Alarms) {
		s.Occurrences = s.Occurrences.Advance(before, s.Alarms, c, store.AlarmTimeOf(time.Now()))
	}
}
