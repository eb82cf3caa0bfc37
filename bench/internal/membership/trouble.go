package membership

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// troubled is the cluster size for the broadcast, packet-loss and stall benchmarks.
const troubled = 64

const quickNote = "not measured: skipped in a quick run"

// size returns troubled, a smaller cluster size in a quick run, or the size that -nodes selects.
func (b *bench) size() int {
	if b.env.Nodes > 0 {
		return b.env.Nodes
	}
	if b.env.Quick {
		return 8
	}
	return troubled
}

// both starts a cluster of each system, and runs f on both concurrently.
func (b *bench) both(many, lone int, rough bool, f func(system int, c *cluster) error) error {
	clusters, err := b.pair(many, lone, rough)
	if err != nil {
		return err
	}
	defer stop(clusters[:])
	try := func(i int) func() error {
		return func() error {
			// Discard the false positives from the cluster's formation.
			if _, err := clusters[i].most.Do(nodehost.Order{Falls: true}); err != nil {
				return err
			}
			return f(i, clusters[i])
		}
	}
	return together(try(ours), try(rival))
}

// casts returns the command that sends the broadcasts, and waits up to limit for them.
func (b *bench) casts(limit time.Duration) nodehost.Order {
	o := nodehost.Order{Casts: 100, Gap: 50 * time.Millisecond, Limit: limit}
	if b.env.Quick {
		o.Casts, o.Limit = 20, 1500*time.Millisecond
	}
	return o
}

// spread records the latencies of broadcasts, and the percentage that reached all nodes.
func (s *samples) spread(system int, took []int64) {
	reached := 0
	for _, t := range took {
		if t > 0 {
			reached++
			s.add(system, "took", float64(t))
		}
	}
	s.add(system, "reached", 100*float64(reached)/float64(len(took)))
}

// broadcasts measures the time for a user message to reach all nodes. limit is in ms.
func (b *bench) broadcasts(limit float64) report.Work {
	run := func() ([]report.Row, error) {
		s := new(samples)
		err := b.both(b.size(), 0, false, func(i int, c *cluster) error {
			a, err := c.most.Do(b.casts(c.limit))
			s.spread(i, a.Took)
			return err
		})
		if err != nil {
			return nil, err
		}
		took := s.row(fmt.Sprintf("a broadcast reaches all, %d nodes", b.size()), "ms", "took")
		took.Below(limit, float64(took.Ours))
		return []report.Row{took, s.reached(fmt.Sprintf("broadcasts of 100 that reach all, %d nodes", b.size()))}, nil
	}
	return b.work("broadcasts", run,
		fmt.Sprintf("median: ours <= %g ms", limit), "of 100 that reach all: ours = 100")
}

func (s *samples) reached(work string) report.Row {
	r := s.row(work, "", "reached")
	r.Goal = "ours = 100"
	r.Judge(r.Peers[ours].Low == 100)
	return r
}

// losses measures false positives, traffic and broadcasts under packet loss. The runs differ
// widely, so it makes up to three, each with new clusters. traffic is the goal for the payload,
// relative to memberlist's.
func (b *bench) losses(traffic float64) report.Work {
	const loss, more = 0.25, 0.3
	// A small cluster has few path tests, which dominate its traffic, so it needs a longer sample.
	lasts := 30 * time.Second
	if b.size() < troubled {
		lasts = 2 * time.Minute
	}
	if b.env.Quick {
		lasts = time.Second
	}
	s := new(samples)
	once := func(i int, c *cluster) error {
		if _, err := c.most.Do(nodehost.Order{Faults: &nodehost.Faults{Loss: loss}}); err != nil {
			return err
		}
		idle, err := c.most.Do(nodehost.Order{Idle: lasts})
		if err != nil {
			return err
		}
		falls, err := c.most.Do(nodehost.Order{Falls: true})
		if err != nil {
			return err
		}
		s.add(i, "falls", float64(len(falls.Falls)))
		s.add(i, "sent", float64(idle.Sent)/idle.Over.Seconds()/float64(c.here))
		if _, err := c.most.Do(nodehost.Order{Faults: &nodehost.Faults{Loss: more}}); err != nil {
			return err
		}
		a, err := c.most.Do(b.casts(20 * time.Second))
		s.spread(i, a.Took)
		return err
	}
	run := func() ([]report.Row, error) {
		for range min(b.rounds(), 3) {
			if err := b.both(b.size(), 0, true, once); err != nil {
				return nil, err
			}
		}
		at := func(what string, p float64) string {
			return fmt.Sprintf("%s, %d nodes, %.0f%% packet loss", what, b.size(), 100*p)
		}
		falls := s.below(s.row(at("false positives", loss), "", "falls"), 0, "falls")
		falls.Note = fmt.Sprintf("in %v, summed over all nodes, in the worst run", lasts)
		return []report.Row{
			falls, b.payload(s, at("payload per second per node", loss), traffic),
			s.reached(at("broadcasts of 100 that reach all", more)), s.row(at("a broadcast reaches all", more), "ms", "took"),
		}, nil
	}
	return b.work("packet loss", run,
		fmt.Sprintf("false positives at %.0f %%: ours <= 0", 100*loss), fmt.Sprintf("payload: ours/memberlist <= %gx", traffic),
		fmt.Sprintf("broadcasts of 100 that reach all at %.0f %%: ours = 100", 100*more))
}

// payload returns the row for the traffic under packet loss. The one second of a quick run says nothing
// about it.
func (b *bench) payload(s *samples, name string, times float64) report.Row {
	if b.env.Quick {
		return b.later(name)
	}
	return s.atMost(s.row(name, "B", "sent"), times, "sent")
}

// stalls counts false positives about healthy nodes while other nodes repeatedly pause for 8 seconds and run for one.
func (b *bench) stalls(part float64) report.Work {
	const slow, times, still, goes = 8, 5, 8 * time.Second, time.Second
	name := fmt.Sprintf("%d of %d nodes stall for %v at a time", slow, troubled, still)
	run := func() ([]report.Row, error) {
		if b.env.Quick {
			return []report.Row{b.later(name)}, nil
		}
		s := new(samples)
		err := b.both(troubled-slow, slow, false, func(i int, c *cluster) error {
			for range times {
				for _, on := range [...]bool{true, false} {
					for _, p := range c.lone {
						if err := p.Freeze(on); err != nil {
							return err
						}
					}
					time.Sleep(map[bool]time.Duration{true: still, false: goes}[on])
				}
			}
			return c.blame(i, s)
		})
		if err != nil {
			return nil, err
		}
		return s.blamed(name, part), nil
	}
	return b.work("stalls", run,
		fmt.Sprintf("false positives: ours/memberlist <= %gx; at healthy nodes: ours <= 0", part))
}

// blame counts how often a healthy node was declared down, by any node and by healthy nodes. The lone nodes are the stalled ones.
func (c *cluster) blame(system int, s *samples) error {
	var falls []nodehost.Fall
	for _, p := range append([]*nodehost.Process{c.most}, c.lone...) {
		a, err := p.Do(nodehost.Order{Falls: true})
		if err != nil {
			return err
		}
		falls = append(falls, a.Falls...)
	}
	falls = slices.DeleteFunc(falls, func(f nodehost.Fall) bool { return f.About >= c.first })
	s.add(system, "all", float64(len(falls)))
	falls = slices.DeleteFunc(falls, func(f nodehost.Fall) bool { return f.By >= c.first })
	s.add(system, "healthy", float64(len(falls)))
	return nil
}

// blamed returns the rows for the false positives that blame counted.
func (s *samples) blamed(name string, part float64) []report.Row {
	all := s.row(name+": false positives", "", "all")
	all.Goal = fmt.Sprintf("ours/memberlist <= %gx", part)
	all.Judge(float64(all.Ours) <= part*float64(all.RivalValue))
	if all.Ours == 0 && all.RivalValue == 0 {
		all.Status, all.Note = report.Skipped, "inconclusive: neither had a false positive"
	}
	healthy := s.row(name+": false positives at healthy nodes", "", "healthy")
	healthy.Below(0, float64(healthy.Ours))
	return []report.Row{all, healthy}
}

// partition measures the time to reconverge after a partition into two halves. The partition lasts longer than memberlist keeps
// contacting dead nodes.
func (b *bench) partition(limit float64) report.Work {
	const nodes, lasts = 32, 45 * time.Second
	healMax := [2]time.Duration{ours: 50 * time.Second, rival: 15 * time.Second} // memberlist has stopped trying by then
	name := fmt.Sprintf("two halves of %d nodes reconverge after a partition of %v", nodes, lasts)
	run := func() ([]report.Row, error) {
		if b.env.Quick {
			return []report.Row{b.later(name)}, nil
		}
		s := new(samples)
		err := b.both(nodes, 0, true, func(i int, c *cluster) error {
			if _, err := c.most.Do(nodehost.Order{Faults: &nodehost.Faults{Cut: true}}); err != nil {
				return err
			}
			time.Sleep(lasts)
			healed, err := c.most.Do(nodehost.Order{Faults: new(nodehost.Faults)})
			if err != nil {
				return err
			}
			a, err := c.most.Do(nodehost.Order{See: nodes - 1, Limit: healMax[i]})
			if err != nil || a.Ended == 0 {
				return err
			}
			s.took(i, "heal", since(healed.Begun, a.Ended))
			s.took(i, "after", since(max(a.Across, healed.Begun), a.Ended))
			return nil
		})
		if err != nil {
			return nil, err
		}
		after := s.row(name+", from the first connection", "s", "after")
		after.Below(limit, float64(after.Ours))
		heal := s.row(name, "s", "heal")
		if len(s.of(rival, "heal").Samples) == 0 {
			heal.Note = fmt.Sprintf("memberlist did not converge within %v", healMax[rival])
		}
		return []report.Row{after, heal}, nil
	}
	return b.work("partition", run,
		fmt.Sprintf("from the first connection until convergence: ours <= %g s", limit))
}
