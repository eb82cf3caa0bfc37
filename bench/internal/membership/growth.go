package membership

import (
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/member"
	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

type growthGoals struct {
	idle   float64 // s from the last join until the cluster is idle
	join   float64 // ms of CPU time per member for one more join, in a cluster of joinGoalFrom nodes or more
	killed float64 // s until all survivors know of the crashes
}

const (
	growthMax = 2 * time.Minute // from the last join until the cluster is idle
	window    = 2 * time.Second // of a CPU measurement

	// oneHeapMax is the largest cluster that shares one process. A collection of a larger heap stalls the nodes.
	oneHeapMax = 512

	// joinGoalFrom is the smallest cluster with a goal for the CPU time of a join. In smaller ones, the
	// handshakes and the loading of the joining node are shared among too few members.
	joinGoalFrom = 512
)

// growth grows a cluster to n nodes at a fixed rate, which may overload the machine. Once the
// cluster is idle, it adds one more node, kills 2% of the nodes at once, and makes calls by key. The
// goals are absolute, so memberlist does not run.
//
// It never forces a garbage collection in a shared process, because that stalls all of its nodes at once.
func (b *bench) growth(n int, g growthGoals) report.Work {
	goals := []string{fmt.Sprintf("idle after the last join: ours <= %g s", g.idle)}
	if n >= joinGoalFrom {
		goals = append(goals, fmt.Sprintf("CPU per member for one join: ours <= %g ms", g.join))
	} else {
		g.join = -1
	}

	run := func() ([]report.Row, error) {
		victims := max(n/50, 1)
		gap := time.Duration(float64(time.Second) / b.env.JoinRate)
		c := &cluster{system: member.Systems()[ours], limit: growthMax, gap: gap}
		if n > oneHeapMax {
			c.perProcess = oneHeapMax / 4
		}
		c, took, err := form(c, n-victims, victims)
		if err != nil {
			return nil, err
		}
		defer c.stop()
		if took == 0 {
			return nil, &apartError{c.system, c.lateError(n)}
		}
		r := &growing{cluster: c, goals: g, logf: b.env.Logf, name: fmt.Sprintf("%d nodes, %g joins per second", n, b.env.JoinRate)}
		converged := max(took-time.Duration(n-1)*gap, 0)
		for _, p := range []phase{
			{"while growing", func() error { return r.settle(converged) }},
			{"during that join", r.joinOne},
			{"after the kill", r.killAll},
			{"under calls by key", func() error { return r.callByKey(b.callsFor()) }},
		} {
			if err := r.measure(p); err != nil {
				return r.rows, &apartError{c.system, err}
			}
		}
		return r.rows, nil
	}
	goals = append(goals,
		fmt.Sprintf("2%% killed: ours <= %g s", g.killed), "false positives: ours <= 0",
		fmt.Sprintf("longest wait for a processor: <= %g s", waitMax.Seconds()))
	return b.work(fmt.Sprintf("growth, %d nodes", n), run, goals...)
}

// lateError reports that a cluster of n nodes did not converge, and whether the machine was saturated.
func (c *cluster) lateError(n int) error {
	late := fmt.Errorf("%d nodes %w within %v of the last join", n, errLate, growthMax)
	a, err := c.askShared(nodehost.Order{Load: true})
	if err != nil {
		return errors.Join(late, err)
	}
	if note := saturation(a.Load); note != "" {
		return fmt.Errorf("%w; %s", late, note)
	}
	return late
}

// growing is the state of the benchmark "growth".
type growing struct {
	*cluster
	name  string
	goals growthGoals
	logf  func(string, ...any)
	idle  nodehost.Usage
	rows  []report.Row
}

// A phase is a part of the benchmark, which adds rows.
type phase struct {
	when string
	run  func() error
}

// measure runs a phase, and reports the load of the shared processes since the previous one ended.
func (r *growing) measure(p phase) error {
	first := len(r.rows)
	if err := p.run(); err != nil {
		return err
	}
	a, err := r.askShared(nodehost.Order{Load: true})
	if err != nil {
		return err
	}
	r.add("longest wait for a processor "+p.when, "s", a.Wait.Seconds(), waitMax.Seconds())
	noteSaturation(r.rows[first:], a.Load)
	if note := saturation(a.Load); note != "" {
		r.logf("  %s, with %d garbage collections %s", note, a.Collections, p.when)
	}
	return nil
}

// add adds a row. It has no goal if limit is negative.
func (r *growing) add(what, unit string, value, limit float64) {
	row := report.NewRow(what+", "+r.name, unit)
	if row.Ours = report.Num(value); limit >= 0 {
		row.Below(limit, value)
	}
	r.logf("  %s: %s %s", what, report.Number(row.Ours), unit)
	r.rows = append(r.rows, row)
}

// settle waits until the cluster is idle. It has converged the given time after the last join.
func (r *growing) settle(converged time.Duration) error {
	const perNode, perProcess = 0.001, 0.01 // fractions of a core that count as idle
	r.add("converged after the last join", "s", converged.Seconds(), -1)
	took := converged
	for ; took < growthMax; took += window {
		a, err := r.askShared(nodehost.Order{Idle: window})
		if err != nil {
			return err
		}
		if a.CPU.Seconds() <= (perProcess+perNode*float64(a.Nodes))*a.Over.Seconds() {
			break
		}
	}
	r.add("idle after the last join", "s", took.Seconds(), r.goals.idle)
	time.Sleep(2 * window) // until the last links have opened
	a, err := r.askShared(nodehost.Order{Idle: window})
	if err != nil {
		return err
	}
	r.idle = a.Usage
	r.add("idle CPU per node per second", "ms", 1000*a.CPU.Seconds()/a.Over.Seconds()/float64(a.Nodes), -1)
	return r.falsePositives("while growing", r.size)
}

// joinOne measures a further join, including the links that it opens and closes.
func (r *growing) joinOne() error {
	guest := r.size
	if err := r.start(r.most, 1, 0); err != nil {
		return err
	}
	before, err := r.askShared(nodehost.Order{})
	if err != nil {
		return err
	}
	met, err := r.most.Do(nodehost.Order{Meet: 1, First: guest, Addr: r.seed})
	if err != nil {
		return err
	}
	time.Sleep(window)
	after, err := r.askShared(nodehost.Order{})
	if err != nil {
		return err
	}
	took, err := r.together(met.Begun)
	r.add("one more node joins", "s", orLimit(took, r.limit).Seconds(), -1)
	idle := r.idle.CPU.Seconds() / r.idle.Over.Seconds() * time.Duration(after.Done-before.Done).Seconds()
	r.add("CPU per member for that join", "ms", 1000*max((after.Spent-before.Spent).Seconds()-idle, 0)/float64(after.Nodes), r.goals.join)
	return err
}

// killAll kills the nodes that have processes of their own.
func (r *growing) killAll() error {
	begun, victims := time.Now().UnixNano(), r.lone
	var kills []func() error
	for _, p := range victims {
		kills = append(kills, func() error { p.Kill(); return nil })
	}
	_ = together(kills...)
	r.lone, r.here = nil, r.here-len(victims)
	var slowest time.Duration
	for i := range victims {
		took, err := r.missed(r.first+i, begun, deathMax)
		if err != nil {
			return err
		}
		if slowest = max(slowest, orLimit(took, deathMax)); took == 0 {
			break
		}
	}
	r.add("2% killed, known to all", "s", slowest.Seconds(), r.goals.killed)
	time.Sleep(2 * window) // the load of the crashes may still cause false positives
	return r.falsePositives("after the kill", r.first)
}

// falsePositives counts the nodes with an index below live that were declared down since the
// last count.
func (r *growing) falsePositives(when string, live int) error {
	a, err := r.askShared(nodehost.Order{Falls: true})
	down := make(map[int]bool)
	for _, f := range a.Falls {
		if f.About < live {
			down[f.About] = true
		}
	}
	r.add("live nodes declared down "+when, "", float64(len(down)), 0)
	return err
}
