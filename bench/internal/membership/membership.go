// Package membership compares package membership with memberlist.
//
// Each cluster runs in its own child processes. Most nodes share one, and those that are killed or frozen have one each. The
// nodes of both systems timestamp each change as they observe it, with the machine's clock.
package membership

import (
	"errors"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/member"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// Group returns the comparisons of clusters.
func Group() report.Group {
	b := new(bench)
	return report.Group{Name: "membership", Works: b.works, Caveats: caveats}
}

const caveats = `Caveats:

- All nodes share the few cores of one shared virtual machine. CPU-bound work, especially many simultaneous joins, is slower than
  on separate machines.
- Both systems use their defaults, memberlist those for a LAN. clusterluck authenticates and encrypts; memberlist does neither.
- clusterluck uses a full mesh up to 16 members, and about 8 connections per member above that.
- Most nodes share a process. Nodes that are killed or frozen have their own.
- Times run from the call or signal until the last node has observed the change.
- Failure detection has at most six trials for clusterluck, and one or two where a trial takes seconds, as all of memberlist's do.
  These rows show an order of magnitude, and have no ratio.
- Packet loss is injected above the sockets. Datagrams are dropped, and stream data is delayed by 200 ms or more, as by a TCP
  retransmission. The sockets then have the segment size of Ethernet.
- CPU, garbage and bytes are process totals divided by the number of nodes. Bytes exclude IP, TCP and UDP headers.
- An idle cluster is sampled in windows of 12 s.
- Memory is the growth of the process since before its first node started.
`

// bench holds the state shared by the benchmarks.
type bench struct{ env report.Env }

// works lists the benchmarks with their goals.
func (b *bench) works(env report.Env) []report.Work {
	b.env = env
	var works []report.Work
	for _, n := range b.sizes() {
		works = append(works, b.joins(n, joinGoals{all: 0.25, spread: 2, one: 30, leave: 30}))
	}
	for _, n := range b.sizes() {
		works = append(works, b.idle(n, idleGoals{cpu: 0.75, garbage: 0.01, sent: 1.4, memory: 1}))
	}
	if env.Nodes > 0 || env.Quick {
		works = append(works, b.growth(b.sizes()[0], growthGoals{idle: 60, join: 0.3, killed: 5}))
	}
	if env.Nodes == 0 {
		works = append(works, b.large(largeGoals{calls: 4, join: 0.05}))
	}
	lossTraffic := 0.85
	if b.size() < troubled {
		lossTraffic = 1.8 // memberlist gossips far less in a small cluster
	}
	return append(works,
		b.firstCalls(10).In("links"),
		b.deaths(deathGoals{killed: 250, times: 40, silent: 0.6}),
		b.broadcasts(50),
		b.losses(lossTraffic),
		b.stalls(0.1),
		b.partition(2),
	)
}

// work returns a benchmark that tolerates two failures. If memberlist's cluster fails, the row is skipped. If ours does not
// converge in time, the goals are missed. Any other failure is an error.
func (b *bench) work(name string, run func() ([]report.Row, error), goals ...string) report.Work {
	return report.Work{Name: name, Goals: goals, Run: func() ([]report.Row, error) {
		rows, err := run()
		apart, ok := errors.AsType[*apartError](err) // the first one, which is ours if both clusters failed
		if !ok || apart.system.Ours && !errors.Is(apart, errLate) {
			return rows, err
		}
		b.env.Logf("  %v", err)
		r := report.NewRow(name, "")
		r.Status, r.Note = report.Skipped, strings.ReplaceAll(err.Error(), "\n", "; ")
		if apart.system.Ours {
			r.Judge(false)
		}
		return []report.Row{r}, nil
	}}
}

// sizes returns the cluster sizes to measure.
func (b *bench) sizes() []int {
	if b.env.Nodes > 0 {
		return []int{b.env.Nodes}
	}
	if b.env.Quick {
		return []int{8}
	}
	return []int{8, 32, 64, 128}
}

// rounds returns the number of trials per system.
func (b *bench) rounds() int {
	if b.env.Quick {
		return 1
	}
	return b.env.Count
}

// samples holds the measurements of both systems, keyed by metric name.
type samples struct{ series [2]map[string][]float64 }

// Indices of the systems.
const (
	ours = iota
	rival
)

func (s *samples) add(system int, what string, x float64) {
	if s.series[system] == nil {
		s.series[system] = make(map[string][]float64)
	}
	s.series[system][what] = append(s.series[system][what], x)
}

func (s *samples) took(system int, what string, d time.Duration) { s.add(system, what, float64(d)) }

// of returns a system's samples of the metric what. The series is empty if it was not measured.
func (s *samples) of(system int, what string) measure.Series {
	return measure.Series{Name: member.Systems()[system].Name, Samples: s.series[system][what]}
}

// median returns a series that holds only the median, for trials that are not paired between the systems.
func (s *samples) median(system int, what string) measure.Series {
	x := s.of(system, what)
	if len(x.Samples) > 0 {
		x.Samples = []float64{x.Median()}
	}
	return x
}

// row returns a row with both systems' values of the metric what.
func (s *samples) row(work, unit, what string) report.Row {
	r := report.NewRow(work, unit)
	for i, system := range member.Systems() {
		x, kind := s.of(i, what), "alternative"
		if i == ours {
			kind = "ours"
		}
		r.Add(kind, system.Note, x)
		switch v := r.Peers[i].Value; i {
		case ours:
			r.Ours = v
		case rival:
			if len(x.Samples) > 0 {
				r.Rival, r.RivalValue = system.Name, v
			}
		}
	}
	return r
}

// atMost gives r the goal that our value is at most times memberlist's.
func (s *samples) atMost(r report.Row, times float64, what string) report.Row {
	r.AtMost(times, "memberlist", s.of(ours, what), s.of(rival, what))
	return r
}

// below gives r the goal that our worst sample is at most limit. The row also shows memberlist's worst sample.
func (s *samples) below(r report.Row, limit float64, what string) report.Row {
	own := s.of(ours, what)
	if len(own.Samples) == 0 {
		r.Status = report.Skipped
		return r
	}
	r.Below(limit, float64(r.Peers[ours].High))
	r.RivalValue = r.Peers[rival].High
	return r
}

// orLimit returns d, or limit if d is 0, which means that the trial timed out.
func orLimit(d, limit time.Duration) time.Duration {
	if d == 0 {
		return limit
	}
	return d
}
