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
	goal    goal
	written [2]float64 // the most kB that an operation may write on each storage; zero omits these rows
}

// largeRows has the reads first, because etcd keeps every revision.
var largeRows = []largeRow{
	{name: "get", load: load{Op: opMix, Gets: 1, Callers: 64}, goal: goal{3.5, 2.4}},
	{name: "Keys", load: load{Op: opKeys}, goal: goal{2, 1.5}},
	{name: "set", load: load{Op: opMix, Callers: 64}, goal: goal{1, 2}, written: [2]float64{29, 2}},
	{name: "set, callers 1", load: load{Op: opMix, Callers: 1}, goal: goal{0.5, 1}},
	{name: "50% gets, Zipf", load: load{Op: opMix, Gets: 0.5, Callers: 64, Zipf: true}, goal: goal{1, 1.5}},
	{name: "95% gets, Zipf", load: load{Op: opMix, Gets: 0.95, Callers: 64, Zipf: true}, goal: goal{1, 1.5}},
}

var bulkGoal, newMemberGoal = goal{1, 2}, goal{1, 1}

func largeWork(env report.Env) report.Work {
	goals := []string{bulkGoal.describe("the bulk load")}
	for _, row := range largeRows {
		goals = append(goals, row.goal.describe(row.name))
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
	rows = r.rateRows("bulk load", bulkGoal)

	for _, row := range largeRows {
		l := row.load
		l.Size, l.Keys, l.Duration = largeValue, keys, duration
		r, err := all.measure(rounds, func(c *cluster, round int) (sample, error) { return c.run(round%members, l) })
		if err != nil {
			return rows, err
		}
		rows = append(rows, r.rateRows(row.name, row.goal)...)
		if row.written[0] > 0 {
			rows = append(rows, r.writtenRows("written for a "+row.name, row.written)...)
		}
	}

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
