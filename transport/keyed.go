package transport

import (
	"fmt"
	"maps"
	"strings"
)

// A StartFunc starts the service of a keyed name on demand; see [Kernel.RegisterKeyed]. It runs on a
// goroutine of its own, and possibly several times at once for one name.
//
// It must call done once it has registered the name, or has decided not to. It may do so from any
// goroutine, and repeated calls do nothing. The waiting requests are delivered before done returns, and
// use up the connection's window until then, so a StartFunc should give up rather than wait for long.
type StartFunc func(name string, done func())

// RegisterKeyed makes start responsible for the names that consist of label, a slash and a key, such as
// "$cart/ada" for the label "$cart". It replaces an earlier registration of the label, and lasts until
// unregister is called. The error wraps [ErrName] if label is invalid or contains a slash.
// A nil start starts nothing.
//
// A call from a peer with [RoleNode] to such a name that is not registered waits for start, followed by
// that peer's later requests to the name. They are then delivered in order, or fail with [ErrNoServer].
// Callers must be prepared for that error in any case, because casts, streams, bodies longer than one
// frame and local calls start nothing, and neither does a peer that already has many requests waiting.
func (k *Kernel) RegisterKeyed(label string, start StartFunc) (unregister func(), err error) {
	if err := validName(label); err != nil {
		return nil, fmt.Errorf("transport: register: %w", err)
	}
	if strings.Contains(label, "/") {
		return nil, fmt.Errorf("transport: register: %w: label %q contains a slash", ErrName, label)
	}
	own := &start // identifies this registration
	k.registry.changeStarters(func(starters map[string]*StartFunc) { starters[label] = own })
	return func() {
		k.registry.changeStarters(func(starters map[string]*StartFunc) {
			if starters[label] == own {
				delete(starters, label)
			}
		})
	}, nil
}

// changeStarters applies change to a copy of r.starters, which readers use without a lock.
func (r *registry) changeStarters(change func(map[string]*StartFunc)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	starters := maps.Clone(*r.starters.Load())
	change(starters)
	r.starters.Store(&starters)
}

// starterOf returns the function that d may use to start the service of a name, or nil.
func (r *registry) starterOf(name string, d *Delivery) StartFunc {
	label, _, keyed := strings.Cut(name, "/")
	if !keyed || d.Role != RoleNode || d.Call.IsZero() || d.Stream != nil {
		return nil
	}
	if start := (*r.starters.Load())[label]; start != nil {
		return *start
	}
	return nil
}
