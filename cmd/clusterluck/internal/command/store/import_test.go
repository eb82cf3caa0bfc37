package store

import (
	"testing"
	"time"
)

func TestWindowGrowsOnlyWithDistance(t *testing.T) {
	for roundTrip, want := range map[time.Duration]int{0: 256, 5 * time.Millisecond: 256, 60 * time.Millisecond: 1024, time.Second: maxWindow} {
		if got := windowFor(roundTrip); got != want {
			t.Errorf("at a round trip of %v, got a window of %d keys, want %d", roundTrip, got, want)
		}
	}
}
