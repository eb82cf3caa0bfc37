package testenv

import (
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// longestPause ends the doubling pauses of a bubble's cleanup, after about two hours in all.
const longestPause = 2 * time.Hour

// Bubble is like [synctest.Test], but keeps the clock running after the test and its cleanups, for as
// long as work of the test remains. Such work is a goroutine that runs code of a test file, or that
// a test file started, such as a slow handler. So is any goroutine in [time.Sleep], as a write to
// SQLite is while it waits for the file's lock.
//
// The clock otherwise stops with the test, and a goroutine that waits for it then makes the whole
// test binary panic. That still happens if the only goroutines that remain are the product's, and
// wait for anything else, because they have leaked. It also happens after two hours.
func Bubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(awaitWork) // the first cleanup runs last
		test(t)
	})
}

func awaitWork() {
	for pause := time.Millisecond; pause < longestPause; pause *= 2 {
		synctest.Wait()
		if !hasWork(allStacks()) {
			return
		}
		time.Sleep(pause)
	}
}

// bubbleLabel matches the part of a stack's first line that names its bubble.
var bubbleLabel = regexp.MustCompile(`synctest bubble \d+`)

// hasWork reports whether the bubble of the first goroutine in stacks has other work of a test.
func hasWork(stacks string) bool {
	goroutines := strings.Split(stacks, "\n\n")
	bubble := bubbleLabel.FindString(goroutines[0])
	for _, stack := range goroutines[1:] {
		awaitsBubble := strings.Contains(stack, "testing/synctest.Test(")
		if bubbleLabel.FindString(stack) != bubble || awaitsBubble {
			continue
		}
		if strings.Contains(stack, "_test.go:") || strings.Contains(stack, "\ntime.Sleep(") {
			return true
		}
	}
	return false
}

// allStacks returns the stacks of all goroutines, starting with the caller's.
func allStacks() string {
	for size := 16 << 10; ; size *= 4 {
		buf := make([]byte, size)
		if n := runtime.Stack(buf, true); n < size {
			return string(buf[:n])
		}
	}
}
