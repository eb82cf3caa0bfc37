package testenv_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestBubbleWaitsForWorkOfTheTest(t *testing.T) {
	for _, takes := range []time.Duration{time.Nanosecond, time.Second, time.Hour} {
		var ended atomic.Int32
		testenv.Bubble(t, func(t *testing.T) {
			work := func() {
				time.Sleep(takes)
				ended.Add(1)
			}
			go work()
			t.Cleanup(func() { go work() })
		})
		if ended.Load() != 2 {
			t.Errorf("%d of 2 goroutines that sleep for %v ended", ended.Load(), takes)
		}
	}
}

// A longer wait would hide the product's goroutines that outlive its Close. A timer stands for
// them here, because a real one would make this test panic.
func TestBubbleStopsTheClockWithoutWork(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	go func() { <-release }() // work of a test, but outside the bubble

	testenv.Bubble(t, func(t *testing.T) {
		time.AfterFunc(time.Nanosecond, func() { t.Error("the clock ran after the test") })
	})
}
