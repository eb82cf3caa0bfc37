package entity

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/handoff"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/scheduler"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// nodes holds the node of each running cluster member that has used entities. It exists because
// [Method.Call] and [Start] receive only the cluster.
var nodes nodeMap

// A nodeMap is copied on write, because every call of a method reads it. The zero value is empty.
type nodeMap struct {
	mu      sync.Mutex // held while current is replaced
	current atomic.Pointer[map[*membership.Cluster]*node]
}

func (m *nodeMap) get(c *membership.Cluster) *node {
	if current := m.current.Load(); current != nil {
		return (*current)[c]
	}
	return nil
}

// change applies f to a copy of the map, which then replaces it.
func (m *nodeMap) change(f func(map[*membership.Cluster]*node)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := make(map[*membership.Cluster]*node)
	if current := m.current.Load(); current != nil {
		maps.Copy(next, *current)
	}
	f(next)
	m.current.Store(&next)
}

// A node is what the hosts and callers on one cluster member share. It lasts until that closes.
type node struct {
	cluster   *membership.Cluster
	routes    *route.Registry
	announcer *route.Announcer
	exchange  *handoff.Exchange
	gateway   *admin.Gateway
	pollers   queue.Pollers
	suspects  scheduler.Turnstile

	mu      sync.Mutex
	serving bool
}

func nodeOf(c *membership.Cluster) *node {
	if n := nodes.get(c); n != nil {
		return n
	}
	return addNode(c)
}

// addNode creates the node of c, unless another goroutine has just done so.
func addNode(c *membership.Cluster) *node {
	n := &node{
		cluster:   c,
		routes:    route.NewRegistry(c),
		announcer: route.NewAnnouncer(c),
		exchange:  handoff.NewExchange(c.Kernel()),
		gateway:   admin.NewGateway(c),
	}
	nodes.change(func(all map[*membership.Cluster]*node) {
		if other := all[c]; other != nil {
			n = other
			return
		}
		all[c] = n
		go func() {
			<-c.Kernel().Done()
			nodes.change(func(all map[*membership.Cluster]*node) { delete(all, c) })
		}()
	})
	return n
}

// serve starts the servers that the node's hosts share, unless they run.
func (n *node) serve() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.serving {
		return nil
	}
	kernel := n.cluster.Kernel()
	exchange, err := genserver.Start(kernel, protocol.NodeServer, n.exchange.Init)
	if err != nil {
		return err
	}
	gateway, err := genserver.Start(kernel, protocol.AdminServer, n.gateway.Init)
	if err != nil {
		exchange.Kill()
		return err
	}
	n.serving = true
	go func() {
		<-kernel.Done()
		exchange.Kill()
		gateway.Kill()
	}()
	return nil
}
