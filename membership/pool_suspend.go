package membership

import (
	"context"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// cmdSuspendPools drains all pools of a node for the given time, or until it is out of the ring. It keeps
// the registrations, so that a node which is added again serves as before. A time of 0 ends the suspension.
const cmdSuspendPools = "suspend-pools"

func (c *Cluster) handleSuspendPools(ctx context.Context, d time.Duration) (struct{}, error) {
	c.pools.ledger.Suspend(time.Now().Add(d))
	if d == 0 {
		return struct{}{}, nil
	}
	return struct{}{}, c.finishPools(ctx)
}

// withPoolsDrained runs change, an operator's request that takes the members ids out of the ring, once their
// pools are drained. It gives that half of the time, because an unresponsive member must be removable too.
func (c *Cluster) withPoolsDrained(ctx context.Context, ids []string, change func() error) error {
	left := c.kernel.CallTimeout()
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	c.suspendPools(ctx, ids, left, left/2)

	// A change that ran out of time may still take effect, so its suspensions are left to expire.
	err := change()
	if err != nil && ctx.Err() == nil {
		c.suspendPools(ctx, ids, 0, left/4)
	}
	return err
}

// suspendPools sends cmdSuspendPools to those of the members that need it.
func (c *Cluster) suspendPools(ctx context.Context, ids []string, d, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var all sync.WaitGroup
	for _, id := range ids {
		all.Go(func() {
			if !c.hasPoolWork(ctx, id) {
				return
			}
			if _, err := genserver.Call[struct{}](ctx, c.kernel, EndpointName+"@"+id, cmdSuspendPools, d); err != nil && d > 0 {
				c.log.Warn("failed to drain the pools of a departing member", "member", id, "err", err)
			}
		})
	}
	all.Wait()
}

// hasPoolWork reports whether a member is in a pool, or is still finishing the work of an operator's drain.
func (c *Cluster) hasPoolWork(ctx context.Context, id string) bool {
	m, _ := c.Member(id)
	if len(m.Pools()) > 0 {
		return true
	}
	if m.Status != StatusAlive {
		return false
	}

	// A member without pools must not delay its own removal by being unresponsive.
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Profile.period()/2)
	defer cancel()
	s, _ := Operator{Kernel: c.kernel, Node: id}.State(ctx)
	return s.PoolHealth
}
