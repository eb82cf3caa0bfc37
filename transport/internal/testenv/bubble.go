//go:build go1.25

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
// a test file started: a handler that sleeps, for example, or the commit of a slow store.
//
// The clock otherwise stops with the test, and a goroutine that is asleep then makes the whole
// test binary panic. That still happens if only goroutines of the product remain, because they have
// leaked, or if the test's work does not end within two hours.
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
		if bubbleLabel.FindString(stack) == bubble && strings.Contains(stack, "_test.go:") && !awaitsBubble {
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
