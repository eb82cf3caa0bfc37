package entity

import (
	"sync"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/handoff"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// nodes maps each running *membership.Cluster that has used entities to its *node. It exists because
// [Method.Call] and [Start] receive only the cluster.
var nodes sync.Map

// A node is what the hosts and callers on one cluster member share. It lasts until that closes.
type node struct {
	cluster   *membership.Cluster
	routes    *route.Registry
	announcer *route.Announcer
	exchange  *handoff.Exchange
	gateway   *admin.Gateway
	pollers   outbox.Pollers

	mu      sync.Mutex
	serving bool
}

func nodeOf(c *membership.Cluster) *node {
	if n, ok := nodes.Load(c); ok {
		return n.(*node)
	}
	n, loaded := nodes.LoadOrStore(c, &node{
		cluster:   c,
		routes:    route.NewRegistry(c),
		announcer: route.NewAnnouncer(c),
		exchange:  handoff.NewExchange(c.Kernel()),
		gateway:   admin.NewGateway(c),
	})
	if !loaded {
		go func() {
			<-c.Kernel().Done()
			nodes.Delete(c)
		}()
	}
	return n.(*node)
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
