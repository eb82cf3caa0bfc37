package overload

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// Loads returns the offered loads, as multiples of the capacity. Only the first is below it.
func Loads() []float64 { return []float64{0.8, 1.1, 2, 5, 10} }

// GoodputRow returns the name of the row with a design's goodput.
func GoodputRow(design string) string { return "lowest goodput from 1.1x to 10x, " + design }

// PointName returns the name under which that row records a contender's goodput at one load.
func PointName(contender string, load float64) string {
	return fmt.Sprintf("%s at %gx", contender, load)
}

// latencyLoad is the load at which latencies are reported.
const latencyLoad = 2

// A point is the result of one load.
type point struct {
	goodput float64 // the answers before the deadline, in percent of the capacity
	answer  float64 // their median latency, in milliseconds

	calls, failures, earlyRefusals float64 // including those before the steady state

	// lagging reports that over 5% of the calls started late by a tenth of their deadline.
	lagging bool
}

// goodput offers each of the loads to the designs.
func (b bench) goodput(name string, designs ...design) report.Work {
	run := func() ([]report.Row, error) {
		var curves [][]point
		err := withServices(both(designs...), func(services []*deployment) error {
			curves = sweep(services)
			return nil
		})
		if err != nil {
			return nil, err
		}

		var rows []report.Row
		for i, d := range designs {
			rows = append(rows, b.goodputRows(d, curves[2*i], curves[2*i+1])...)
		}
		return rows, nil
	}
	goals := []string{"goodput: ours >= 95 %, or 93 % for the entity", "refusals within half of the deadline: ours <= 0", "failures at 0.8x: ours <= 0"}
	return report.Work{Name: name, Run: run, Goals: goals}
}

// sharedRate is the total of calls per second above which the contenders take turns, because they would
// compete for the processors.
const sharedRate = 1500

// sweep returns the curve of each service: a point for each of the loads. The services have the same capacity.
func sweep(services []*deployment) [][]point {
	curves := make([][]point, len(services))
	for _, load := range Loads() {
		takeTurns := load*services[0].capacity()*float64(len(services)) > sharedRate
		var running sync.WaitGroup
		for _, contender := range []string{Ours, GRPC} {
			for i, s := range services {
				if s.contender == contender {
					running.Go(func() { curves[i] = append(curves[i], measurePoint(s, load)) })
				}
			}
			if takeTurns {
				running.Wait()
			}
		}
		running.Wait()
	}
	return curves
}

// measurePoint offers a service a multiple of its capacity.
func measurePoint(s *deployment, load float64) point {
	// The steady state begins once the queue has grown to the deadline, and the server has reacted.
	settle := 3 * s.deadline
	if load > 1 {
		settle += time.Duration(float64(s.deadline) / (load - 1))
	}
	period := 10 * s.deadline
	if s.workers[0].Kind == entityHost {
		period *= 2 // its deadline is short, and a longer period evens out the machine's stalls
	}

	all := offer(1, s.callFirst, phase{load * s.capacity(), settle + period})
	steady := all.endedIn(settle, settle+period)
	late := steady.count(func(o outcome) bool { return o.lag > s.deadline/10 })
	return point{
		goodput:       100 * steady.count(outcome.answered) / period.Seconds() / s.capacity(),
		answer:        steady.where(outcome.answered).medianLatency(),
		earlyRefusals: all.earlyRefusals(s.deadline),
		calls:         float64(len(all)),
		failures:      all.count(outcome.failed),
		lagging:       late > float64(len(steady))/20,
	}
}

func (b bench) goodputRows(d design, ours, grpc []point) []report.Row {
	goodput := newRow(GoodputRow(d.name), "%", lowestGoodput(ours[1:]), lowestGoodput(grpc[1:]))
	goal := report.MinRate(95, "%")
	if d.name == HotEntityName { // its deadline has time for fewer round trips, and so more answers come too late
		goal = report.MinRate(93, "%")
	}
	b.check(&goodput, goal)
	for i, load := range Loads() {
		goodput.AddExact(PointName(Ours, load), "ours", "", ours[i].goodput)
		goodput.AddExact(PointName(GRPC, load), "alternative", "", grpc[i].goodput)
	}
	isLagging := func(p point) bool { return p.lagging }
	if slices.ContainsFunc(ours, isLagging) || slices.ContainsFunc(grpc, isLagging) {
		goodput.Note = "the machine was saturated, and could not start the calls on time"
	}

	at := slices.Index(Loads(), latencyLoad)
	answer := latencyRow(d, ours[at], grpc[at])

	var early float64
	for _, p := range ours {
		early += p.earlyRefusals
	}
	refusal := newRow("refusals within half of the deadline, "+d.name, "", early, math.NaN())
	b.check(&refusal, report.MaxValue(0, ""))

	failures := newRow(fmt.Sprintf("failures of %.0f calls at 0.8x, %s", ours[0].calls, d.name), "", ours[0].failures, grpc[0].failures)
	b.check(&failures, report.MaxValue(0, ""))
	return []report.Row{goodput, answer, refusal, failures}
}

func latencyRow(d design, ours, grpc point) report.Row {
	return newRow("median latency of an answer at 2x, "+d.name, "ms", ours.answer, grpc.answer)
}

// shortMailbox measures the latency of the designs if their first stage has a short mailbox.
func (b bench) shortMailbox(designs ...design) report.Work {
	run := func() (rows []report.Row, err error) {
		var trials []trial
		for _, d := range designs {
			trials = append(trials, trial{Ours, withShortMailbox(d)})
		}
		points, err := runAll(trials, func(s *deployment) (point, error) { return measurePoint(s, latencyLoad), nil })
		if err != nil {
			return nil, err
		}

		for i, t := range trials {
			row := latencyRow(t.design, points[i], point{answer: math.NaN()})
			row.Note = fmt.Sprintf("the goodput is %.0f%%", points[i].goodput)
			b.check(&row, report.MaxValue(math.Floor(milliseconds(t.design.deadline)/3), "ms"))
			rows = append(rows, row)
		}
		return rows, nil
	}
	return report.Work{Name: "latency with a short mailbox", Run: run, Goals: []string{"latency at 2x: ours <= a third of the deadline"}}
}

func lowestGoodput(curve []point) float64 {
	lowest := math.Inf(1)
	for _, p := range curve {
		lowest = min(lowest, p.goodput)
	}
	return lowest
}
