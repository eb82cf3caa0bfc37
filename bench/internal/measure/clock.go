package measure

import (
	"runtime"
	"time"
)

// A Clock selects the kind of time that is measured.
type Clock uint8

const (
	// Thread is the CPU time of the measuring thread, which excludes other processes on a shared machine. It suits work in one
	// goroutine.
	Thread Clock = iota
	// Process is the CPU time of all threads, so it includes work that a contender hands to other goroutines.
	Process
	// Wall is elapsed real time. It suits work that is spread over several goroutines, or that may block.
	Wall
)

// Now returns the clock's reading. Only differences are meaningful. It falls back to wall time on systems without CPU clocks.
func (c Clock) Now() time.Duration {
	read := threadTime
	if c == Process {
		read = processTime
	}
	if t, ok := read(); ok && c != Wall {
		return t
	}
	return time.Duration(time.Now().UnixNano())
}

// Time returns the duration of run on c. It falls back to wall time on systems without CPU clocks.
func (c Clock) Time(run func()) time.Duration {
	switch c {
	case Thread:
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
	case Wall:
		start := time.Now()
		run()
		return time.Since(start)
	}
	start := c.Now()
	run()
	return c.Now() - start
}
