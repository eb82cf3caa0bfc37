package policy

import "time"

// A Turn is the time in which a separated instance runs the rows of one key, between two rests.
type Turn struct {
	Ends time.Time // after which the instance leases no further row; see KeyTurn

	ranMessage bool
	ranAlarm   bool
}

// NoteRun records that the handler of an alarm or of a message has run.
func (t *Turn) NoteRun(alarm bool) {
	if alarm {
		t.ranAlarm = true
	} else {
		t.ranMessage = true
	}
}

// Excludes reports whether it is too late to start an alarm or a message that was leased during the turn.
//
// A row normally starts within the horizon of its lease. One that has waited behind a slow handler would
// prolong the turn by its own run, while the calls at the other instances time out. The first alarm and the
// first message always start, because either could otherwise wait behind the other in every turn.
func (t *Turn) Excludes(alarm bool, now time.Time, horizon time.Duration) bool {
	if now.Sub(t.Ends) <= horizon {
		return false
	}
	if alarm {
		return t.ranAlarm
	}
	return t.ranMessage
}
