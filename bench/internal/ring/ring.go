// Package ring compares package hashring with other libraries.
package ring

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/keys"
	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/peer"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

const (
	points = 160
	seed   = 1
	// costMax is the time per lookup above which a contender is dropped.
	costMax = 20 * time.Microsecond
	// variantsTable holds the batch, zone, rendezvous and uneven lookups, which need none of the slow builds.
	variantsTable = "variants"
	// replicasTable holds the lookups of replicas by rendezvous hashing.
	replicasTable = "replicas"
)

// Group returns the ring's comparisons.
func Group() report.Group { return report.Group{Name: "ring", Works: works} }

// works lists the benchmarks, ordered by ring size, so that each set of rings is built once and freed before the next.
func works(env report.Env) []report.Work {
	b := &bench{env: env}
	ws := []report.Work{
		b.owner(10, 4, 1.6), b.top(10, 6), b.batch(10, 1), b.maglev(10), b.rendezvous(10), b.rendezvousReplicas(10),
		b.owner(100, 7, 1.6), b.top(100, 6), b.batch(100, 1), b.maglev(100), b.rendezvous(100), b.rendezvousReplicas(100),
		b.zones(100, 3, 1.1), b.zones(100, 5, 1.6),
		b.loneNode(100, 6), b.loneNode(1000, 6), b.hotKey(100, 6), b.twoWeights(100, 2), b.twoWeights(1000, 1.3),
		b.partitionLookup(2), b.partitionBuild(1), b.parallel(6), b.writer(), b.bounded(),
		b.owner(1000, 12, 1.6), b.stale(), b.top(1000, 10), b.batch(1000, 1),
		b.maglev(1000), b.rendezvous(1000), b.rendezvousReplicas(1000), b.allocations(), b.memory(), b.decode(), b.balance(),
		b.build(10), b.nodewise(2000), b.update("add", 80), b.update("remove", 30),
	}
	if !env.Quick {
		ws = append(ws, b.owner(10_000, 6, 1.6), b.top(10_000, 3), b.batch(10_000, 2.8), b.maglev(10_000))
	}
	return slices.Concat(ws, b.schemes(), b.operations())
}

// bench holds the state shared by the benchmarks.
type bench struct {
	env   report.Env
	mixed []string
	fleet *fleet
}

func (b *bench) keys() []string {
	if b.mixed == nil {
		b.env.Logf("making 2^20 keys with seed %d", seed)
		b.mixed = keys.Mixed(1<<20, seed)
	}
	return b.mixed
}

// lookups returns the sampling plan for operations that take nanoseconds.
func (b *bench) lookups() measure.Plan {
	p := measure.Plan{Rounds: 3 * b.env.Count, Sample: 25 * time.Millisecond, CostMax: costMax}
	if b.env.Quick {
		p.Rounds, p.Sample = b.env.Count, 4*time.Millisecond
	}
	return p
}

// A fleet is every contender built over the same nodes.
type fleet struct {
	nodes   []string
	members []*member
}

// A member is a contender of a fleet. Its placement is nil if it was not built.
type member struct {
	peer.Peer
	pl    peer.Placement
	took  time.Duration // CPU time of the build, including garbage collection
	bytes int           // live heap of the built placement
	err   error
	why   string // why it was not built, for tables
}

// of returns the fleet of n nodes. Only the latest size is cached.
func (b *bench) of(n int) (*fleet, error) {
	if b.fleet != nil && len(b.fleet.nodes) == n {
		return b.fleet, nil
	}
	b.fleet = nil
	var err error
	b.fleet, err = b.newFleet(n, peer.All())
	return b.fleet, err
}

// some returns a fleet of n nodes that has at least the named members. Unless the whole fleet is cached, it builds only those,
// because the others can take minutes.
func (b *bench) some(n int, names ...string) (*fleet, error) {
	if b.fleet != nil && len(b.fleet.nodes) == n {
		return b.fleet, nil
	}
	return b.newFleet(n, slices.DeleteFunc(peer.All(), func(p peer.Peer) bool { return !slices.Contains(names, p.Name) }))
}

func (b *bench) newFleet(n int, peers []peer.Peer) (*fleet, error) {
	f := &fleet{nodes: keys.Nodes(n)}
	for _, p := range peers {
		m := &member{Peer: p}
		f.members = append(f.members, m)
		if p.NodesMax > 0 && n > p.NodesMax {
			m.why = fmt.Sprintf("not built beyond %d nodes", p.NodesMax)
			continue
		}
		b.env.Logf("building %s of %d nodes", p.Name, n)
		m.build(f.nodes, b.buildLimit(n))
		if m.err != nil && p.Kind == peer.Ours {
			return nil, fmt.Errorf("ring of %d nodes: %w", n, m.err)
		}
	}
	return f, nil
}

// buildLimit is the CPU time a peer without a bulk call gets.
func (b *bench) buildLimit(n int) time.Duration {
	switch {
	case b.env.Quick:
		return time.Duration(b.env.Count) * 200 * time.Millisecond
	case n > 1000:
		return 2 * time.Second
	}
	return 30 * time.Second
}

func (m *member) build(nodes []string, limit time.Duration) {
	before := measure.Heap()
	m.took = measure.Process.Time(func() { m.pl, m.err = m.New(nodes, points, peer.Within(limit)) })
	if m.err != nil {
		m.pl, m.why = nil, m.err.Error()
		return
	}
	m.bytes = measure.Heap() - before
}

// nodewise returns the time to add all nodes one by one. If the build was stopped, it extrapolates linearly. That is a lower
// bound, because each further node sorts more points than the previous ones.
func (m *member) nodewise() (took time.Duration, stopped bool) {
	if slow, ok := errors.AsType[*peer.SlowError](m.err); ok {
		return m.took * time.Duration(slow.All) / time.Duration(max(slow.Done, 1)), true
	}
	return m.took, false
}

// ours returns this project's ring.
func (f *fleet) ours() *peer.Hashring {
	for _, m := range f.members {
		if h, ok := m.pl.(*peer.Hashring); ok {
			return h
		}
	}
	return nil
}

// contenders returns a contender for each built member, and those members. run returns a member's loop, or nil if it does not
// support the workload.
func (f *fleet) contenders(run func(*member) func([]string) int) (cs []measure.Contender, of []*member) {
	for _, m := range f.members {
		if m.pl == nil {
			continue
		}
		if r := run(m); r != nil {
			cs, of = append(cs, measure.Contender{Name: m.Name, Run: r}), append(of, m)
		}
	}
	return cs, of
}

// outcome holds our series and those of the alternatives that a goal considers.
type outcome struct {
	ours   measure.Series
	rivals []measure.Series
}

// judge adds all series to the row, and returns ours and those of kind peer.Ring.
func judge(row *report.Row, of []*member, all []measure.Series) (o outcome) {
	for i, m := range of {
		note := m.Note
		if len(all[i].Samples) == 0 {
			note = fmt.Sprintf("dropped: over %v per operation", costMax)
		}
		row.Add(m.Kind.String(), note, all[i])
		switch m.Kind {
		case peer.Ours:
			o.ours = all[i]
		case peer.Ring:
			o.rivals = append(o.rivals, all[i])
		}
	}
	return o
}

// absent adds the members that were not built to the row. Its note names those that the goal would have considered, because their
// absence may flatter the result.
func (f *fleet) absent(row *report.Row) {
	var missing []string
	for _, m := range f.members {
		if m.pl != nil {
			continue
		}
		row.Add(m.Kind.String(), m.why, measure.Series{Name: m.Name})
		if m.Kind == peer.Ring {
			missing = append(missing, m.Name)
		}
	}
	row.Without(missing, "not built in time")
}

// size formats a number of nodes, with a thousands separator from 10,000.
func size(n int) string {
	if n >= 10_000 {
		return strconv.Itoa(n/1000) + "," + fmt.Sprintf("%03d", n%1000)
	}
	return strconv.Itoa(n)
}
