package transport

import (
	"context"
	"fmt"
	"sync"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// monitors holds this node's monitors on a link.
type monitors struct {
	mu   sync.Mutex
	last uint64
	open map[uint64]*monitor
	err  error
}

// add returns the ID of a new monitor. It fails with ErrOverload at the peer's limit.
func (m *monitors) add(mon *monitor) (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return 0, m.err
	}
	if len(m.open) >= watchersMax {
		return 0, fmt.Errorf("more than %d monitors: %w", watchersMax, ErrOverload)
	}
	if m.open == nil {
		m.open = make(map[uint64]*monitor)
	}
	m.last++
	m.open[m.last] = mon
	return m.last, nil
}

// take removes and returns a monitor, or nil if it has ended.
func (m *monitors) take(corr uint64) *monitor {
	m.mu.Lock()
	defer m.mu.Unlock()
	mon := m.open[corr]
	delete(m.open, corr)
	return mon
}

// silence disables the callback of a monitor, which still counts toward the limit. It
// reports false if the monitor has ended.
func (m *monitors) silence(corr uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.open[corr] == nil {
		return false
	}
	m.open[corr] = nil
	return true
}

// len returns the number of monitors.
func (m *monitors) len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.open)
}

// list returns the monitors that have not ended.
func (m *monitors) list() (open []*monitor) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, mon := range m.open {
		if mon != nil {
			open = append(open, mon)
		}
	}
	return open
}

// fail ends the monitors of l, and refuses new ones.
func (m *monitors) fail(l *link, err error) {
	m.mu.Lock()
	open := m.open
	m.open, m.err = nil, err
	m.mu.Unlock()
	for corr, mon := range open {
		if mon != nil {
			mon.handleDown(registration{l, corr}, err)
		}
	}
}

// Monitor watches the server registered as name on another node, dialing the node
// if necessary. When the server terminates or cannot be watched, down is called
// once with a [*RequestError] that matches one of:
//
//   - [ErrStopped], or the server's own exit reason, if the server terminated.
//   - [ErrNoServer] if no such server is registered.
//   - [ErrNodeDown], [ErrNotConnected] or [ErrUnknownNode] if the node is
//     unreachable.
//   - [ErrOverload] if this node already has 65,536 monitors on that node.
//   - [ErrDenied] if this node is connected as [RoleObserver].
//   - [ErrName] if name is invalid.
//   - [ErrClosed] if this kernel is closed.
//
// When a connection is replaced without breaking, as after [Kernel.Release] or on the way
// back from a relay, the monitor moves to the new one, and misses no termination.
//
// Calling stop cancels the monitor: down is not called afterward, although a call
// in progress may still be running. Monitor does not block, and down must not
// block for long.
func (k *Kernel) Monitor(node, name string, down func(error)) (stop func()) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), k.config.CallTimeout, ErrTimeout)
	m := &monitor{node: node, name: name, down: down}
	started := k.spawn(func() {
		defer cancel()
		if err := k.beginMonitor(ctx, node, name, m.begin); err != nil {
			m.report(err, false)
		}
	})
	if !started {
		cancel()
		m.report(ErrClosed, false)
	}
	return func() {
		m.end()
		cancel()
	}
}

// A monitor is the state of one call of [Kernel.Monitor].
type monitor struct {
	node, name string
	down       func(error)

	mu      sync.Mutex
	over    bool         // down was called, or must not be
	current registration // the one whose end is reported
	next    registration // its successor during a move; see monitor_move.go
}

// A registration is a monitor's entry on one link. The zero value is none.
type registration struct {
	link *link
	corr uint64
}

// begin makes the first registration.
func (m *monitor) begin(l *link) (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.over {
		m.current, err = m.registerLocked(l)
	}
	return err
}

func (m *monitor) registerLocked(l *link) (registration, error) {
	corr, err := l.monitors.add(m)
	if err != nil {
		return registration{}, err
	}
	l.use()
	if !l.out.sendMonitor(m.name, corr) {
		l.monitors.take(corr)
		return registration{}, errClosing
	}
	return registration{l, corr}, nil
}

// handleDown handles the end of a registration, by a DOWN or with its link.
func (m *monitor) handleDown(r registration, err error) {
	m.mu.Lock()
	current := r == m.current
	if r == m.next {
		// The move is off. If the server has terminated, the current link has the exact reason.
		m.next = registration{}
	}
	m.mu.Unlock()
	if current {
		m.report(err, true)
	}
}

func (m *monitor) report(err error, sent bool) {
	if m.end() {
		m.down(&RequestError{Node: m.node, Server: m.name, Err: err, Sent: sent})
	}
}

// end cancels the registrations. It reports false if the monitor had ended.
func (m *monitor) end() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.over {
		return false
	}
	m.over = true
	m.current.cancel()
	m.next.cancel()
	m.current, m.next = registration{}, registration{}
	return true
}

// cancel sends a DEMONITOR. It reports false if the registration had ended.
func (r registration) cancel() bool {
	if r.link == nil || !r.link.monitors.silence(r.corr) {
		return false
	}
	r.link.out.control(func(b []byte) []byte { return wire.AppendDemonitor(b, r.corr) })
	r.link.monitors.take(r.corr) // a new MONITOR now follows the DEMONITOR, within the limit
	return true
}

// beginMonitor calls begin with a link to node, and again with the next one if that is closing.
func (k *Kernel) beginMonitor(ctx context.Context, node, name string, begin func(*link) error) error {
	if err := validName(name); err != nil {
		return err
	}
	for {
		l, err := k.linkTo(ctx, node, []string{name}, false)
		if err != nil {
			return err
		}
		if err := begin(l); err != errClosing {
			return err
		}
		l.peer.detach(l)
	}
}

// watchersMax limits the monitors on a link, in each direction.
const watchersMax = 1 << 16

// watched maps the IDs of the peer's monitors to server names. The registry's lock
// guards it.
type watched struct {
	names map[uint64]string
	over  bool // the link has ended
}

// watch adds a peer's monitor of the local service name. w holds the peer's link and the ID of the monitor. watch
// reports false if no such service is registered. An error is a protocol violation.
func (r *registry) watch(name string, w CallRef) (bool, error) {
	// Wait until the DOWN frames of terminated services are queued. Otherwise a monitor that is moving to a new link
	// could be answered there before its DOWN on the old link; see registry.telling.
	r.telling.Lock()
	defer r.telling.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()

	of := &w.link.watched
	_, twice := of.names[w.corr]
	switch {
	case of.over:
		return true, nil // the link has ended, so there is no peer to notify
	case twice:
		return false, protocolError("monitor %d already exists", w.corr)
	case len(of.names) >= watchersMax:
		return false, protocolError("more than %d monitors", watchersMax)
	case r.services.get(name) == nil:
		return false, nil
	}

	// The monitor is indexed both ways, because either its link or its service may end first.
	if of.names == nil {
		of.names = make(map[uint64]string)
	}
	of.names[w.corr] = name
	if r.watchers[name] == nil {
		r.watchers[name] = make(map[CallRef]struct{})
	}
	r.watchers[name][w] = struct{}{}
	return true, nil
}

// unwatch ends a monitor, if it has not ended.
func (r *registry) unwatch(w CallRef) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if name, ok := w.link.watched.names[w.corr]; ok {
		delete(w.link.watched.names, w.corr)
		r.forget(name, w)
	}
}

// watchedBy returns how many monitors the peer of a link has.
func (r *registry) watchedBy(l *link) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(l.watched.names)
}

// unwatchLink removes the monitors of a link that has ended, and ignores new ones.
func (r *registry) unwatchLink(l *link) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for corr, name := range l.watched.names {
		r.forget(name, CallRef{l, corr})
	}
	l.watched = watched{over: true}
}

// forget removes w from the monitors of name. r is locked.
func (r *registry) forget(name string, w CallRef) {
	delete(r.watchers[name], w)
	if len(r.watchers[name]) == 0 {
		delete(r.watchers, name)
	}
}

// takeWatchers removes and returns the monitors of name. r is locked.
func (r *registry) takeWatchers(name string) map[CallRef]struct{} {
	watchers := r.watchers[name]
	delete(r.watchers, name)
	for w := range watchers {
		delete(w.link.watched.names, w.corr)
	}
	return watchers
}

// tellDown sends the exit reason of a server to its monitors.
func tellDown(watchers map[CallRef]struct{}, reason error) {
	code, text := codeOf(reason)
	for w := range watchers {
		w.link.down(w.corr, code, text)
	}
}
