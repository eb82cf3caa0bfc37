package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/core"
	"github.com/clusterluck/clusterluck/membership/internal/discovery"
	"github.com/clusterluck/clusterluck/transport"
)

// finder returns what looks for the members of c.Join, nil if there is nothing to
// look for.
func (c Config) finder(addr string) (*discovery.Finder, error) {
	if len(c.Join) == 0 {
		return nil, nil
	}
	f, err := discovery.New(discovery.Config{Seeds: c.Join, Own: []string{c.Addr, addr}, Verbatim: c.Network != nil})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return f, nil
}

// seek looks for members to meet: quickly while the node is alone, and at times later,
// for clusters that began apart. Once somebody decided that the node is out, it meets
// nobody until it is in a ring again.
func (c *Cluster) seek(ctx context.Context) {
	were := make(map[string]tenant) // by address
	for found := range c.finder.Answers(ctx) {
		maps.DeleteFunc(were, func(addr string, t tenant) bool {
			return t.seed == found.Seed && !slices.Contains(found.Addrs, addr)
		})
		if found.Err != nil {
			c.log.Warn("seed lookup failed", "err", found.Err)
		}
		c.first.Store(found.Nobody)
		for _, addr := range found.Addrs {
			if c.view.Load().staysOut || c.knows(addr, were[addr]) {
				continue
			}
			id, err := c.meet(ctx, addr, (*core.Node).Rejoin)
			if err == nil {
				were[addr] = tenant{seed: found.Seed, id: id, epoch: c.epoch(id)}
			}
			c.finder.Itself(addr, errors.Is(err, transport.ErrSelf))
			switch {
			case errors.Is(err, ErrRemoved) && !c.Alone():
				c.log.Info("not joining seed: one of the two nodes was removed from the other's ring", "addr", addr)
			case errors.Is(err, ErrRemoved):
				c.log.Error("cannot rejoin the cluster; staying standalone", "err", err)
			case errors.Is(err, transport.ErrRefused), errors.As(err, new(*transport.StatusError)):
				c.log.Warn("seed rejected this node; check that the cookie matches and the node ID is unique", "err", err)
			case err != nil:
				c.log.Info("failed to join through seed", "err", err)
			case c.view.Load().alone:
			default:
				c.log.Info("joined through seed", "addr", addr)
			}
		}
	}
}

// A tenant is the member that was met at an address. It may say that it is elsewhere, by a
// host name.
type tenant struct {
	seed  string // that led there
	id    string
	epoch uint64 // of the life that was met: the next may be at another address, and say the same
}

// knows reports whether a member has an address, or is the one that was met there, and has
// been alive since.
func (c *Cluster) knows(addr string, was tenant) bool {
	return !c.Alone() && slices.ContainsFunc(c.Members(), func(m Member) bool {
		return m.Addr == addr || m.ID == was.id && m.Status == StatusAlive && c.epoch(m.ID) == was.epoch
	})
}

// epoch returns which life of a node this one knows of.
func (c *Cluster) epoch(id string) uint64 {
	if r, ok := c.view.Load().recs.Get(id); ok {
		return r.Epoch
	}
	return 0
}
