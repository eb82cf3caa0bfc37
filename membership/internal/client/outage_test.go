package client

import "testing"

func TestOutageThresholds(t *testing.T) {
	for _, tt := range []struct {
		name                        string
		ticks, calledAt             int
		stopped, callsRoll, givesUp bool
	}{
		{"a graceful stop starts the roll call", 1, 0, true, true, false},
		{"members may still answer", 2, 1, true, false, false},
		{"no member has answered", 3, 1, true, false, true},
		{"a member has answered, and is no source yet", 3, 1, false, false, false},
		{"a slow stop needs a roll call too", 5, 0, true, true, false},
		{"a late roll call gets its whole time", 6, 5, true, false, false},
		{"a crash delays the roll call", 7, 0, false, false, false},
		{"the roll call ends with the wait", 8, 0, false, true, false},
		{"the last tick of the wait", 9, 8, false, false, false},
		{"the wait has ended", 10, 8, false, false, true},
	} {
		o := outage{ticks: tt.ticks, calledAt: tt.calledAt}
		if got := o.callsRoll(tt.stopped); got != tt.callsRoll {
			t.Errorf("%s: callsRoll = %t, want %t", tt.name, got, tt.callsRoll)
		}
		if got := o.givesUp(tt.stopped); got != tt.givesUp {
			t.Errorf("%s: givesUp = %t, want %t", tt.name, got, tt.givesUp)
		}
	}
}
