package transport

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/transport/wire"
)

// monitors are what this node watches over a link.
type monitors struct {
	mu   sync.Mutex
	last uint64
	open map[uint64]func(error)
	err  error
}

// add returns the number of a new monitor, or ErrOverload if the peer bears no more.
func (m *monitors) add(down func(error)) (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return 0, m.err
	}
	if len(m.open) >= watchersMax {
		return 0, fmt.Errorf("more than %d monitors: %w", watchersMax, ErrOverload)
	}
	if m.open == nil {
		m.open = make(map[uint64]func(error))
	}
	m.last++
	m.open[m.last] = down
	return m.last, nil
}

// take ends a monitor, nil if it ended before.
func (m *monitors) take(corr uint64) func(error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	down := m.open[corr]
	delete(m.open, corr)
	return down
}

// silence keeps a monitor from being told, but leaves it its place. It reports false if
// it ended before.
func (m *monitors) silence(corr uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.open[corr] == nil {
		return false
	}
	m.open[corr] = nil
	return true
}

// len returns how many there are.
func (m *monitors) len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.open)
}

func (m *monitors) fail(err error) {
	m.mu.Lock()
	open := m.open
	m.open, m.err = nil, err
	m.mu.Unlock()
	for _, down := range open {
		if down != nil {
			down(err)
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
// Calling stop cancels the monitor: down is not called afterward, although a call
// in progress may still be running. Monitor does not block, and down must not
// block for long.
func (k *Kernel) Monitor(node, name string, down func(error)) (stop func()) {
	ctx, cancel := context.WithTimeoutCause(context.Background(), k.config.CallTimeout, ErrTimeout)
	var over atomic.Bool // down was called, or must not be
	report := func(err error, sent bool) {
		if over.CompareAndSwap(false, true) {
			down(&RequestError{Node: node, Server: name, Err: err, Sent: sent})
		}
	}
	var mu sync.Mutex // held from asking whether it is over until demonitor is there
	var demonitor func()
	begin := func(l *link) error {
		mu.Lock()
		defer mu.Unlock()
		if over.Load() {
			return nil
		}
		corr, err := l.monitors.add(func(err error) { report(err, true) })
		if err != nil {
			return err
		}
		l.watch(corr, name)
		demonitor = func() {
			if l.monitors.silence(corr) {
				l.control(func(b []byte) []byte { return wire.AppendDemonitor(b, corr) })
				l.monitors.take(corr) // the next may have its place now: it comes behind
			}
		}
		return nil
	}
	started := k.spawn(func() {
		defer cancel()
		var l *link
		err := validName(name)
		if err == nil {
			l, err = k.linkTo(ctx, node, []string{name}, false)
		}
		if err == nil {
			err = begin(l)
		}
		if err != nil {
			report(err, false)
		}
	})
	if !started {
		cancel()
		report(ErrClosed, false)
	}
	return func() {
		over.Store(true)
		cancel()
		mu.Lock()
		defer mu.Unlock()
		if demonitor != nil {
			demonitor()
		}
	}
}

// watch asks the peer to tell when a server ends.
func (l *link) watch(corr uint64, name string) {
	l.use()
	if b := l.lockForControl(); b != nil {
		to := l.out.name(name)
		*b = wire.AppendMonitor(*b, corr, to)
		l.flushSoon()
	}
}
