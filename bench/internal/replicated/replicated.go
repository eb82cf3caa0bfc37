// Package replicated compares the replicated store with etcd. Each has three members in child processes, with
// their data in a temporary directory, and the callers run inside one member.
package replicated

import (
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// The names of the contenders.
const (
	ours = "clusterluck"
	etcd = "etcd"
)

// A load is a closed loop of one kind of request.
type load struct {
	Op       string // "set" or "get"
	Callers  int
	Size     int // of a value
	Duration time.Duration
}

// A goal is the least ratio of our rates to etcd's.
type goal struct {
	callers, size int
	set, get      float64
}

var goals = []goal{{64, 200, 1.3, 2}, {64, 20_000, 1.2, 0.6}, {1, 200, 0.8, 2}, {1, 20_000, 0.8, 1.2}}

// Group returns the benchmarks.
func Group() report.Group {
	works := func(env report.Env) (all []report.Work) {
		for _, g := range goals {
			all = append(all, report.Work{
				Name:  g.name(),
				Goals: []string{fmt.Sprintf("sets at %gx etcd's rate", g.set), fmt.Sprintf("gets at %gx", g.get)},
				Run:   func() ([]report.Row, error) { return g.run(env) },
			})
		}
		return all
	}
	return report.Group{Name: "replicated", Works: works, Caveats: caveats}
}

const caveats = `Caveats:

- All six processes share the machine and its disk, so the rates depend on the cost of an fsync there.
- clusterluck encrypts the traffic between its members, and etcd does not.
`

func (g goal) name() string {
	if g.size >= 1000 {
		return fmt.Sprintf("%d kB, callers %d", g.size/1000, g.callers)
	}
	return fmt.Sprintf("%d B, callers %d", g.size, g.callers)
}

// run measures the sets and then the gets, on new clusters.
func (g goal) run(env report.Env) (rows []report.Row, err error) {
	var clusters []*cluster
	for _, contender := range []string{ours, etcd} {
		c, err := startCluster(contender)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", contender, err)
		}
		defer c.close()
		clusters = append(clusters, c)
	}

	l, rounds := load{Callers: g.callers, Size: g.size, Duration: 400 * time.Millisecond}, env.Count
	if env.Quick {
		l.Duration, rounds = 20*time.Millisecond, 1
	}
	for _, op := range []struct {
		name string
		goal float64
	}{{"set", g.set}, {"get", g.get}} {
		l.Op = op.name
		rates, err := measureRates(clusters, l, rounds)
		if err != nil {
			return rows, err
		}
		rows = append(rows, newRow(op.name+", "+g.name(), op.goal, rates[0], rates[1]))
	}
	return rows, nil
}

// measureRates returns the rates of each cluster, in thousands of requests per second. They take turns.
func measureRates(clusters []*cluster, l load, rounds int) ([]measure.Series, error) {
	rates := make([]measure.Series, len(clusters))
	for round := range rounds {
		for turn := range clusters {
			i := (round + turn) % len(clusters)
			rate, err := clusters[i].rate(l)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", clusters[i].contender, err)
			}
			rates[i].Name, rates[i].Samples = clusters[i].contender, append(rates[i].Samples, rate/1000)
		}
	}
	return rates, nil
}

func newRow(name string, goal float64, own, other measure.Series) report.Row {
	row := report.NewRow(name, "k/s")
	row.Add("ours", "", own)
	row.Add("alternative", "", other)
	row.SetOurs(own)
	row.Rival, row.RivalValue = other.Name, report.Num(other.Median())
	row.SetRatio("ours/alternative", own.Ratio(other))
	row.Check(report.MinRatio(row.RatioOf, goal), row.Ratio)
	return row
}
