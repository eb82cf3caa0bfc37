package entity

import (
	"errors"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// A trial compares a fixed amount of work on PostgreSQL. Unlike a [load], it starts each sample
// with new tables and hosts, because the cost depends on the rows that earlier work has left.
type trial struct {
	name, method string
	rival        string
	ours, theirs func(*testbed) (outcome, error)
	goals        []goal // one for each row
}

// A metric is a quantity that a trial measures. All but the rate are per operation.
type metric struct{ name, unit string }

var (
	throughput     = metric{"rate", "/s"}
	medianLatency  = metric{"p50", "ms"}
	serverTime     = metric{"server CPU", "us"}
	totalTime      = metric{"total CPU", "us"}
	statementsSent = metric{"statements", ""}
	rowsRead       = metric{"rows read", ""}
	walWritten     = metric{"WAL", "kB"}
	rowsLeft       = metric{"rows left", ""}
	memoryLeft     = metric{"memory left", "kB"}
)

// An outcome is the result of one sample. Times are in nanoseconds.
type outcome map[metric]float64

// A goal bounds our value of a metric, or its ratio to the alternative's.
type goal struct {
	metric metric
	bound  bound
	limit  float64
}

type bound int

const (
	unbounded bound = iota
	minRatio
	maxRatio
	maxValue
)

// target returns the target of a goal that is not unbounded.
func (g goal) target(rival string) report.Target {
	switch g.bound {
	case minRatio:
		return report.MinRatio("ours/"+rival, g.limit)
	case maxRatio:
		return report.MaxRatio("ours/"+rival, g.limit)
	}
	return report.MaxValue(g.limit, g.metric.unit)
}

// row checks a goal against the outcomes of all rounds. Without outcomes of ours, the goal is missed.
func (t trial) row(g goal, ours, theirs []outcome) report.Row {
	own, rival := g.metric.series("clusterluck", ours), g.metric.series(t.rival, theirs)
	r := report.NewRow(t.name+": "+g.metric.name, g.metric.unit)
	r.Add("ours", "", own)
	r.Add("alternative", "", rival)
	r.SetOurs(own)
	r.Rival, r.RivalValue = t.rival, r.Peers[1].Value
	r.SetRatio("ours/"+t.rival, own.Ratio(rival))
	switch g.bound {
	case minRatio, maxRatio:
		r.Check(g.target(t.rival), r.Ratio)
	case maxValue:
		r.Check(g.target(t.rival), r.Ours)
	}
	return r
}

func (m metric) series(name string, outcomes []outcome) measure.Series {
	s := measure.Series{Name: name}
	for _, o := range outcomes {
		s.Samples = append(s.Samples, o[m])
	}
	return s
}

func (d *durable) trialWork(t trial) report.Work {
	var goals []string
	for _, g := range t.goals {
		if g.bound != unbounded {
			goals = append(goals, g.metric.name+": "+g.target(t.rival).String())
		}
	}
	return d.work(t.name, func() ([]report.Row, error) { return d.runTrial(t) }, goals...)
}

// runTrial samples both contenders in turn.
func (d *durable) runTrial(t trial) ([]report.Row, error) {
	contenders := [2]func(*testbed) (outcome, error){t.ours, t.theirs}
	var outcomes [2][]outcome
	var refusal error
	for round := range d.env.Count {
		for i := range contenders {
			i = (i + round) % len(contenders)
			got, err := d.onTestbed(contenders[i])
			switch {
			case errors.Is(err, entity.ErrTooManyRequests):
				refusal = entity.ErrTooManyRequests // a documented limit is not a malfunction
			case err != nil:
				return nil, err
			default:
				outcomes[i] = append(outcomes[i], got)
			}
		}
	}
	note := t.method
	if refusal != nil {
		outcomes[0] = nil
		note = "clusterluck refused the work: " + refusal.Error()
	}
	var rows []report.Row
	for _, g := range t.goals {
		rows = append(rows, t.row(g, outcomes[0], outcomes[1]))
	}
	rows[0].Note = note
	return rows, nil
}
