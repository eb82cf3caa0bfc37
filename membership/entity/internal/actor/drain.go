package actor

import "github.com/clusterluck/clusterluck/membership/entity/internal/protocol"

// This file holds the pool's part in keeping entities available to the handlers that a drain waits for.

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
