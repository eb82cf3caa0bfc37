package measure

import (
	"errors"
	"fmt"
	"time"
)

const (
	// tickMax is the coarsest usable resolution. The reference workload, the shortest
	// interval that every run must time, takes a few microseconds on a fast machine.
	tickMax = time.Microsecond

	// ticksMin is the length of the shortest batch that counts as measured. Its
	// rounding error is then at most 10%.
	ticksMin = 10

	// The resolution is estimated from probeTicks changes of the clock, or from
	// probeReadings readings if it changes less often.
	probeTicks    = 64
	probeReadings = 1 << 20
)

// A stopwatch returns the time since a fixed instant. Every timing in this package is
// the difference of two readings. Package time serves only for deadlines, because
// on Windows its clock advances only every 0.5 to 16 ms.
type stopwatch func() time.Duration

// resolution returns the length of the stopwatch's tick, or 0 if a tick is shorter
// than a reading. It returns an error if the tick exceeds tickMax.
func (w stopwatch) resolution() (time.Duration, error) {
	var tick time.Duration
	repeated := false
	last := w()
	for readings, ticks := 0, 0; readings < probeReadings && ticks < probeTicks; readings++ {
		now := w()
		if now <= last {
			repeated = true
			continue
		}
		// A longer difference spans several ticks, as when the thread was preempted.
		if ticks == 0 || now-last < tick {
			tick = now - last
		}
		last = now
		ticks++
	}
	switch {
	case !repeated:
		return 0, nil
	case tick == 0:
		return 0, errors.New("cannot time operations: the system's clock does not advance, or is too coarse")
	case tick > tickMax:
		return 0, fmt.Errorf("cannot time operations: the system's clock has a resolution of %v, want %v or finer", tick, tickMax)
	}
	return tick, nil
}

// measured reports whether a stopwatch with the given resolution can measure the
// interval took.
func measured(took, tick time.Duration) bool { return took > 0 && took >= ticksMin*tick }
