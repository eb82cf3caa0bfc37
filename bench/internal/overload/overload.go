// Package overload measures services that are offered more calls than they can answer, beside unary gRPC.
//
// The load is open-loop: calls start at random times, regardless of earlier results. Each stage of a service is a
// child process. Its handlers sleep instead of computing, so their capacity does not depend on the machine, and
// several services can run at once.
package overload

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// The names of the contenders.
const (
	Ours = "clusterluck"
	GRPC = "grpc"
)

// Group returns the benchmarks. Each is one run, whatever the number of rounds.
func Group() report.Group {
	works := func(env report.Env) []report.Work {
		b := bench{quick: env.Quick, deadline: time.Second}
		if b.quick {
			b.deadline /= 10
		}
		return []report.Work{
			b.goodput("goodput of servers", b.plain(), b.bounded(), b.twoStages()),
			b.goodput("goodput of an entity", b.hotEntity()),
			b.shortMailbox(b.plain(), b.bounded(), b.twoStages(), b.hotEntity()),
			b.recovery(), b.burst(), b.stall(), b.slowMember(), b.casts(),
		}
	}
	return report.Group{Name: "overload", Works: works, Caveats: caveats}
}

const caveats = `Caveats:

- Each row is one run, with seeded arrivals. Handlers sleep, but the 10,000 calls per second to the entity need an idle machine.
- gRPC has its default settings, and no encryption. It does not shed load; a proxy or an interceptor can add that.
- A goodput can exceed 100% by the calls at the edges of its period.
`

// bench holds the settings that the benchmarks share.
type bench struct {
	quick    bool
	deadline time.Duration // of a call to a server; the lengths of the loads are multiples of it
}

// check applies a goal to our value in row. A quick run has no goals: with its short deadlines, calls
// fail whenever the machine is busy.
func (b bench) check(row *report.Row, goal report.Target) {
	if !b.quick {
		row.Check(goal, row.Ours)
	}
}

// newRow returns a row with the values of both contenders. NaN is a missing value.
func newRow(work, unit string, ours, grpc float64) report.Row {
	row := report.NewRow(work, unit)
	row.Ours = report.Num(ours)
	row.Rival = GRPC
	row.RivalValue = report.Num(grpc)
	row.AddExact(Ours, "ours", "", ours)
	row.AddExact(GRPC, "alternative", "", grpc)
	return row
}

// A trial is one service of one contender.
type trial struct {
	contender string
	design    design
}

// both returns the trials of each design: ours, and then gRPC's.
func both(designs ...design) (trials []trial) {
	for _, d := range designs {
		trials = append(trials, trial{Ours, d}, trial{GRPC, d})
	}
	return trials
}

// withServices starts the service of each trial, and calls f with them, in the same order.
func withServices(trials []trial, f func([]*deployment) error) error {
	var services []*deployment
	for _, t := range trials {
		s, err := deploy(t.contender, t.design)
		if err != nil {
			return fmt.Errorf("%s, %s: %w", t.design.name, t.contender, err)
		}
		defer s.close()
		services = append(services, s)
	}
	return f(services)
}

// runAll measures the services of all trials at once, and returns the results in the order of the trials.
func runAll[T any](trials []trial, measure func(*deployment) (T, error)) ([]T, error) {
	results := make([]T, len(trials))
	err := withServices(trials, func(services []*deployment) error {
		errs := make([]error, len(services))
		var all sync.WaitGroup
		for i, s := range services {
			all.Go(func() { results[i], errs[i] = measure(s) })
		}
		all.Wait()
		return errors.Join(errs...)
	})
	return results, err
}
