// Package entity measures package entity: calls, dormant states, draining and settling, and
// methods on a real database.
//
// All nodes run in this process. Settling uses an in-memory network, and the rest TCP on
// loopback.
package entity

import (
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// Group returns the measurements of entities.
func Group() report.Group {
	return report.Group{Name: "entity", Works: works, Caveats: caveats}
}

const caveats = `Caveats:

- All nodes run in one process on a shared virtual machine, and except for settling use TCP on loopback. CPU time is the total of all nodes.
- The garbage collector runs as usual.
- Calls echo 64 bytes, and all handlers except Read increment a counter. Calls are made one at a time, to 256 active entities,
  servers or virtual actors in turn. The local method adds 1 to a counter, in as many active entities as its row states.
- Proto.Actor runs without TLS, with its distributed-hash identity lookup and an in-memory cluster provider. clusterluck always encrypts.
- Memory is the growth of the live heap, or of the resident set where a row says so. It includes the key, of 12 bytes.
- Settling hosts hold almost no states, and only the connections that gossip keeps are open at the start.
  The network is in memory, with at most 16 status calls in flight, so elapsed times do not predict those of a real cluster.
  Calls are those between nodes, without gossip. Bytes include gossip and handshakes.
`

// stepTimeout bounds every step, so that a malfunction ends the run.
const stepTimeout = 5 * time.Minute

func works(env report.Env) []report.Work {
	activeKeys, dormantKeys, drainKeys, sizes := 8_000, 1_000_000, 100_000, []int{8, 32, 128}
	if env.Quick {
		env.Count = 1
		activeKeys, dormantKeys, drainKeys, sizes = 1_000, 10_000, 5_000, []int{8}
	}
	all := []report.Work{
		activeMemoryWork(8_000, 7.5), // first, while the heap has no half-empty spans to fill
		callWork(env, 2.4).In("calls"),
		manyKeysWork(env, activeKeys, 3).In("calls"),
		memoryWork(dormantKeys, 200),
		drainWork(env, drainKeys, 3.6, 5).In("drain"),
	}
	for _, n := range sizes {
		all = append(all, settleWork(env, n))
	}
	return all
}

// timings holds a contender's wall time and CPU time in nanoseconds, one sample per round.
type timings struct{ wall, cpu measure.Series }

func newTimings(name string) *timings {
	return &timings{measure.Series{Name: name}, measure.Series{Name: name}}
}

// sample runs f, which performs n operations, and records the times of one operation.
func (t *timings) sample(n int, f func() error) error {
	start, cpu := time.Now(), measure.Process.Now()
	err := f()
	t.cpu.Samples = append(t.cpu.Samples, float64(measure.Process.Now()-cpu)/float64(n))
	t.wall.Samples = append(t.wall.Samples, float64(time.Since(start))/float64(n))
	return err
}

// ratioRow returns a row in which ours may take at most limit times as long as base.
func ratioRow(work, unit string, limit float64, ours, base measure.Series) report.Row {
	r := report.NewRow(work, unit)
	r.Add("ours", "", ours)
	r.Add("lower bound", "", base)
	r.SetLowerBound(base)
	r.AtMost(limit, base.Name, ours, base)
	return r
}
