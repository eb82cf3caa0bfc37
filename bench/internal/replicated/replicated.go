// Package replicated compares the replicated store, on each of its storages, with etcd. Each contender has three
// members in child processes, with their data in a temporary directory, and the callers run inside one member.
package replicated

import (
	"fmt"
	"math"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// The names of the contenders.
const (
	bolt   = "boltstore"
	pebble = "pebblestore"
	etcd   = "etcd"
)

var (
	storages   = []string{bolt, pebble}
	contenders = []string{bolt, pebble, etcd}
)

// A goal holds the least ratio of our rate to etcd's, for each of storages. A ratio of 0 is no goal.
type goal [2]float64

func (g goal) describe(what string) string {
	text := fmt.Sprintf("%s at %gx etcd's rate", what, g[0])
	if g[1] > 0 {
		text += fmt.Sprintf(", and on pebblestore at %gx", g[1])
	}
	return text
}

// A smallStore is a benchmark in which each caller has its own keys.
type smallStore struct {
	callers, size int
	set, get      goal
}

var smallStores = []smallStore{
	{64, 200, goal{1.5}, goal{2}},
	{64, 20_000, goal{1.2}, goal{1, 2}},
	{1, 200, goal{1.2}, goal{2}},
	{1, 20_000, goal{0.8}, goal{1.2}},
}

// Group returns the benchmarks.
func Group() report.Group {
	works := func(env report.Env) (all []report.Work) {
		for _, s := range smallStores {
			all = append(all, report.Work{
				Name:  s.name(),
				Goals: []string{s.set.describe("sets"), s.get.describe("gets")},
				Run:   func() ([]report.Row, error) { return s.run(env) },
			})
		}
		return append(all, largeWork(env))
	}
	return report.Group{Name: "replicated", Works: works, Caveats: caveats}
}

const caveats = `Caveats:

- All processes share the machine and its disk, so the rates depend on the cost of an fsync there.
- clusterluck encrypts the traffic between its members, and etcd does not.
`

func (s smallStore) name() string {
	if s.size >= 1000 {
		return fmt.Sprintf("%d kB, callers %d", s.size/1000, s.callers)
	}
	return fmt.Sprintf("%d B, callers %d", s.size, s.callers)
}

// run measures the sets and then the gets, on new clusters.
func (s smallStore) run(env report.Env) (rows []report.Row, err error) {
	all, err := startClusters()
	if err != nil {
		return nil, err
	}
	defer all.close()

	l, rounds := load{Op: opMix, Callers: s.callers, Size: s.size, Duration: 400 * time.Millisecond}, env.Count
	if env.Quick {
		l.Duration, rounds = 20*time.Millisecond, 1
	}
	for _, op := range []struct {
		name string
		gets float64
		goal goal
	}{{"set", 0, s.set}, {"get", 1, s.get}} {
		l.Gets = op.gets
		r, err := all.measure(rounds, func(c *cluster, _ int) (sample, error) { return c.runInEach(l) })
		if err != nil {
			return rows, err
		}
		rows = append(rows, r.rateRows(op.name+", "+s.name(), op.goal)...)
	}
	return rows, nil
}

// A sample is one measurement of a cluster.
type sample struct {
	rate float64 // operations per second
	ops  int64
}

// The results of a benchmark hold its measurements by contender.
type results struct {
	rates   map[string]measure.Series // in thousands of operations per second
	ops     map[string]int64          // in all samples
	written map[string]float64        // the bytes that all members have written in all samples
}

// writtenForEach returns the kB that a contender has written for an operation. It has one value for all samples
// together, because a single sample is shorter than a log, and may include a whole fold or none of it.
func (r results) writtenForEach(contender string) measure.Series {
	return measure.Series{Name: contender, Samples: []float64{r.written[contender] / float64(r.ops[contender]) / 1000}}
}

// measure takes a sample of each cluster in each round. The clusters take turns.
func (all clusters) measure(rounds int, take func(c *cluster, round int) (sample, error)) (results, error) {
	r := results{make(map[string]measure.Series), make(map[string]int64), make(map[string]float64)}
	for round := range rounds {
		for turn := range all {
			c := all[(round+turn)%len(all)]
			before := c.usage()
			s, err := take(c, round)
			if err != nil {
				return r, fmt.Errorf("%s: %w", c.contender, err)
			}

			r.written[c.contender] += c.quiet().written - before.written
			r.ops[c.contender] += s.ops
			r.rates[c.contender] = measure.Series{Name: c.contender, Samples: append(r.rates[c.contender].Samples, s.rate/1000)}
		}
	}
	return r, nil
}

// rateRows returns a row for each storage.
func (r results) rateRows(name string, g goal) (rows []report.Row) {
	for i, storage := range storages {
		row := newRow(name, "k/s", r.rates[storage], r.rates[etcd])
		if g[i] > 0 {
			row.Check(report.MinRatio(row.RatioOf, g[i]), row.Ratio)
		}
		rows = append(rows, row)
	}
	return rows
}

// writtenRows returns a row for each storage, if the system counts the bytes. They must not exceed the limits.
func (r results) writtenRows(name string, limits [2]float64) (rows []report.Row) {
	if written := r.written[etcd]; math.IsNaN(written) || written == 0 {
		return nil
	}
	for i, storage := range storages {
		row := newRow(name, "kB", r.writtenForEach(storage), r.writtenForEach(etcd))
		row.Check(report.MaxValue(limits[i], row.Unit), row.Ours)
		rows = append(rows, row)
	}
	return rows
}

func newRow(name, unit string, own, other measure.Series) report.Row {
	row := report.NewRow(name+", "+own.Name, unit)
	row.Add("ours", "", own)
	row.Add("alternative", "", other)
	row.SetOurs(own)
	row.Rival, row.RivalValue = other.Name, report.Num(other.Median())
	row.SetRatio("ours/alternative", own.Ratio(other))
	return row
}
