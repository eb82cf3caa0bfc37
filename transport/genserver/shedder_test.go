package genserver

import "testing"

// All calls have a budget of 1200.
func TestShedderRefuses(t *testing.T) {
	suspicious := shedder{since: 1000, timeouts: shedTimeouts - 1, budget: 1200, lastTrouble: 1200}
	shedding := shedder{since: 1000, timeouts: shedTimeouts, budget: 1200, lastTrouble: 1400, until: 11000}
	tests := []struct {
		name                  string
		state                 shedder
		now, waited, timeouts int64
		alone, want           bool
	}{
		{"the timeouts of a stall", shedder{}, 1000, 1100, 500, false, false},
		{"too few timeouts", suspicious, 1400, 1100, 0, false, false},
		{"timeouts for too short a time", suspicious, 1300, 1100, 1, false, false},
		{"enough timeouts", suspicious, 1301, 1100, 1, false, true},
		{"timeouts without a queue", suspicious, 1400, 200, 1, false, false},
		{"outdated timeouts", suspicious, 2401, 1100, 1, false, false},
		{"fresh", shedding, 1500, 200, 0, false, false},
		{"stale", shedding, 1500, 201, 0, false, true},
		{"stale and alone", shedding, 1500, 600, 0, true, false},
		{"half expired and alone", shedding, 1500, 601, 0, true, true},
		{"after the end", shedding, 11000, 1100, 0, false, false},
		{"a timeout after the end", shedding, 11000, 1100, 1, false, true},
	}
	for _, tt := range tests {
		head := queueHead{now: tt.now, waited: tt.waited, budget: 1200, timeouts: tt.timeouts}
		if got := tt.state.refuses(head, func() bool { return !tt.alone }); got != tt.want {
			t.Errorf("%s: refuses = %t, want %t", tt.name, got, tt.want)
		}
	}
}

// The ordinary calls have a budget of 1200.
func TestShedderIgnoresOvertakingCalls(t *testing.T) {
	shedding := &shedder{since: 500, budget: 1200, afterOrdinary: true}
	overtaken := &shedder{since: 500, budget: 1200}
	tests := []struct {
		name  string
		state *shedder
		head  queueHead
		want  bool
	}{
		{"fresh, at a healthy server", nil, queueHead{waited: 10, budget: 60}, true},
		{"stale, at a healthy server", nil, queueHead{waited: 11, budget: 60}, false},
		{"impatient", shedding, queueHead{waited: 500, budget: 599}, true},
		{"half as patient", shedding, queueHead{waited: 500, budget: 600}, false},
		{"impatient, after another overtaking call", overtaken, queueHead{waited: 500, budget: 599}, false},
	}
	for _, tt := range tests {
		if got := tt.state.ignoresOvertaking(tt.head); got != tt.want {
			t.Errorf("%s: ignoresOvertaking = %t, want %t", tt.name, got, tt.want)
		}
	}
}

// Three callers have timed out by the time 5000, after waiting for up to 1000.
func TestTimeoutsAreKeptForTheCallsThatTheyConcern(t *testing.T) {
	for _, tt := range []struct {
		name                    string
		budget, now, want, kept int64
	}{
		{"a caller like them", 1000, 5100, 3, 0},
		{"a somewhat more patient caller", 1999, 5100, 3, 0},
		{"a much more patient caller", 2000, 6000, 0, 3},
		{"such a caller, much later", 2000, 6001, 0, 0},
	} {
		var record timeouts
		record.recent.Store(3)
		record.longest.Store(1000)
		record.latest.Store(5000)
		if got, _ := record.takeFor(tt.budget, tt.now); got != tt.want || record.recent.Load() != tt.kept {
			t.Errorf("%s: takeFor = %d and keeps %d, want %d and %d", tt.name, got, record.recent.Load(), tt.want, tt.kept)
		}
	}
}
