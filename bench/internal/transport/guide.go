package transport

import (
	"fmt"

	"github.com/clusterluck/clusterluck/bench/internal/load"
	"github.com/clusterluck/clusterluck/bench/internal/pair"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/bench/internal/system"
)

// guideTable has the rows of a service that is built as the manual teaches.
const guideTable = "service"

// The goals of those rows, relative to unary gRPC over TLS.
var (
	serviceGoal       = goal{times: 3, counts: rivals}
	loneServiceGoal   = goal{times: 1.5, counts: rivals}
	tracedServiceGoal = goal{times: 1.8, counts: rivals}
)

// service compares the calls of the systems of [system.Guide].
func (b *bench) service(outstanding int, traced bool, g goal) report.Work {
	name := fmt.Sprintf("service, %d outstanding", outstanding)
	if traced {
		name += ", traced"
	}

	rigs := rigsOf(system.Guide(traced))
	work := b.calls(name, "", g,
		func() []*rig { return rigs },
		func(l loader) (load.Calls, error) { return load.StructRate(l.(goPair).Pair, outstanding, b.sample()) })

	run := work.Run
	work.Run = func() ([]report.Row, error) {
		for _, r := range rigs {
			defer r.stop()
		}
		return run()
	}
	return work
}

// rigsOf returns a rig for each of the systems, which must work between processes.
func rigsOf(systems []system.System) (rigs []*rig) {
	for _, s := range systems {
		rigs = append(rigs, &rig{name: s.Name, kind: s.Kind, note: s.Note, start: startPair(s, pair.Path{})})
	}
	return rigs
}
