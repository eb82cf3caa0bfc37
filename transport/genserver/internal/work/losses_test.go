package work_test

import (
	"testing"

	"github.com/clusterluck/clusterluck/transport/genserver/internal/work"
)

// A phase of a load repeats the same calls at each interval. Times are in seconds.
type phase struct {
	length, interval int
	calls            work.Calls
	crowd            work.Crowd
}

func TestLosses(t *testing.T) {
	type calls = work.Calls
	const alone, concurrent, queued = work.Alone, work.Concurrent, work.Queued
	healthy := phase{60, 1, calls{Taken: 100}, alone}
	tests := []struct {
		name        string
		phases      []phase
		from, until int // the seconds in which it is overloaded; both 0 if it never is
		calm        int // the first second in which the samples may end; 0 if they may not
	}{
		{"no loss", []phase{healthy}, 0, 0, 15},
		{"a few slow handlers", []phase{{60, 1, calls{Taken: 100, Late: 9}, alone}}, 0, 0, 0},
		{"timeouts in Async functions", []phase{{30, 1, calls{Taken: 100, Late: 10}, alone}, healthy}, 4, 45, 45},
		{"one stall", []phase{{3, 1, calls{Late: 100}, queued}, healthy}, 0, 0, 18},
		{"a hung handler", []phase{{60, 1, calls{Late: 1}, queued}}, 4, 61, 0},
		{"a short peak", []phase{{2, 1, calls{Taken: 100, Refused: 10}, queued}, healthy}, 1, 17, 17},
		{"a lasting overload", []phase{{600, 1, calls{Taken: 100, Refused: 10}, queued}, healthy}, 1, 660, 660},
		{"slight shedding", []phase{{60, 1, calls{Taken: 100, Refused: 1, Late: 1}, queued}}, 4, 61, 0},
		{"slighter shedding", []phase{{60, 1, calls{Taken: 100, Refused: 1}, queued}}, 0, 0, 0},
		{"a few timeouts behind a queue", []phase{{60, 1, calls{Taken: 100, Late: 2}, queued}}, 23, 61, 0},
		{"many cancellations behind a queue", []phase{{60, 1, calls{Taken: 100, Canceled: 10}, queued}}, 23, 61, 0},
		{"fewer of them", []phase{{60, 1, calls{Taken: 100, Canceled: 9}, queued}, healthy}, 0, 0, 61},
		{"cancellations in a burst", []phase{{10, 1, calls{Taken: 100, Canceled: 50}, queued}, healthy}, 0, 0, 15},
		{"one poll at a time", []phase{{300, 30, calls{Taken: 1, Late: 1}, alone}}, 0, 0, 0},
		{"slow Async functions", []phase{{300, 30, calls{Taken: 2, Late: 1}, concurrent}}, 120, 301, 0},
		{"a slow handler", []phase{{300, 30, calls{Taken: 2, Late: 1}, queued}, {400, 1, calls{}, alone}}, 120, 420, 600},
		{"rare timeouts among many calls", []phase{{300, 10, calls{Taken: 200, Late: 1}, alone}}, 0, 0, 0},
	}
	for _, tt := range tests {
		var losses work.Losses
		var total calls
		now, from, until, calm := 0, 0, 0, 0
		losses.Observe(at(0), total, tt.phases[0].crowd)

		for _, p := range tt.phases {
			for i := 1; i <= p.length; i++ {
				now++
				if c := p.calls; i%p.interval == 0 {
					total = calls{Taken: total.Taken + c.Taken, Refused: total.Refused + c.Refused, Late: total.Late + c.Late, Canceled: total.Canceled + c.Canceled}
				}
				losses.Observe(at(now), total, p.crowd)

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
