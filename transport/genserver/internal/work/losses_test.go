package work_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/transport/genserver/internal/work"
)

// A phase of a load repeats the same calls at each interval. Times are in seconds.
type phase struct {
	length, interval int
	calls            work.Calls
	queued           bool
}

func TestLosses(t *testing.T) {
	type calls = work.Calls
	healthy := phase{60, 1, calls{Taken: 100}, false}
	tests := []struct {
		name        string
		phases      []phase
		from, until int // the seconds in which it is overloaded; both 0 if it never is
		calm        int // the first second in which the samples may end; 0 if they may not
	}{
		{"no loss", []phase{healthy}, 0, 0, 15},
		{"a few slow handlers", []phase{{60, 1, calls{Taken: 100, Late: 9}, false}}, 0, 0, 0},
		{"timeouts in Async functions", []phase{{30, 1, calls{Taken: 100, Late: 10}, false}, healthy}, 4, 45, 45},
		{"one stall", []phase{{3, 1, calls{Late: 100}, true}, healthy}, 0, 0, 18},
		{"a hung handler", []phase{{60, 1, calls{Late: 1}, true}}, 4, 61, 0},
		{"a short peak", []phase{{2, 1, calls{Taken: 100, Refused: 10}, true}, healthy}, 1, 17, 17},
		{"a lasting overload", []phase{{600, 1, calls{Taken: 100, Refused: 10}, true}, healthy}, 1, 660, 660},
		{"slight shedding", []phase{{60, 1, calls{Taken: 100, Refused: 1, Late: 1}, true}}, 4, 61, 0},
		{"slighter shedding", []phase{{60, 1, calls{Taken: 100, Refused: 1}, true}}, 0, 0, 0},
		{"a few timeouts behind a queue", []phase{{60, 1, calls{Taken: 100, Late: 2, Expired: 2}, true}}, 23, 61, 0},
		{"callers that cancel behind a queue", []phase{{60, 1, calls{Taken: 100, Expired: 50}, true}}, 23, 61, 0},
		{"callers that cancel without one", []phase{{60, 1, calls{Taken: 100, Expired: 50}, false}}, 0, 0, 0},
		{"a slow handler", []phase{{300, 30, calls{Taken: 2, Late: 1}, true}, {400, 1, calls{}, false}}, 120, 420, 600},
		{"rare timeouts among many calls", []phase{{300, 10, calls{Taken: 200, Late: 1}, false}}, 0, 0, 0},
	}
	for _, tt := range tests {
		var losses work.Losses
		var total calls
		now, from, until, calm := 0, 0, 0, 0
		losses.Observe(at(0), total, tt.phases[0].queued)

		for _, p := range tt.phases {
			for i := 1; i <= p.length; i++ {
				now++
				if c := p.calls; i%p.interval == 0 {
					total = calls{Taken: total.Taken + c.Taken, Refused: total.Refused + c.Refused, Late: total.Late + c.Late, Expired: total.Expired + c.Expired}
				}
				losses.Observe(at(now), total, p.queued)

				if losses.IsOverloaded(at(now)) {
					if until != now { // a gap makes the report begin again
						from = now
					}
					until = now + 1
				}
				if calm == 0 && losses.IsCalm(at(now)) {
					calm = now
				}
			}
		}
		if from != tt.from || until != tt.until || calm != tt.calm {
			t.Errorf("%s: overloaded from %d until %d, and calm at %d; want %d, %d and %d", tt.name, from, until, calm, tt.from, tt.until, tt.calm)
		}
	}
}
