package actor

import (
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// wakeWait is how long [Pool.Wake] waits for another activation to start or stop. That normally takes
// microseconds, and the waiting call holds a part of its connection's window.
const wakeWait = 20 * time.Millisecond

// Wake starts the entity whose server another node has called, which saves that node two round trips. It calls done
// once the server accepts calls, or Wake has given up.
//
// Wake is a transport.StartFunc, and serves only kinds without Kind.Init. An Init has to run on behalf of its caller,
// inside the host's interceptors, and must report its error.
//
// Wake is only a shortcut. It leaves every refusal, and every wait for user code or for another host,
// to [Pool.HandleActivate], which the caller asks next if there is still no server.
func (p *Pool) Wake(name string, done func()) {
	key, ok := protocol.KeyOfServer(p.config.Kind, name)
	if !ok || p.config.Pinned[key] { // KeepActive starts a pinned key, which may need the store
		done()
		return
	}

	// All waits together take at most wakeWait.
	var timeout <-chan time.Time
	for {
		a, wait := p.tryWake(key)
		if a != nil {
			a.start(done, nil) // without a Kind.Init, no caller's context is needed
			return
		}
		if wait == nil { // the entity runs already, or cannot start soon
			done()
			return
		}
		if timeout == nil {
			timeout = time.After(wakeWait)
		}
		select {
		case <-wait:
		case <-timeout:
			done()
			return
		}
	}
}

// StartLocal is the shortcut of [Pool.Wake] for a caller on this node. It is a route.Starter.
func (p *Pool) StartLocal(key string) bool {
	// Any of these makes the start run user code, which could delay the caller past its deadline.
	if p.config.HasInit || !p.durable || p.config.Pinned[key] {
		return false
	}
	var a *Activation
	p.mu.Lock()
	if p.activations[key] == nil && !p.atLimitLocked(key) {
		a, _, _ = p.acquireLocked(key, nil)
	}
	p.mu.Unlock()
	if a == nil {
		return false
	}
	a.start(func() {}, nil)
	return a.startErr == nil
}

// tryWake returns a new activation of key, which the caller must start. Otherwise it returns a channel
// that is closed when another attempt is worthwhile, or nil if none is needed or could succeed soon.
func (p *Pool) tryWake(key string) (_ *Activation, wait <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch a := p.activations[key]; {
	case a == nil: // the entity is dormant
	case a.stopping.Load(): // a new activation can start once this one has ended
		return nil, a.done
	case a.started: // its server accepts the call
		return nil, nil
	default: // another call is starting the entity
		return nil, a.ready
	}

	// At MaxActive, another entity, the victim, must stop first. Wake does not wait for a victim that is running user
	// code.
	if p.atLimitLocked(key) {
		if ready, _, _ := p.config.Table.Check(key); !ready { // evict no entity for a key that could not start now
			return nil, nil
		}
		victim := p.victimLocked()
		if victim == nil || victim.currentWork().running {
			return nil, nil
		}
		return nil, p.evictLocked(victim)
	}

	// acquireLocked returns nil if the host may not serve the key now. HandleActivate then waits, or reports the error.
	a, _, _ := p.acquireLocked(key, nil)
	return a, nil
}
