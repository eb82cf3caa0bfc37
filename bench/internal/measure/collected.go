package measure

import (
	"runtime"
	"runtime/debug"
	"time"
)

// Collected is like [Lookups] for work that allocates and needs no keys; the contenders get
// empty ones. The garbage collector is on, and a sample is the CPU time of the whole process,
// so it includes the collector's work. [Plan.CostMax] and [Contender.Clock] are ignored.
//
// A sample must span several collections, so the caller should keep the live heap small.
func Collected(p Plan, cs []Contender) []Series {
	// With more processors, the time that idle ones spend looking for work would be charged too.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	runtime.GC() // resets the heap goal of earlier benchmarks

	keys := make([]string, 1<<14)
	out := make([]Series, len(cs))
	batches := make([][]string, len(cs))
	for i, c := range cs {
		out[i].Name = c.Name
		batches[i] = keys[:Plan{Sample: p.Sample / 8}.size(keys, c)]
	}
	for round := range p.Rounds {
		for i := range cs {
			i = (i + round) % len(cs)
			// The warm-up absorbs a collection that the previous contender has started.
			repeat(cs[i], batches[i], p.Sample/4)
			out[i].Samples = append(out[i].Samples, repeat(cs[i], batches[i], p.Sample))
		}
	}
	return out
}

// repeat runs c over the batch for at least d, and returns the process's CPU time per key, in
// nanoseconds.
func repeat(c Contender, batch []string, d time.Duration) float64 {
	done := 0
	took := Process.Time(func() {
		// Wall time ends the loop, because reading CPU time takes a system call.
		for start := time.Now(); done == 0 || time.Since(start) < d; done += len(batch) {
			Keep(c.Run(batch))
		}
	})
	return float64(took.Nanoseconds()) / float64(done)
}
