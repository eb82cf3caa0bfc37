package genserver

import (
	"sync/atomic"

	"github.com/clusterluck/clusterluck/transport"
)

// A Down reports that a monitored server has terminated or is unreachable.
type Down struct {
	// Ref is the reference that was passed to Monitor.
	Ref string

	// Err is the reason. [Monitor] lists the possible errors.
	Err error
}

// A monitor watches one endpoint of this node.
type monitor struct {
	down  func(error)
	fired atomic.Bool
}

// Monitor watches the server that ref identifies, and calls down once, in a new
// goroutine, when the server stops or crashes. It does so even if a supervisor restarts
// the server. Down.Err matches one of these errors with [errors.Is]:
//
//   - [transport.ErrStopped]: the server was stopped or killed.
//   - [transport.ErrCrashed]: the server crashed.
//   - [ErrGaveUp]: the server is a supervisor that exceeded its restart limit.
//   - [transport.ErrNoServer]: no server had that name when monitoring began.
//   - [transport.ErrNodeDown] or another connection error: the server's node is
//     unreachable.
//
// Calling stop cancels the monitor. It does not affect a call of down that has already
// started.
func Monitor(k Kernel, ref string, down func(Down)) (stop func()) {
	ep, name, node, err := find(k, ref)
	if err == nil && ep == nil {
		return k.Monitor(node, name, func(err error) { go down(Down{ref, err}) })
	}
	m := &monitor{down: func(err error) { down(Down{ref, err}) }}
	if err != nil {
		m.fire(err)
	} else {
		ep.watch(m)
	}
	return func() {
		m.fired.Store(true)
		if ep != nil {
			ep.mu.Lock()
			defer ep.mu.Unlock()
			delete(ep.monitors, m)
		}
	}
}

// Monitor is like the package-level [Monitor], but runs down in the goroutine of s,
// serialized with its handlers, so down can use the server's state. The monitor is
// canceled when s terminates.
func (s *Server) Monitor(ref string, down func(Down)) (stop func()) {
	w := &watch{}
	s.mu.Lock()
	if s.dead { // the incarnation has ended
		s.mu.Unlock()
		return func() {}
	}
	s.ownLocked(w) // the end of the incarnation calls w.stop
	s.mu.Unlock()

	// The notice arrives in another goroutine, and is queued for the server. The monitor may be canceled meanwhile.
	cancel := Monitor(s.ep.k, ref, func(d Down) {
		s.do(func() {
			if !w.stopped.Load() {
				s.disown(w) // a monitor fires once, so the incarnation need not keep it any longer
				down(d)
			}
		})
	})

	// The incarnation may have ended since ownLocked. w.stop has then found no function in w.cancel, so cancel the
	// monitor here.
	w.cancel.Store(&cancel)
	if w.stopped.Load() {
		cancel()
	}

	return func() {
		w.stop()
		s.disown(w)
	}
}

// A watch is a server's monitor of another.
type watch struct {
	cancel  atomic.Pointer[func()] // nil until the monitor has been created
	stopped atomic.Bool
}

func (w *watch) stop() {
	w.stopped.Store(true)
	if cancel := w.cancel.Load(); cancel != nil {
		(*cancel)()
	}
}

// watch adds a monitor.
func (ep *endpoint) watch(m *monitor) {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	if ep.over {
		m.fire(transport.ErrNoServer)
		return
	}
	if ep.monitors == nil {
		ep.monitors = make(map[*monitor]struct{})
	}
	ep.monitors[m] = struct{}{}
}

// fire calls down, unless it was called or the monitor stopped.
func (m *monitor) fire(err error) {
	if !m.fired.Swap(true) {
		go m.down(err)
	}
}

// notify reports to the monitors that the server has stopped or crashed. A server that will be
// restarted stays registered, so that messages are queued for it.
func (ep *endpoint) notify(reason error) {
	ep.mu.Lock()
	monitors, over := ep.monitors, ep.over
	ep.monitors = nil
	ep.mu.Unlock()
	for m := range monitors {
		m.fire(reason)
	}
	if !over { // otherwise Unregister has notified the remote monitors
		ep.k.Down(ep.name, ep, reason)
	}
}
