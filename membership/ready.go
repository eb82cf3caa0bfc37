package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/transport"
)

// ErrTooFewMembers reports that fewer than Config.MinMembers members are live, or that
// a client is in contact with none.
var ErrTooFewMembers = effect.ErrTooFewMembers

// CheckRouting reports whether this node's ring may be used to route keys. The error wraps
// [ErrOut] if the node has left the ring or was removed, [ErrDuplicateID] if another process
// has its ID, and [ErrTooFewMembers] if fewer than Config.MinMembers members are live. A
// client also fails with ErrTooFewMembers until its first ring has arrived, and once no
// member has answered it for about 11 probe intervals. Once the node has begun to close, the
// error wraps [transport.ErrClosed]. CheckRouting does not block.
//
// [CallKey] makes this check itself. [Cluster.Owner] and the other lookups always answer,
// and on a standalone node they name that node for every key, so call CheckRouting before
// acting on their results.
func (c *Cluster) CheckRouting() error {
	if err := c.checkRouting(); err != nil {
		return fmt.Errorf("membership: %w", err)
	}
	return nil
}

func (c *Cluster) checkRouting() error {
	err := c.checkRing()
	switch {
	case !c.isClosed():
		return err
	case err == nil || errors.Is(err, ErrTooFewMembers): // callers wait for that error to end
		return transport.ErrClosed
	}
	return fmt.Errorf("%w: %w", err, transport.ErrClosed)
}

// isClosed reports whether the node or its kernel has begun to close.
func (c *Cluster) isClosed() bool {
	select {
	case <-c.kernel.Done():
		return true
	default:
		return c.life.Err() != nil
	}
}

// checkRing is checkRouting for a node that is running.
func (c *Cluster) checkRing() error {
	v := c.view.Load()
	switch {
	case v.out:
		return ErrOut
	case v.yielded:
		return ErrIDGivenUp
	case v.lostID:
		return ErrDuplicateID
	case c.cfg.Client && v.loading:
		return errNoContact
	case c.cfg.MinMembers <= 1:
		return nil
	}
	live := 1
	if c.seeds.Reached() { // until then the records are only those restored from disk
		live = v.countLive()
	}
	if live < c.cfg.MinMembers {
		return fmt.Errorf("%w: got %d, want at least %d", ErrTooFewMembers, live, c.cfg.MinMembers)
	}
	return nil
}

// waitMinMembers blocks while too few members are live.
func (c *Cluster) waitMinMembers(ctx context.Context) error {
	for {
		err := c.checkRouting()
		if errors.Is(err, transport.ErrClosed) {
			return err
		}
		if !errors.Is(err, ErrTooFewMembers) {
			return nil
		}
		select {
		case <-time.After(c.cfg.Profile.period() / 20):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", err, context.Cause(ctx))
		case <-c.life.Done():
			return transport.ErrClosed
		}
	}
}

// countLive returns the number of members that are alive or suspect, including this node.
// The first call on a view costs O(members).
func (v *view) countLive() int {
	live := v.live.Load()
	if live == 0 {
		for e := range v.members {
			if _, heard := v.recs.Get(e.Key()); heard && !v.down(e.Key()) {
				live++
			}
		}
		live = max(live, 1)
		v.live.Store(live)
	}
	return int(live)
}

// has reports whether id is in the ring.
func (v *view) has(id string) bool {
	e, _ := v.entries.Get(id)
	return e.Member(v.settings.Policy)
}
