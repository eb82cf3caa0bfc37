package measure

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// A ClockConfig specifies which clocks to measure, and for how long.
type ClockConfig struct {
	Entries  []int   // clock sizes, from 1 to [ClockEntriesMax], ascending
	Groups   []Group // a subset of [ClockGroups]
	Passes   int
	Time     time.Duration // per clock size, across all passes
	Patience time.Duration // how long to repeat passes that were disturbed
	Seed     uint64

	// Begin, if set, receives the name and step count of each phase, and Step, if
	// set, receives its progress.
	Begin func(what string, steps int64)
	Step  func(steps int64)
}

// ClockAlgo is the algorithm name in the rows of a clock result.
const ClockAlgo = "vectorclock"

const (
	repeatMax = 1 << 18 // maximum clock operations per batch

	// Allocations are counted over enough operations to process countedEntries
	// entries, clamped to this range. The minimum keeps a stray allocation by another
	// goroutine from affecting the average.
	countedMin, countedMax = 4, 2000
	countedEntries         = 200_000
)

// A clockSubject holds the clocks and operations of one clock size.
type clockSubject struct {
	entries int
	ops     []clockOp
	pairs   []clockPair
}

// Clocks measures vector clocks. It returns an error if they do not fit in
// memory, if the system's clock is too coarse for timings, or if ctx ends.
func Clocks(ctx context.Context, c ClockConfig) (*Measured, error) {
	if err := c.fits(); err != nil {
		return nil, err
	}
	p := &pace{passes: c.Passes, time: c.Time, patience: c.Patience, seed: c.Seed, onBegin: c.Begin, onStep: c.Step}
	out := &Measured{}
	var rows []*row
	steps := 0
	for _, n := range c.Entries {
		steps += len(c.ops(n))
	}
	p.begin("count", int64(steps))
	for _, n := range c.Entries {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		s, err := c.subject(n)
		if err != nil {
			return nil, err
		}
		for i := range s.ops {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			if err := s.count(&s.ops[i], out); err != nil {
				return nil, err
			}
			p.step()
		}
		rows = append(rows, s.rows()...)
	}
	if err := newTimer(p, rows, newStopwatch()).time(ctx, out); err != nil {
		return nil, err
	}
	result.Sort(out.Rows, clockOrder())
	return out, nil
}

// ops returns the selected operations that apply to clocks of n entries.
func (c *ClockConfig) ops(n int) []clockOp {
	return slices.DeleteFunc(clockOps(), func(op clockOp) bool {
		return !slices.Contains(c.Groups, op.group) || n < op.least
	})
}

// subject returns the clocks of n entries and their operations.
func (c *ClockConfig) subject(n int) (*clockSubject, error) {
	s := &clockSubject{entries: n, ops: c.ops(n)}
	var err error
	if s.pairs, err = clockPairs(n, c.Seed); err != nil {
		return nil, fmt.Errorf("%s: %w", s.title(), err)
	}
	return s, nil
}

// row returns a result row for these clocks, without a value.
func (s *clockSubject) row(metric string) result.Row {
	m := describe(metric)
	return result.Row{Algo: ClockAlgo, Entries: s.entries, Metric: metric, Unit: m.Unit, Better: m.Better}
}

// title names the clocks in errors.
func (s *clockSubject) title() string { return fmt.Sprintf("clocks of %d entries", s.entries) }

// rows lists the timed rows.
func (s *clockSubject) rows() []*row {
	var all []*row
	for i := range s.ops {
		all = append(all, &row{source: s, metric: s.ops[i].metric(), kind: repeating, limit: repeatMax, share: 1, open: true})
	}
	shareOut(all)
	return all
}

// build shares nothing between rows, because operations that write need their own
// clocks.
func (s *clockSubject) build(t *timer, _ []string) (func(r *row) (*instance, error), error) {
	return func(r *row) (*instance, error) {
		op := &s.ops[slices.IndexFunc(s.ops, func(o clockOp) bool { return o.metric() == r.metric })]
		w, err := newClockWork(op, s.pairs)
		if err != nil {
			return nil, fmt.Errorf("%s: %s: %w", s.title(), r.metric, err)
		}
		r.bytes = w.bytes(s.entries)
		return &instance{row: r, run: w.timed(t.watch, op, &t.sum)}, nil
	}, nil
}

// entryBytes is the approximate memory of a clock entry: a count and two timestamps
// of 8 bytes each, and a 36-byte name with its string header.
const entryBytes = 3*8 + 36 + 16

// bytes returns the approximate memory of the clocks.
func (w *clockWork) bytes(entries int) int {
	clocks := 0
	for i := range w.turns {
		t := &w.turns[i]
		clocks += 1 + btoi(t.b.Len() > 0)
	}
	return clocks * entries * entryBytes
}

// count records the deterministic metrics of an operation.
func (s *clockSubject) count(op *clockOp, out *Measured) error {
	w, err := newClockWork(op, s.pairs)
	if err != nil {
		return err
	}
	n := min(max(countedEntries/s.entries, countedMin), countedMax)
	allocs := allocationsOf(n, func() {
		if _, failed := op.loop(w, n); failed != nil {
			err = failed
		}
	})
	if err != nil {
		return fmt.Errorf("%s: %s: %w", s.title(), op.metric(), err)
	}
	out.Rows = append(out.Rows, exactly(s, op.metric()+"-allocs", allocs))
	if op.group == Encodes {
		size := 0
		for i := range s.pairs {
			size += len(s.pairs[i].mine)
		}
		out.Rows = append(out.Rows, exactly(s, clockBytes, float64(size)/float64(len(s.pairs)*s.entries)))
	}
	return nil
}

// clockOrder returns the metrics in the order of rows.
func clockOrder() []string {
	var order []string
	for _, m := range ClockMetrics() {
		order = append(order, m.Name)
	}
	return order
}
