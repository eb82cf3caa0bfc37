package measure

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// A fakeClock advances by the cost of each reading and of the simulated work. Its
// readings are rounded down to a whole tick.
type fakeClock struct{ now, cost, tick time.Duration }

func (c *fakeClock) read() time.Duration {
	c.now += c.cost
	return c.now.Truncate(c.tick)
}

func TestStopwatchResolution(t *testing.T) {
	tests := []struct {
		name  string
		clock fakeClock
		want  time.Duration
		err   string
	}{
		{"finer than a reading", fakeClock{cost: 25, tick: 1}, 0, ""},
		{"fine, but slow to read", fakeClock{cost: 3 * time.Microsecond, tick: 1}, 0, ""},
		{"performance counter", fakeClock{cost: 25, tick: 100}, 100, ""},
		{"microseconds", fakeClock{cost: 25, tick: time.Microsecond}, time.Microsecond, ""},
		{"fast timer interrupt", fakeClock{cost: 25, tick: 500 * time.Microsecond}, 0, "resolution of 500"},
		{"slow timer interrupt", fakeClock{cost: 25, tick: 16 * time.Millisecond}, 0, "resolution of 16ms"},
		{"frozen", fakeClock{tick: 1}, 0, "does not advance"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := stopwatch(tt.clock.read).resolution()
			if got != tt.want || (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
				t.Errorf("got %v, %v; want %v, %q", got, err, tt.want, tt.err)
			}
		})
	}
}

// On Windows, the clock of package time would fail this test.
func TestSystemStopwatchIsFineAndTrue(t *testing.T) {
	watch := newStopwatch()
	if _, err := watch.resolution(); err != nil {
		t.Fatal(err)
	}
	// The stopwatch's interval lies between an inner and an outer one, however busy the machine is.
	const tick = 16 * time.Millisecond // of package time, at worst
	outerStart, start, innerStart := time.Now(), watch(), time.Now()
	<-time.After(5 * tick)
	inner, took, outer := time.Since(innerStart), watch()-start, time.Since(outerStart)
	if took < inner-2*tick || took > outer+2*tick {
		t.Errorf("the stopwatch measured %v, want %v to %v", took, inner, outer)
	}
}

// A fakeSource's operations take a fixed time each on a fake clock.
type fakeSource struct {
	clock *fakeClock
	op    time.Duration
}

func (s *fakeSource) row(metric string) result.Row { return result.Row{Metric: metric} }

func (s *fakeSource) title() string { return "fake" }

func (s *fakeSource) build(t *timer, _ []string) (func(*row) (*instance, error), error) {
	run := func(n int) (time.Duration, error) {
		start := t.watch()
		s.clock.now += time.Duration(n) * s.op
		return t.watch() - start, nil
	}
	return func(r *row) (*instance, error) { return &instance{row: r, run: run}, nil }, nil
}

// timeFake times two rows of 20 ns operations. The batches of one cannot grow.
func timeFake(t *testing.T, tick time.Duration) (*Measured, error) {
	clock := &fakeClock{cost: 30, tick: tick}
	source := &fakeSource{clock, 20}
	rows := []*row{
		{source: source, metric: "many", kind: repeating, limit: repeatMax, share: 0.5, open: true},
		{source: source, metric: "single", kind: repeating, limit: 1, share: 0.5, open: true},
	}
	out := &Measured{}
	err := newTimer(&pace{passes: 2, time: time.Millisecond}, rows, clock.read).time(t.Context(), out)
	return out, err
}

func TestRowTooQuickForTheClockIsSkipped(t *testing.T) {
	m, err := timeFake(t, 100)
	if err != nil {
		t.Fatal(err)
	}
	if len(m.Rows) != 1 || m.Rows[0].Metric != "many" || m.Rows[0].Value < 19.9 || m.Rows[0].Value > 20.1 {
		t.Errorf("got the rows %+v, want only many, at 20 ns", m.Rows)
	}
	if len(m.Skipped) != 1 || !strings.Contains(m.Skipped[0], "single is too quick") {
		t.Errorf("skipped %q, want the row single", m.Skipped)
	}
}

func TestCoarseClockYieldsNoTimings(t *testing.T) {
	m, err := timeFake(t, time.Millisecond)
	if err == nil || len(m.Rows) > 0 {
		t.Errorf("got the rows %+v and the error %v, want only an error", m.Rows, err)
	}
}
