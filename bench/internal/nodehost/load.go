package nodehost

import (
	"runtime/metrics"
	"slices"
	"time"
)

// A Load describes how a process's nodes competed for its processors, over an interval.
type Load struct {
	// Wait is the longest time that a runnable goroutine waited for a processor. The runtime samples
	// these times and rounds them down, so it is a lower bound.
	Wait time.Duration `json:"wait,omitempty"`

	// Collections is the number of garbage collections that ended.
	Collections int `json:"collections,omitempty"`
}

// A loadMeter reads the runtime's counters, which costs the nodes nothing between two readings.
// The zero value begins its first interval at the start of the process.
type loadMeter struct {
	waits       []uint64 // the counts of the histogram at the last reading
	collections uint64
}

// next returns the load since the last call.
func (m *loadMeter) next() Load {
	samples := []metrics.Sample{{Name: "/sched/latencies:seconds"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(samples)
	waits, collections := samples[0].Value.Float64Histogram(), samples[1].Value.Uint64()
	load := Load{Wait: longestSince(m.waits, waits), Collections: int(collections - m.collections)}
	m.waits, m.collections = waits.Counts, collections
	return load
}

// longestSince returns the lower edge of the highest bucket of h that has grown since it had the counts
// before, which may be nil. The buckets are in seconds.
func longestSince(before []uint64, h *metrics.Float64Histogram) time.Duration {
	for i, count := range slices.Backward(h.Counts) {
		var earlier uint64
		if before != nil {
			earlier = before[i]
		}
		if count > earlier {
			seconds := max(h.Buckets[i], 0) // the first edge is minus infinity
			return time.Duration(seconds * float64(time.Second))
		}
	}
	return 0
}
