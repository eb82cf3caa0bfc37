package membership

import (
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/member"
	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// guests returns the number of nodes that join and leave in each round.
func (b *bench) guests() int {
	if b.env.Quick {
		return 1
	}
	return 2
}

type joinGoals struct {
	all    float64 // limit on the time to converge, relative to memberlist's
	spread float64 // limit on the slowest round, relative to the median
	one    float64 // limit in ms for all nodes to see a join
	leave  float64 // limit in ms for all nodes to see a leave
}

// joins measures the time for joins and leaves to reach all nodes.
func (b *bench) joins(n int, g joinGoals) report.Work {
	name := fmt.Sprintf("join, %d nodes", n)
	run := func() ([]report.Row, error) {
		s := new(samples)
		for round := range b.rounds() {
			for i := range 2 {
				if err := b.join((i+round)%2, n, s); err != nil {
					return nil, err
				}
			}
		}
		return joinRows(n, g, s), nil
	}
	return b.work(name, run,
		fmt.Sprintf("all at once: ours/memberlist <= %gx, slowest/median <= %gx", g.all, g.spread),
		fmt.Sprintf("one: ours <= %g ms", g.one), fmt.Sprintf("leave: ours <= %g ms", g.leave))
}

// join times the formation of a cluster, and then the joins and leaves of a few more nodes, one at a time.
func (b *bench) join(system, n int, s *samples) error {
	c, took, err := b.meet(member.Systems()[system], n, 0, false)
	if err != nil {
		return err
	}
	defer c.stop()
	s.took(system, "all", orLimit(took, c.limit))
	if took == 0 {
		b.env.Logf("  %s: not converged after %v", c.system.Name, c.limit)
		return nil
	}
	b.env.Logf("  %s: converged after %v", c.system.Name, took.Round(time.Millisecond))
	if err := c.calm(); err != nil {
		return err
	}
	for range b.guests() {
		if err := c.visit(system, s); err != nil {
			return err
		}
	}
	return nil
}

// visit times the join and leave of one node, and then stops it. The node has a new name, because with an old one memberlist
// would first have to refute the earlier leave.
func (c *cluster) visit(system int, s *samples) error {
	guest := c.size
	do := func(o nodehost.Order) (nodehost.Answer, error) {
		o.First = guest
		return c.most.Do(o)
	}
	if err := c.start(c.most, 1, 0); err != nil {
		return err
	}
	a, err := do(nodehost.Order{Meet: 1, Addr: c.seed})
	if err != nil {
		return err
	}
	took, err := c.together(a.Begun)
	if err != nil {
		return err
	}
	s.took(system, "one", orLimit(took, c.limit))
	if a, err = do(nodehost.Order{Leave: true}); err != nil {
		return err
	}
	s.took(system, "call", time.Duration(a.Done-a.Begun))
	if took, err = c.missed(guest, a.Begun, c.limit); err != nil {
		return err
	}
	s.took(system, "leave", orLimit(took, c.limit))
	_, err = do(nodehost.Order{Abort: true})
	c.here--
	return err
}

func joinRows(n int, g joinGoals, s *samples) []report.Row {
	at := func(what string) string { return fmt.Sprintf("%s, %d nodes", what, n) }
	all := s.atMost(s.row(at("join all at once"), "ms", "all"), g.all, "all")
	slowest := report.NewRow(at("join all at once, slowest round"), "ms")
	own := s.of(ours, "all")
	slowest.Ours = report.Num(own.High() / 1e6)
	slowest.Check(report.MaxRatio("slowest/median", g.spread), report.Num(own.High()/own.Median()))
	one := s.row(at("one node joins"), "ms", "one")
	one.Below(g.one, float64(one.Ours))
	leave := s.below(s.row(at("one node leaves, slowest"), "ms", "leave"), g.leave, "leave")
	return []report.Row{all, slowest, one, leave, s.row(at("the call to leave returns"), "ms", "call")}
}
