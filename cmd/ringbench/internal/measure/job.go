package measure

import (
	"context"
	"iter"
	"runtime"
	"sync"
)

// chunkKeys is the number of keys between two reports of progress. The slowest placement, on the
// largest cluster, takes about a second for them.
const chunkKeys = 1 << 12

// A job is the counting of one configuration's exact metrics. It reports progress, and stops
// early once its context is done. The counts are then incomplete.
type job struct {
	ctx  context.Context
	pace *pace

	mu   sync.Mutex
	left int // the steps that have not been reported
}

// advance reports that n keys were placed, and returns whether to continue. Keys beyond the
// expected number are reported as zero steps, which still refreshes the display.
func (j *job) advance(n int) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	n = min(n, j.left)
	j.left -= n
	j.pace.steps(n)
	return j.ctx.Err() == nil
}

// finish reports the remaining steps, and returns the context's error.
func (j *job) finish() error {
	j.advance(j.left)
	return j.ctx.Err()
}

// inParallel divides the indexes of n keys among GOMAXPROCS goroutines, and waits for them.
// Each passes its indexes to do, as a sequence.
func (j *job) inParallel(n int, do func(indexes iter.Seq[int])) {
	var wg sync.WaitGroup
	parts := int64(runtime.GOMAXPROCS(0))
	for part := range parts {
		from, to := int64(n)*part/parts, int64(n)*(part+1)/parts
		wg.Go(func() { do(j.indexes(int(from), int(to))) })
	}
	wg.Wait()
}

// indexes yields the numbers in [from, to), and advances the job.
func (j *job) indexes(from, to int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for start := from; start < to; start += chunkKeys {
			end := min(start+chunkKeys, to)
			for i := start; i < end; i++ {
				if !yield(i) {
					return
				}
			}
			if !j.advance(end - start) {
				return
			}
		}
	}
}
