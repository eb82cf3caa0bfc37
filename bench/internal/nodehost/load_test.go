package nodehost

import (
	"math"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"
)

func TestLongestSince(t *testing.T) {
	h := &metrics.Float64Histogram{Buckets: []float64{math.Inf(-1), 0, 0.5, 2, math.Inf(1)}, Counts: []uint64{1, 9, 3, 1}}
	tests := []struct {
		name   string
		before []uint64
		want   time.Duration
	}{
		{"first reading", nil, 2 * time.Second},
		{"the longest wait was in an earlier interval", []uint64{1, 4, 2, 1}, time.Second / 2},
		{"only the bucket without a lower edge", []uint64{0, 9, 3, 1}, 0},
		{"no wait", h.Counts, 0},
	}
	for _, tt := range tests {
		if got := longestSince(tt.before, h); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestLoadCoversOneInterval(t *testing.T) {
	var m loadMeter
	for range 5 {
		runtime.GC()
	}
	m.next()
	runtime.GC()
	if got := m.next().Collections; got < 1 || got >= 5 {
		t.Errorf("got %d collections, want only those since the last reading", got)
	}
}
