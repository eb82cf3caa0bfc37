package pace

import (
	"testing"
	"time"
)

func TestLimitOfASharedLink(t *testing.T) {
	tests := []struct {
		name         string
		base         time.Duration
		window, want int64
	}{
		{"a small window is the limit", 250 * time.Microsecond, 100_000, 100_000},
		{"a low rate keeps the floor", 250 * time.Microsecond, 300_000, sharedFloor},
		{"twice the measured rate", 250 * time.Microsecond, 600_000, 400_000},
		{"at most the highest rate", 250 * time.Microsecond, 3_000_000, 500_000},
		{"the longest short path", shortPath, 600_000, 400_000},
		{"a longer path keeps its window", shortPath + 1, 600_000, 600_000},
	}
	now := time.Unix(1e9, 0)
	for _, tt := range tests {
		p := Pacer{window: tt.window, base: tt.base}
		p.Observe(1, now)
		if got := p.limit(now); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}
