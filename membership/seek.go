package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/discovery"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
	"github.com/clusterluck/clusterluck/transport"
)

// Founded returns when the node's ring was founded, by its founder's clock, or the zero time on a
// standalone node. After a merge it returns the time of the oldest ring, on all members alike.
//
// Nodes that reach none of their cluster's members form a ring of their own, and merge later.
// Data that is tagged with the value of Founded at its creation shows which of two versions
// comes from the established ring: the one with the earlier time. Founded costs O(IDs).
func (c *Cluster) Founded() time.Time {
	return message.Founded(c.view.Load().entries.All())
}

// finder returns the resolver of the seeds in c.Join and c.Discover, or nil if there
// are none.
func (c Config) finder(addr string) (*discovery.Finder, error) {
	if len(c.Join) == 0 && c.Discover == nil {
		return nil, nil
	}
	config := discovery.Config{Seeds: c.Join, Discover: c.Discover, Own: []string{c.Addr, addr}, Verbatim: c.Network != nil}
	if host, _, _ := net.SplitHostPort(c.Advertise); host != "" && !net.ParseIP(host).IsUnspecified() {
		config.Own = []string{c.Addr} // another node may be at the address that this one claims
	}
	f, err := discovery.New(config)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return f, nil
}

// startSearch starts to dial the seeds, if there are any.
func (c *Cluster) startSearch(ctx context.Context) {
	if !c.seeds.HasSeeds() {
		return
	}
	c.running.Go(func() { c.seeds.Run(ctx, seekingNode{c}, c.logQueue.Logger()) })
	if !c.cfg.Client {
		c.running.Go(func() { c.shortenFirstSearch(ctx) })
	}
}

// shortenFirstSearch polls a newcomer's neighbors during its first search, which ends as soon as one of them is
// established. A seed that never answers would otherwise keep a member from routing.
func (c *Cluster) shortenFirstSearch(ctx context.Context) {
	period := c.cfg.Profile.period()
	for pause := period / 20; !c.seeds.Established(); {
		if v := c.view.Load(); v.alone {
			select {
			case <-v.replaced:
				continue
			case <-ctx.Done():
				return
			}
		}
		select {
		case <-time.After(pause):
			pause = min(2*pause, period/4)
		case <-ctx.Done():
			return
		}
		if !c.seeds.Searching() {
			return
		}
		c.holders.askNow(c)
	}
}

// isSeeking reports whether the seeds may yet lead a node in the given state to its cluster's ring.
func (c *Cluster) isSeeking(alone, staysOut bool) bool {
	return !c.cfg.Client && !staysOut && c.seeds.LacksRing(alone)
}

// refreshSeeking has a view published if the seed search has ended or resumed. That changes the results of
// [Cluster.Owner] without any input to the core.
func (c *Cluster) refreshSeeking() {
	if v := c.view.Load(); v.seeking != c.isSeeking(v.alone, v.staysOut) {
		c.do(func(*gossip, time.Time) {})
	}
}

// trackContact passes the core's connectivity on to the seed search and to readiness. It
// runs after every input, because a link can change without changing the view.
func (g *gossip) trackContact() {
	if !g.seeds.Reached() && !g.machine.Isolated() {
		g.seeds.NoteContact()
	}
	if g.seeds.HasSeeds() {
		g.seeds.Hurry(g.machine.Searching())
	}
}

// separate returns a member of a cluster that shares a seed with this one, but cannot merge with it, or "".
func (c *Cluster) separate(ctx context.Context, _ struct{}) (string, error) {
	ids := make(chan string, 1)
	c.do(func(g *gossip, now time.Time) { ids <- g.node.Separate(now) })
	select {
	case id := <-ids:
		return id, nil
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// A seekingNode is a Cluster as the seed search uses it. It implements seeds.Node.
type seekingNode struct{ *Cluster }

func (n seekingNode) Rejoin(ctx context.Context, addr string, recheck bool) (string, error) {
	id, err := n.trySeed(ctx, addr, recheck)
	if n.cfg.Client && errors.Is(err, transport.ErrRefused) {
		n.do(func(g *gossip, now time.Time) { g.tryNextCookie(now) })
	}
	return id, meetError(addr, err)
}

func (n seekingNode) Filter(ctx context.Context) (replica.SeedFilter, bool) {
	if n.view.Load().yielded { // the search is over for the life of the process
		<-ctx.Done()
		return replica.SeedFilter{}, false
	}
	filters := make(chan replica.SeedFilter, 1)
	n.do(func(g *gossip, _ time.Time) { filters <- g.machine.SeedFilter() })
	select {
	case f := <-filters:
		return f, true
	case <-ctx.Done():
		return replica.SeedFilter{}, false
	}
}

func (n seekingNode) Record(id string) (*liveness.Rec, bool) { return n.view.Load().recs.Get(id) }

func (n seekingNode) Refresh() { n.refreshSeeking() }
