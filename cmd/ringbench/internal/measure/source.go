package measure

import (
	"math"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// A source is the subject of a set of rows: a placement or a clock size.
type source interface {
	// row returns a result row for the source, without a value.
	row(metric string) result.Row
	// title names the source in errors.
	title() string
	// build allocates the state that the rows of one twin share, and returns a
	// function that creates an instance of a row. Lookups iterate over keys.
	build(t *timer, keys []string) (func(r *row) (*instance, error), error)
}

// exactly returns a result row with a deterministic value.
func exactly(s source, metric string, value float64) result.Row {
	r := s.row(metric)
	r.Value, r.Exact = value, true
	return r
}

// A pace holds the timing settings and the progress callbacks of a run.
type pace struct {
	passes         int
	time, patience time.Duration
	seed           uint64
	onBegin        func(what string, steps int64) // or nil
	onStep         func(steps int64)              // or nil
}

func (p *pace) begin(what string, steps int64) {
	if p.onBegin != nil {
		p.onBegin(what, steps)
	}
}

func (p *pace) step() { p.steps(1) }

// refresh reports no progress, which keeps the display current during a long step.
func (p *pace) refresh() { p.steps(0) }

func (p *pace) steps(n int) {
	if p.onStep != nil {
		p.onStep(int64(n))
	}
}

// A kind determines how a row is warmed up and timed.
type kind int

const (
	walking   kind = iota // looks up keys, after warming the caches with other lookups
	changing              // each operation builds a placement or changes its own copy
	repeating             // repeats the same operation
)

// A row collects the timings of one metric of a source, across all instances.
type row struct {
	source  source
	metric  string
	kind    kind
	share   float64 // fraction of the source's measuring time
	ops     int     // operations per batch; 0 until sized by the first instance
	limit   int     // maximum operations per batch
	batches int     // batches per visit
	visits  int     // visits per instance and pass
	samples []batch
	bytes   int  // size of the working set
	open    bool // needs another pass
}

// shortest returns the duration of the row's shortest batch. The row must have one.
func (r *row) shortest() time.Duration {
	ns := r.samples[0].ns
	for _, b := range r.samples {
		ns = min(ns, b.ns)
	}
	return time.Duration(math.Round(ns * float64(r.ops)))
}

// A batch is one timing of an instance.
type batch struct {
	pass, twin int
	ns         float64 // time per operation
	reference  float64 // the slower of the reference times before and after
}

// An instance runs one row's operation on state that was built for the current
// pass.
type instance struct {
	row  *row
	twin int
	walk func() // warms the caches with lookups; nil for other operations
	// run does n operations and returns the time they took.
	run func(n int) (time.Duration, error)
}

// shareOut divides the time of each source among its rows.
func shareOut(rows []*row) {
	total := make(map[source]float64)
	for _, r := range rows {
		total[r.source] += r.share
	}
	for _, r := range rows {
		r.share /= total[r.source]
	}
}

// instances builds two instances, the twins, of every source with open rows. Each
// twin has its own memory and its own copy of the keys.
func (t *timer) instances() ([]*instance, error) {
	var all []*instance
	for twin := range 2 {
		var keys []string
		if t.arena != nil {
			keys = t.arena.clone()
		}
		built := make(map[source]func(r *row) (*instance, error))
		for _, r := range t.rows {
			if !r.open {
				continue
			}
			instanceOf, ok := built[r.source]
			if !ok {
				var err error
				if instanceOf, err = r.source.build(t, keys); err != nil {
					return nil, err
				}
				built[r.source] = instanceOf
			}
			in, err := instanceOf(r)
			if err != nil {
				return nil, err
			}
			in.twin = twin
			all = append(all, in)
		}
	}
	return all, nil
}
