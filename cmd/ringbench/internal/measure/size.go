package measure

import (
	"fmt"
	"math"
	"time"
)

// warm brings the caches and the allocator to a steady state.
func (in *instance) warm() error {
	if in.walk != nil {
		in.walk()
		return nil
	}
	_, err := in.run(in.row.ops)
	return err
}

// sizeTries is the maximum number of trial runs of one batch size.
const sizeTries = 12

// fastest returns the shortest time for n operations, after three undisturbed
// trials or sizeTries in total. Sizing from interrupted trials would make batches
// too small, and their fixed overhead too significant. A rough run accepts that.
func (t *timer) fastest(in *instance, n int) (time.Duration, error) {
	least := time.Duration(math.MaxInt64)
	calm := 0
	for range sizeTries {
		t.collect(pool)
		seen, before := switches(), t.reference.run()
		took, err := in.run(n)
		if err != nil {
			return 0, err
		}
		least = min(least, took)
		if switches() == seen && t.reference.quiet(max(before, t.reference.run())) {
			calm++
		}
		if calm == 3 || t.rough() || took > 20*batchTime {
			break // or so long that interruptions are insignificant
		}
	}
	return least, nil
}

// size chooses the number of operations per batch, and the batches and visits per
// pass.
func (t *timer) size(in *instance) error {
	r := in.row
	if in.walk != nil {
		r.ops = 1
		in.walk()
	}
	took := time.Duration(0)
	n := 1
	for {
		var err error
		if took, err = t.fastest(in, n); err != nil {
			return fmt.Errorf("%s: %s: %w", r.source.title(), r.metric, err)
		}
		if took >= batchTime/4 || n == r.limit {
			break
		}
		n = min(2*n, r.limit)
	}
	op := max(took/time.Duration(n), 1)
	t.fit(r, t.opsFor(r, float64(op)), op)
	return nil
}

// opsFor returns the batch size for operations that take ns nanoseconds each.
func (t *timer) opsFor(r *row, ns float64) int {
	// The quotient is infinite if the clock did not advance, so limit it as a float.
	return max(int(min(float64(batchTime)/ns, float64(r.limit))), 1)
}

// fit chooses the batches and visits per pass, for batches of ops operations that
// each take the time op.
func (t *timer) fit(r *row, ops int, op time.Duration) {
	r.ops = ops
	cost := op*time.Duration(ops) + 40*time.Microsecond // including the reference runs
	budget := time.Duration(r.share * float64(t.pace.time) / float64(2*t.pace.passes))
	if r.kind == changing {
		r.visits = min(max(int(budget/cost/3), 1), 3)
		r.batches = min(max(int(budget/cost)/r.visits, 2), visitMax)
		return
	}
	// Amortize a long warm-up over more batches. Use at least two visits, so that
	// drift does not affect one row alone.
	warm := op * time.Duration(r.warmOps())
	r.batches = min(max(int(warm/cost), visitMax), 2*visitMax)
	r.visits = max(int(budget/(warm+cost*time.Duration(r.batches))), 2)
}

// warmOps returns the number of warm-up operations before a visit. For lookups,
// that is enough to touch every cache line of the placement about four times.
func (r *row) warmOps() int {
	if r.kind == repeating {
		return r.ops
	}
	return min(max(4*r.ops, r.bytes/16), warmMax)
}
