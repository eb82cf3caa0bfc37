package membership

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// cmdSuspendPools drains all pools of a node for the given time, or until it is out of the ring. It keeps
// the registrations, so that a node which is added again serves as before. A time of 0 ends the suspension.
const cmdSuspendPools = "suspend-pools"

func (t *poolTable) handleSuspend(ctx context.Context, d time.Duration) (struct{}, error) {
	t.ledger.Suspend(time.Now().Add(d))
	t.announceSuspension()
	if d == 0 {
		return struct{}{}, nil
	}

	time.AfterFunc(d, t.announceSuspension)
	return struct{}{}, t.finish(ctx)
}

// announceSuspension announces that a suspension has begun or ended, so that [Pool.Ring] names the members that
// grant permits. The gossip server must not call it.
func (t *poolTable) announceSuspension() {
	if len(t.ledger.Registered()) == 0 {
		return
	}
	if err := t.announce(); err != nil && !t.c.isClosed() { // the program may have filled the metadata meanwhile
		t.c.log.Warn("failed to return to the pools after a departure", "err", err)
	}
}

// endSuspension returns a node that has entered a ring to its pools. The departure that suspended them is over.
func (g *gossip) endSuspension() {
	wasSuspended := g.pools.ledger.IsSuspended(time.Now())
	g.pools.ledger.Suspend(time.Time{})
	if wasSuspended {
		go g.pools.announceSuspension()
	}
}

// withMembersDrained runs change, an operator's request that takes the members ids out of the ring, once their
// pools are drained. It gives that half of the time, because an unresponsive member must be removable too.
func (t *poolTable) withMembersDrained(ctx context.Context, ids []string, change func() error) error {
	left := t.c.kernel.CallTimeout()
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	suspended := t.suspendMembers(ctx, ids, left, left/2, t.hasWork)

	// A change that ran out of time may still take effect, so its suspensions are left to expire.
	err := change()
	if err != nil && ctx.Err() == nil {
		t.suspendMembers(ctx, suspended, 0, left/4, func(context.Context, string) bool { return true })
	}
	return err
}

// suspendMembers sends cmdSuspendPools to those of the members for which needs reports true, and returns their IDs.
func (t *poolTable) suspendMembers(ctx context.Context, ids []string, d, timeout time.Duration, needs func(context.Context, string) bool) []string {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	sent := make([]string, len(ids))
	var all sync.WaitGroup
	for i, id := range ids {
		all.Go(func() {
			if !needs(ctx, id) {
				return
			}
			sent[i] = id
			if _, err := genserver.Call[struct{}](ctx, t.c.kernel, EndpointName+"@"+id, cmdSuspendPools, d); err != nil && d > 0 {
				t.c.log.Warn("failed to drain the pools of a departing member", "member", id, "err", err)
			}
		})
	}
	all.Wait()
	return slices.DeleteFunc(sent, func(id string) bool { return id == "" })
}

// hasWork reports whether a member is in a pool, is suspended, or is still finishing the work of an operator's drain.
func (t *poolTable) hasWork(ctx context.Context, id string) bool {
	m, _ := t.c.Member(id)
	if len(m.Pools()) > 0 {
		return true
	}
	if m.Status != StatusAlive {
		return false
	}

	// A member without pools must not delay its own removal by being unresponsive.
	ctx, cancel := context.WithTimeout(ctx, t.c.cfg.Profile.period()/2)
	defer cancel()
	s, _ := Operator{Kernel: t.c.kernel, Node: id}.State(ctx)
	return s.PoolHealth
}
