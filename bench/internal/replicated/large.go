package replicated

import (
	"errors"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/report"
)

const (
	largeKeys   = 300_000
	largeValue  = 200 // bytes
	bulkCallers = 1024
)

// A largeRow is a benchmark on the loaded store.
type largeRow struct {
	name    string
	load    load
	reloads bool // each sample follows a bulk load of a fifth of the keys
	long    bool // its samples together are long enough to include several folds and compactions
	goal    goal
	written [2]float64 // the most kB that an operation may write on each storage; zero omits these rows
}

// largeRows has the reads first, because etcd keeps every revision.
var largeRows = []largeRow{
	{name: "get", load: load{Op: opMix, Gets: 1, Callers: 64}, goal: goal{2.5, 2.4}},
	{name: "get, Zipf", load: load{Op: opMix, Gets: 1, Callers: 64, Zipf: true}},
	{name: "get, callers 1", load: load{Op: opMix, Gets: 1, Callers: 1}},
	{name: "Keys", load: load{Op: opKeys}, goal: goal{1, 1.5}},
	{name: "export", load: load{Op: opExport}, goal: goal{1.5}},
	{name: "get after a bulk load", load: load{Op: opMix, Gets: 1, Callers: 64}, reloads: true, goal: goal{2.4}},
	{name: "set", load: load{Op: opMix, Callers: 64}, long: true, goal: goal{2, 2}, written: [2]float64{3, 2}},
	{name: "set, Zipf", load: load{Op: opMix, Callers: 64, Zipf: true}},
	{name: "set, callers 1", load: load{Op: opMix, Callers: 1}, goal: goal{1, 1}},
	{name: "50% gets, Zipf", load: load{Op: opMix, Gets: 0.5, Callers: 64, Zipf: true}, goal: goal{1.7, 1.5}},
	{name: "95% gets, Zipf", load: load{Op: opMix, Gets: 0.95, Callers: 64, Zipf: true}, goal: goal{1, 1.5}},
	{name: "95% gets", load: load{Op: opMix, Gets: 0.95, Callers: 64}},
	{name: "get and put", load: load{Op: opUpdate, Callers: 64}},
}

var bulkGoal, newMemberGoal = goal{1.7, 2}, goal{1, 1}

func largeWork(env report.Env) report.Work {
	goals := []string{bulkGoal.describe("the bulk load")}
	for _, row := range largeRows {
		if row.goal[0] > 0 {
			goals = append(goals, row.goal.describe(row.name))
		}
	}
	goals = append(goals, newMemberGoal.describe("a new member"))
	return report.Work{Name: "large store", Goals: goals, Run: func() ([]report.Row, error) { return runLarge(env) }}.In("large")
}

// runLarge loads new clusters, measures largeRows, and adds a member. Each round uses the next member.
func runLarge(env report.Env) (rows []report.Row, err error) {
	keys, duration, rounds := largeKeys, time.Second, env.Count
	if env.Quick {
		keys, duration, rounds = 2000, 20*time.Millisecond, 1
	}
	all, err := startClusters()
	if err != nil {
		return nil, err
	}
	defer all.close()

	r, err := all.measure(rounds, func(c *cluster, round int) (sample, error) {
		part := load{Op: opFill, Callers: bulkCallers, Size: largeValue, From: round * keys / rounds, Keys: (round + 1) * keys / rounds}
		return c.run(round%members, part)
	})
	if err != nil {
		return nil, err
	}
	rows = slices.Concat(r.rateRows("bulk load", bulkGoal), all.footprintRows())

	for _, row := range largeRows {
		l := row.load
		l.Size, l.Keys, l.Duration = largeValue, keys, duration
		if row.long {
			l.Duration *= 5
		}
		if row.reloads {
			l.Reload = keys / 5
		}
		r, err := all.measure(rounds, func(c *cluster, round int) (sample, error) { return c.run(round%members, l) })
		if err != nil {
			return rows, err
		}
		rows = append(rows, r.rateRows(row.name, row.goal)...)
		if row.written[0] > 0 {
			rows = append(rows, r.writtenRows("written for a "+row.name, row.written)...)
		}
	}

	// The last tenth of the keys, so that the new member still has most of them to copy.
	cleared := keys / 10
	r, err = all.measure(rounds, func(c *cluster, round int) (sample, error) {
		from := keys - cleared
		return c.run(round%members, load{Op: opClear, Callers: 64, From: from + round*cleared/rounds, Keys: from + (round+1)*cleared/rounds})
	})
	if err != nil {
		return rows, err
	}
	rows, keys = append(rows, r.rateRows("clear", goal{})...), keys-cleared

	unmatched := false // etcd has no result to compare with
	r, err = all.measure(1, func(c *cluster, _ int) (sample, error) {
		elapsed, err := c.grow()
		unmatched = errors.Is(err, errStillGrowing) && c.contender == etcd
		return sample{float64(keys) / elapsed.Seconds(), int64(keys)}, err
	})
	switch {
	case unmatched:
		return rows, nil
	case err != nil:
		return rows, err
	}
	return slices.Concat(rows, r.rateRows("new member", newMemberGoal)), nil
}
