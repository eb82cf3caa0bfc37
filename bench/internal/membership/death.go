package membership

import (
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/member"
	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

const (
	deathMax = 40 * time.Second       // time for all survivors to detect a failure
	breath   = 300 * time.Millisecond // pause between two failures
)

type deathGoals struct {
	killed float64 // limit in ms for the last survivor to detect a killed process
	times  float64 // required speedup over memberlist
	silent float64 // limit on the time to detect an unresponsive node, relative to memberlist's
}

// A toll is the number of nodes that fail in each way.
type toll struct{ killed, broken, frozen int }

// tollOf returns the failures for a cluster of n nodes. It leaves enough nodes of a small cluster alive, and gives memberlist
// fewer trials, because each takes it about ten seconds.
func (b *bench) tollOf(system, n int) toll {
	t := [2]toll{ours: {6, 6, 2}, rival: {2, 0, 2}}[system]
	if n < 32 {
		t = [2]toll{ours: {2, 1, 1}, rival: {1, 0, 1}}[system]
	}
	if b.env.Quick {
		t.frozen = 0
	}
	return t
}

// deaths measures the time until all survivors detect a failed node. The node's process is killed, or only its sockets are
// closed, or it is frozen, so that its sockets stay open but it does not respond.
//
// Kills and socket failures are measured one at a time, while the clusters of earlier trials stay idle. Nodes are then frozen in
// all clusters concurrently, because those trials spend seconds waiting for timers.
func (b *bench) deaths(g deathGoals) report.Work {
	run := func() ([]report.Row, error) {
		sizes := b.sizes()
		all := make([]samples, len(sizes))
		var clusters []*cluster
		defer func() { stop(clusters) }()
		var freezes []func() error
		for i, n := range sizes {
			for system, s := range member.Systems() {
				t := b.tollOf(system, n)
				lone := t.killed + t.frozen
				c, err := b.gather(s, n-lone, lone, false)
				if err != nil {
					return nil, err
				}
				clusters = append(clusters, c)
				d := &dying{cluster: c, system: system, found: &all[i], logf: b.env.Logf}
				if err := errors.Join(d.kill(t.killed), d.abort(t.broken)); err != nil {
					return nil, err
				}
				freezes = append(freezes, func() error { return d.freeze(t.frozen) })
			}
		}
		if err := together(freezes...); err != nil {
			return nil, err
		}
		var rows []report.Row
		for i, n := range sizes {
			rows = append(rows, b.deathRows(n, g, &all[i])...)
		}
		return rows, nil
	}
	return b.work("failure detection", run,
		fmt.Sprintf("process killed: slowest <= %g ms, memberlist/ours >= %gx", g.killed, g.times),
		fmt.Sprintf("unresponsive node: ours/memberlist <= %gx", g.silent))
}

// dying is a cluster whose nodes are made to fail one after the other.
type dying struct {
	*cluster
	system int
	found  *samples
	lost   int // number of lone nodes that have been ended
	logf   func(string, ...any)
}

// note waits until all survivors have detected the failure of node, and records the time under what.
func (d *dying) note(what string, node int, begun int64) error {
	took, err := d.missed(node, begun, deathMax)
	d.found.took(d.system, what, orLimit(took, deathMax))
	if took == 0 || took > time.Second {
		d.logf("  %s, %d nodes: %s: detected by all after %v", d.cluster.system.Name, d.cluster.size, what, orLimit(took, deathMax).Round(time.Millisecond))
	}
	time.Sleep(breath)
	return err
}

func (d *dying) kill(n int) error {
	for range n {
		node, begun := d.cluster.kill(d.lost)
		d.lost++
		if err := d.note("killed", node, begun); err != nil {
			return err
		}
	}
	return nil
}

// abort closes the sockets of n nodes in the shared process, one after the other.
func (d *dying) abort(n int) error {
	for i := range n {
		a, err := d.most.Do(nodehost.Order{Abort: true, First: i + 1})
		if err == nil {
			err = d.note("broken", i+1, a.Begun)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *dying) freeze(n int) error {
	for range n {
		p := d.lone[d.lost]
		d.lone[d.lost] = nil
		begun := time.Now().UnixNano()
		err := p.Freeze(true)
		if err == nil {
			err = d.note("frozen", d.first+d.lost, begun)
		}
		p.Kill()
		d.lost++
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) deathRows(n int, g deathGoals, s *samples) []report.Row {
	at := func(what string) string { return fmt.Sprintf("%s, %d nodes", what, n) }
	slowest := s.below(s.row(at("process killed, slowest"), "ms", "killed"), g.killed, "killed")
	times := s.row(at("process killed"), "ms", "killed")
	times.Against(g.times, s.median(ours, "killed"), []measure.Series{s.median(rival, "killed")})
	broken := s.below(s.row(at("sockets broken, slowest"), "ms", "broken"), g.killed, "broken")
	silent := s.row(at("unresponsive node"), "s", "frozen")
	silent.AtMost(g.silent, "memberlist", s.median(ours, "frozen"), s.median(rival, "frozen"))
	if b.env.Quick {
		silent.Note = quickNote
	}
	return []report.Row{times, slowest, broken, silent}
}
