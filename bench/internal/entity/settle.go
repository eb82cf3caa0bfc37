package entity

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// settleWork measures the cost of settling when the last of size hosts joins, and when it
// leaves.
func settleWork(env report.Env, size int) report.Work {
	name := fmt.Sprintf("settle, %d members", size)
	run := func() ([]report.Row, error) {
		c := newCluster()
		defer c.close()
		c.meter = newMeter()
		rounds := min(env.Count, 3)
		if size > 32 {
			// The longer probe interval keeps a busy machine from causing false suspicions.
			rounds, c.profile = 1, membership.WAN
		}
		if err := c.startSettled(size - 1); err != nil {
			return nil, err
		}
		env.Logf("  %d hosts", len(c.nodes))
		join, leave := newCosts(), newCosts()
		for round := range rounds {
			env.Logf("  round %d", round+1)
			if err := c.settleRound(fmt.Sprint("extra", round), join, leave); err != nil {
				return nil, err
			}
		}
		return slices.Concat(join.rows(fmt.Sprintf("settle after a join, %d members", size)),
			leave.rows(fmt.Sprintf("settle after a leave, %d members", size))), nil
	}
	return report.Work{Name: name, Run: run}
}

// startSettled starts n hosts, and waits until all have settled. It skips their surveys,
// which would restart at each of the n changes of view.
func (c *cluster) startSettled(n int) error {
	c.meter.skipSurveys.Store(true)
	defer c.meter.skipSurveys.Store(false)
	var members []membership.Node
	for i := range n {
		m, err := c.start(fmt.Sprintf("n%03d", i))
		if err != nil {
			return err
		}
		members = append(members, membership.Node{ID: m.ID(), Addr: m.Addr()})
	}
	// One change of the ring is far cheaper than n joins, each of which changes neighbors.
	if err := c.nodes[0].Join(c.ctx, "bench"); err != nil {
		return err
	}
	// Each node rebuilds its ring of hosts at every announcement, so start with a small one.
	settings := c.nodes[0].Settings()
	small := settings
	small.Layout.Points = 1
	if err := c.nodes[0].Configure(c.ctx, small); err != nil {
		return err
	}
	if err := c.nodes[0].Insert(c.ctx, members[1:]...); err != nil {
		return err
	}
	if err := c.host(newKind(), c.nodes); err != nil {
		return err
	}
	err := c.await("all hosts to be announced", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *node) bool {
			return slices.ContainsFunc(n.Members(), func(m membership.Member) bool { return len(m.Meta) == 0 })
		})
	})
	if err != nil {
		return err
	}
	if err := c.nodes[0].Configure(c.ctx, settings); err != nil {
		return err
	}
	if err := c.nodes[0].WaitConverged(c.ctx); err != nil {
		return err
	}
	return each(c.nodes, func(n *node) error { return c.create(n, n.ownedKeys(1)[0]) })
}

// settleRound adds a host and removes it again.
func (c *cluster) settleRound(id string, join, leave *costs) error {
	stay := slices.Clone(c.nodes)
	if err := c.converge(); err != nil {
		return err
	}
	before := stay[0].Ring()
	extra, err := c.join(id)
	if err == nil {
		err = c.converge()
	}
	if err != nil {
		return err
	}
	// Choose a new key in a range that extra gains, and one for each host that gains from extra.
	ring, gained := extra.Ring(), make(map[string]string)
	var first string
	for i := range 1000 * len(stay) {
		key := fmt.Sprint(id, ":", i)
		if owner, _ := ring.Owner(key); owner == id && first == "" {
			first = key
		} else if owner == id {
			next, _ := before.Owner(key)
			gained[next] = key
		}
	}
	err = c.sample(join, func() (err error) {
		if extra.host, err = entity.Start(c.ctx, extra.Cluster, newKind()); err != nil {
			return err
		}
		return c.create(extra, first)
	})
	if err != nil {
		return err
	}
	err = c.sample(leave, func() error {
		if err := extra.host.Drain(c.ctx); err != nil {
			return err
		}
		// Leaving changes the view again. If it did so during the surveys, they would
		// restart, and the counts would depend on timing.
		err := each(stay, func(n *node) error {
			if key, ok := gained[n.ID()]; ok {
				return c.create(n, key)
			}
			return nil
		})
		if err == nil {
			_, err = extra.Leave(c.ctx)
		}
		return err
	})
	c.nodes = stay
	return errors.Join(err, extra.Close())
}

// create calls a new key from n, which succeeds once the key's owner has settled its range.
func (c *cluster) create(n *node, key string) error { return c.fill(n, []string{key}, 0, 1) }

// costs holds the samples of one kind of change.
type costs struct {
	*timings
	calls, kilobytes, links measure.Series
}

func newCosts() *costs { return &costs{timings: newTimings("entity")} }

// sample measures change, starting from an idle cluster. The counts include the traffic that
// follows the change until the cluster is idle again.
func (c *cluster) sample(into *costs, change func() error) error {
	c.quiesce()
	if err := c.closeSpareLinks(); err != nil {
		return err
	}
	calls, before := c.meter.calls.Load(), c.meter.total()
	if err := into.sample(1, change); err != nil {
		return err
	}
	c.quiesce()
	into.calls.Samples = append(into.calls.Samples, float64(c.meter.calls.Load()-calls))
	into.kilobytes.Samples = append(into.kilobytes.Samples, float64(c.meter.total().Bytes-before.Bytes)/1000)
	into.links.Samples = append(into.links.Samples, float64(c.meter.total().Dials-before.Dials))
	return nil
}

// quiesce waits for 200 ms without calls.
func (c *cluster) quiesce() {
	for last := int64(-1); last != c.meter.calls.Load() && c.ctx.Err() == nil; {
		last = c.meter.calls.Load()
		time.Sleep(200 * time.Millisecond)
	}
}

// closeSpareLinks closes the connections that gossip does not keep, as their idle timeout
// would after 30 probe intervals.
func (c *cluster) closeSpareLinks() error {
	for i, a := range c.nodes {
		for _, b := range c.nodes[:i] {
			ab, _ := a.Kernel().Peer(b.ID())
			ba, _ := b.Kernel().Peer(a.ID())
			if !ab.Connected || ab.Kept || ba.Kept {
				continue
			}
			a.Kernel().Drop(b.ID(), false)
			if err := a.Kernel().Know(b.ID(), b.Addr()); err != nil {
				return err
			}
		}
	}
	pause := 500 * time.Millisecond // between two dials of one peer: half a probe interval
	if c.profile == membership.WAN {
		pause *= 5
	}
	time.Sleep(pause)
	return nil
}

func (c *costs) rows(work string) []report.Row {
	row := func(what, unit string, s measure.Series) report.Row {
		r := report.NewRow(work+": "+what, unit)
		s.Name = "entity"
		r.SetOurs(s)
		r.Add("ours", "", s)
		return r
	}
	return []report.Row{
		row("time", "ms", c.wall), row("CPU", "ms", c.cpu),
		row("calls", "", c.calls), row("traffic", "kB", c.kilobytes), row("connections opened", "", c.links),
	}
}
