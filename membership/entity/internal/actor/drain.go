package actor

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// This file holds the pool's part in keeping entities available to the handlers that a drain waits for, and
// in ending those handlers if that is impossible.

// hostPatience is how long a draining host lets a handler wait for a kind that has no host. The last one may
// have stopped just before the drain, and so not have stood in. The time lets a replacement start, and keeps
// a stop of all processes within the usual grace period of 30 seconds.
const hostPatience = 10 * time.Second

// Need returns the calls that the running handlers may make to other entities. It takes time proportional
// to the number of activations.
//
// It ignores the handlers that began while the host stood in. Otherwise a steady load would keep the
// drain from ending.
func (p *Pool) Need() protocol.Need {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range p.activations {
		if w := a.currentWork(); !w.running || w.late {
			continue
		}
		if p.config.HasInit {
			return protocol.NeedCalls
		}
		return protocol.NeedReads // a transaction can call only views
	}
	return protocol.NeedNothing
}

// standsIn reports whether the host has drained, and owns keys only for the sake of running handlers.
func (p *Pool) standsIn() bool { return p.config.StandIn() != protocol.NeedNothing }

// mustWaitForHost reports whether the host only stands in, and no running handler can be waiting for a.run.
func (a *Activation) mustWaitForHost(h *Handler) bool {
	switch a.pool.config.StandIn() {
	case protocol.NeedReads:
		return !h.readOnly
	case protocol.NeedCalls:
		return a.run.Delivery || h.background
	}
	return false
}

// activatePinned is like activate for a pinned key without a caller, which a host that stands in leaves dormant.
func (p *Pool) activatePinned(key string) (*Activation, error) {
	if p.standsIn() {
		return nil, protocol.ErrRetry
	}
	return p.activate(p.life, key, nil)
}

// executeStandIn is like executeCall for a view that the host serves while it stands in. If that waits for
// a host in turn, it is turned back. Its caller then repeats it, and counts the wait as its own.
func (a *Activation) executeStandIn(ctx context.Context, h *Handler, view Func) error {
	const patience = time.Second // another draining host needs a moment to stand in

	return a.executeCall(ctx, h, func(ctx context.Context, effects *Effects) error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		wait := &flow.HostWait{OnMiss: func(miss flow.Miss) {
			if miss.Lasted >= patience {
				cancel(protocol.ErrStranded)
			}
		}}

		err := view(flow.WithHostWait(ctx, wait), effects)
		gaveUp := err != nil && wait.Current(time.Now()).Failed
		if gaveUp || context.Cause(ctx) == protocol.ErrStranded {
			return BadRequest{Err: protocol.ErrStranded}
		}
		return err
	})
}

// excuse returns the error that replaces the failure of a message or an alarm during a drain, if one of its
// calls has just failed for lack of a host. That attempt must not count. Otherwise it returns nil.
func (a *Activation) excuse(failure error, wait *flow.HostWait) error {
	miss := wait.Current(time.Now())
	if !miss.Failed || !a.run.Delivery || !a.pool.config.Draining() {
		return nil
	}
	// The methods of a handler's error are user code.
	return a.pool.config.Guard.Do(a.key, func() error {
		if _, postponed := protocol.RetryDelay(failure); postponed {
			return nil
		}
		return interruptedBy(miss)
	})
}

func interruptedBy(miss flow.Miss) error {
	return interrupted(fmt.Sprintf("its host is draining, and no host can serve its call to the kind %q", miss.Kind))
}
