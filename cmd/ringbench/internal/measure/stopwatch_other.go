//go:build !windows

package measure

import "time"

// newStopwatch returns a stopwatch that reads the monotonic clock of package time.
func newStopwatch() stopwatch {
	start := time.Now()
	return func() time.Duration { return time.Since(start) }
}
