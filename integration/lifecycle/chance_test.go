package lifecycle_test

// This file keeps chance out of the rows, so that the tables can be compared exactly.

import (
	"crypto/rand"
	"encoding/binary"
	"hash/crc32"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"
)

// The fake clock runs the events of one instant in random order, and the number of round trips in a handshake or a
// close depends on the scheduler. So the times of a row have three scales, none of which adds up to the next:
//
//   - The work and the library's timers take whole milliseconds.
//   - Within a millisecond, an event comes later if it has waited for the network.
//   - The skews of the work order the remaining events.
const (
	latency = 20 * time.Microsecond
	maxSkew = 31 * time.Nanosecond // a stream has at most 600 steps
)

// skewed lengthens d by an amount that depends only on d. Every duration of a row's work must pass through it. Whole
// milliseconds, even prime ones, soon add up to the instant of another sender, or of one of the library's polls.
func skewed(d time.Duration) time.Duration {
	if d == 0 {
		return 0
	}
	hash := crc32.ChecksumIEEE([]byte(d.String()))
	return d + 1 + time.Duration(hash)%maxSkew
}

// fixRandomness fixes the IDs and the jitter of all nodes until the test ends. Call it outside the bubble, whose
// cleanups run before its goroutines have ended, and would race with their draws.
func fixRandomness(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	rand.Reader = fixedJitter{rand.Reader} // the cleanup of SetGlobalRandom restores it
}

// A fixedJitter gives every draw of a jitter the same bits. A seed does not suffice, because concurrent goroutines
// would take its numbers in any order.
type fixedJitter struct{ others io.Reader }

// jitterBits selects the point at 62% of a range, which is rarely a whole millisecond.
const jitterBits = 0x9e3779b97f4a7c15

func (f fixedJitter) Read(p []byte) (int, error) {
	if !isDrawingJitter() {
		return f.others.Read(p)
	}
	return copy(p, binary.LittleEndian.AppendUint64(nil, jitterBits)), nil
}

// isDrawingJitter reports whether a function that draws a jitter, in membership or in transport, is among the callers.
func isDrawingJitter() bool {
	var stack [16]uintptr
	n := runtime.Callers(0, stack[:])
	frames := runtime.CallersFrames(stack[:n])
	for {
		frame, more := frames.Next()
		_, name, _ := strings.Cut(frame.Function, "/internal/random.")
		if name == "N[...]" || name == "UpTo" {
			return true
		}
		if !more {
			return false
		}
	}
}
