package store

import (
	"testing"
	"time"
)

func TestSetbackNeedsAFastClockThatSteps(t *testing.T) {
	start := time.Unix(1_700_000_000, 0)
	read := func(at, took, ahead time.Duration) sample {
		return sample{now: start.Add(at + ahead), began: start.Add(at), ended: start.Add(at + took)}
	}
	tests := []struct {
		name           string
		earlier, later sample
		want           bool
	}{
		{"the first read", sample{}, read(0, 0, 0), false},
		{"a correction", read(0, 0, time.Hour), read(time.Second, 0, 0), true},
		{"the least step", read(0, 0, time.Hour), read(time.Minute, 0, time.Hour-time.Second), true},
		{"a smaller one", read(0, 0, time.Hour), read(time.Minute, 0, time.Hour-time.Second+1), false},
		{"a clock that falls behind", read(0, 0, 0), read(time.Second, 0, -time.Hour), false},
		{"a slow read that was overtaken", read(5*time.Second, 0, time.Hour), read(0, 9*time.Second, time.Hour), false},
	}
	for _, tt := range tests {
		if got := setbackBetween(tt.earlier, tt.later); (got != Setback{}) != tt.want {
			t.Errorf("%s: got %v, want a step: %t", tt.name, got, tt.want)
		}
	}
}
