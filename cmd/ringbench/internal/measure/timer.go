package measure

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"time"
)

const (
	spinUp      = 200 * time.Millisecond // time spent running the reference to find its best speed
	roughTime   = 10 * time.Millisecond  // time per configuration below which a run is only a trial
	garbageMax  = 32 << 20               // allocated bytes after which to collect
	warmTries   = 3
	pool        = 2 * garbageMax // memory that is mapped before a pass
	wantedShare = 0.7            // minimum fraction of the possible samples that must be quiet
)

// A timer measures the timed rows of a run.
type timer struct {
	pace      *pace
	watch     stopwatch
	rng       *rand.Rand
	arena     *arena // nil if nothing is looked up
	rows      []*row
	reference *reference
	sum       int // keeps lookups from being optimized away
	passes    int
	collected uint64 // bytes allocated up to the last collection
}

// time measures every timed row of the subjects.
func (c *Config) time(ctx context.Context, subjects []*subject, out *Measured) error {
	rows := c.rows(subjects)
	if len(rows) == 0 {
		return nil
	}
	if c.Slowdown < 1 {
		c.Slowdown = 1
	}
	t := newTimer(c.pace(), rows, newStopwatch())
	size := keysInArena
	if t.rough() {
		size = keysInTrial
	}
	t.arena = newArena(c.Keys, size, t.rng)
	return t.time(ctx, out)
}

func newTimer(p *pace, rows []*row, watch stopwatch) *timer {
	rng := rand.New(rand.NewPCG(p.seed, 0x74696d6572)) // "timer"
	return &timer{pace: p, watch: watch, rng: rng, rows: rows, reference: newReference(watch)}
}

// time measures the rows. It adds a row that is too quick for the clock to out.Skipped,
// and returns an error if the clock is too coarse for any timing.
func (t *timer) time(ctx context.Context, out *Measured) error {
	tick, err := t.watch.resolution()
	if err != nil {
		return err
	}
	// Stay on one thread, because changing threads would also change processors.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	// The collector runs between visits, and between batches only if garbage piles up.
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	warmUp := spinUp
	if t.rough() {
		warmUp = t.pace.time
	}
	for start := time.Now(); time.Since(start) < warmUp; {
		t.reference.run()
	}
	if err := t.measure(ctx); err != nil {
		return err
	}
	out.Reference = t.summary()
	for _, r := range t.rows {
		if len(r.samples) == 0 {
			continue
		}
		if !measured(r.shortest(), tick) {
			out.Skipped = append(out.Skipped, fmt.Sprintf("skipped %s: %s is too quick for the system's clock", r.source.title(), r.metric))
			continue
		}
		out.Rows = append(out.Rows, t.result(r))
	}
	return nil
}

// rough reports whether the configured time is too short for an accurate result. Such a run skips
// the preparations that would take many times as long as its measurements.
func (t *timer) rough() bool { return t.pace.time < roughTime }

// measure runs the configured passes, and then extra passes for disturbed rows
// until none remain or patience runs out. On a very busy machine, it may stop after
// half of the configured passes.
func (t *timer) measure(ctx context.Context) error {
	end := time.Now().Add(t.expected() + t.pace.patience)
	t.pace.begin("measure", int64(t.pace.passes))
	for i := range t.pace.passes {
		if t.pace.patience > 0 && 2*i >= t.pace.passes && time.Now().After(end) {
			return nil
		}
		if err := t.pass(ctx); err != nil {
			return err
		}
		if i == 0 {
			if err := t.resize(ctx); err != nil {
				return err
			}
		}
		t.pace.step()
	}
	for time.Now().Before(end) && t.reopen() {
		t.pace.begin("wait for a quieter machine", 1)
		if err := t.pass(ctx); err != nil {
			return err
		}
		t.pace.step()
	}
	return nil
}

// resize adjusts the batch sizes from the first pass, which is more accurate than
// the initial trials. Rows whose size changed repeat that pass, because the fixed
// overhead per batch had a different weight in it.
func (t *timer) resize(ctx context.Context) error {
	again := false
	for _, r := range t.rows {
		r.open = false
		samples, _ := t.quietSamples(r)
		if len(samples) == 0 {
			continue
		}
		ops := t.opsFor(r, median(samples))
		if ratio := float64(ops) / float64(r.ops); ratio < 0.9 || ratio > 1.1 {
			t.fit(r, ops, time.Duration(median(samples)))
			r.samples, r.open, again = nil, true, true
		}
	}
	if again {
		t.passes--
		if err := t.pass(ctx); err != nil {
			return err
		}
	}
	for _, r := range t.rows {
		r.open = true
	}
	return nil
}

// expected returns the duration of all passes on a quiet machine. Warm-ups and
// reference runs roughly double the configured time.
func (t *timer) expected() time.Duration {
	sources := make(map[source]bool)
	for _, r := range t.rows {
		sources[r.source] = true
	}
	return 2 * t.pace.time * time.Duration(len(sources))
}

// reopen marks the rows that have too few quiet samples for another pass, and
// reports whether there are any.
func (t *timer) reopen() bool {
	open := false
	for _, r := range t.rows {
		samples, _ := t.quietSamples(r)
		r.open = float64(len(samples)) < wantedShare*float64(2*t.pace.passes)
		open = open || r.open
	}
	return open
}

// pass builds twins of every configuration on fresh memory and visits all of
// them in random order.
func (t *timer) pass(ctx context.Context) error {
	debug.SetGCPercent(100)
	if !t.rough() {
		debug.FreeOSMemory() // so that this pass does not reuse the memory of the last
	}
	instances, err := t.instances()
	if err != nil {
		return err
	}
	t.rng.Shuffle(len(instances), func(i, j int) { instances[i], instances[j] = instances[j], instances[i] })
	if t.rough() {
		runtime.GC()
	} else {
		mapMemory()
	}
	debug.SetGCPercent(-1)
	t.collected = allocated()
	visits, err := t.plan(instances)
	if err != nil {
		return err
	}
	for _, in := range visits {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := t.visit(in); err != nil {
			return err
		}
		t.collect(garbageMax)
		t.pace.refresh()
	}
	t.passes++
	return nil
}

// collect runs the collector if more than limit bytes were allocated since it
// last ran, and reports whether it did.
func (t *timer) collect(limit uint64) bool {
	now := allocated()
	if now-t.collected <= limit {
		return false
	}
	runtime.GC()
	t.collected = now
	return true
}

// plan sizes the batches of new rows, and returns the visits of a pass in random
// order.
func (t *timer) plan(instances []*instance) ([]*instance, error) {
	var visits []*instance
	for _, in := range instances {
		if in.row.ops == 0 {
			if err := t.size(in); err != nil {
				return nil, err
			}
			t.pace.refresh()
		}
		for range in.row.visits {
			visits = append(visits, in)
		}
	}
	t.rng.Shuffle(len(visits), func(i, j int) { visits[i], visits[j] = visits[j], visits[i] })
	return visits, nil
}

// mapMemory makes the heap large enough for the garbage between two collections,
// so that no timed build waits for the system to map memory.
func mapMemory() {
	debug.SetGCPercent(-1)
	const page = 4096
	var pages [pool / (1 << 20)][]byte
	for i := range pages {
		pages[i] = make([]byte, 1<<20)
		for j := 0; j < len(pages[i]); j += page {
			pages[i][j] = 1
		}
	}
	runtime.KeepAlive(pages)
	runtime.GC()
}

// visit warms up one instance and times its batches. A batch with a context switch
// is treated as disturbed, and is followed by another warm-up.
func (t *timer) visit(in *instance) error {
	r := in.row
	disturbed := true
	var before float64
	for range r.batches {
		if r.kind == changing && t.collect(pool) || disturbed {
			if err := t.warm(in); err != nil {
				return err
			}
			before = t.reference.run()
		}
		seen := switches()
		took, err := in.run(r.ops)
		if err != nil {
			return err
		}
		after := t.reference.run()
		disturbed = switches() != seen
		b := batch{pass: t.passes, twin: in.twin, ns: float64(took) / float64(r.ops), reference: max(before, after)}
		if disturbed {
			b.reference = math.Inf(1)
		}
		r.samples = append(r.samples, b)
		before = after
	}
	return nil
}

// warm warms up an instance, and retries after a context switch.
func (t *timer) warm(in *instance) error {
	for range warmTries {
		if in.row.kind == changing {
			t.collect(pool)
		}
		seen := switches()
		if err := in.warm(); err != nil {
			return err
		}
		if switches() == seen || t.rough() {
			break
		}
	}
	return nil
}

// allocated returns the bytes that the program has allocated so far.
func allocated() uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// quietSamples returns the median of the quiet batches of every instance that
// has enough of them, and the passes they are from.
func (t *timer) quietSamples(r *row) (samples []float64, passes []sampleID) {
	return medians(r.samples, func(b batch) bool { return t.reference.quiet(b.reference) }, max(1, r.batches*r.visits/10))
}

// A sampleID identifies the instance that a sample came from.
type sampleID struct{ pass, twin int }

// medians returns the median of each instance's accepted batches. It omits
// instances with fewer than least of them.
func medians(batches []batch, accept func(batch) bool, least int) (samples []float64, ids []sampleID) {
	byInstance := make(map[sampleID][]float64)
	for _, b := range batches {
		if accept(b) {
			id := sampleID{b.pass, b.twin}
			byInstance[id] = append(byInstance[id], b.ns)
		}
	}
	for id, ns := range byInstance {
		if len(ns) >= least {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b sampleID) int { return 2*(a.pass-b.pass) + a.twin - b.twin })
	for _, id := range ids {
		samples = append(samples, median(byInstance[id]))
	}
	return samples, ids
}
