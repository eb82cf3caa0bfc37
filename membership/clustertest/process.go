package clustertest

import (
	"net"
	"sync"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/transport"
)

// A process wraps the network for one run of a node. Cluster.kill kills the node's host before it aborts the node, so
// that the node can send nothing more. In between, the node would log its closed listener as an error.
type process struct {
	transport.Network
	killed atomic.Bool
}

// Listen implements [transport.Network].
func (p *process) Listen(addr string) (net.Listener, error) {
	inner, err := p.Network.Listen(addr)
	if err != nil {
		return nil, err
	}
	return &listener{Listener: inner, process: p, closed: make(chan struct{})}, nil
}

type listener struct {
	net.Listener
	process *process
	closing sync.Once
	closed  chan struct{}
}

// Accept waits for a connection. After a kill, it fails only once the node has closed the listener itself.
func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil && l.process.killed.Load() {
		<-l.closed
	}
	return conn, err
}

// Close closes the listener.
func (l *listener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return l.Listener.Close()
}
