package service

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/prestart"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A pendingServer has a mailbox, but has not run its init function.
type pendingServer struct {
	proceed chan bool     // receives whether to run the init function
	done    chan struct{} // closed once server and err are set
	server  runningServer
	err     error
}

// A runningServer is one of Config.Servers.
type runningServer struct {
	*genserver.Server
	ended     <-chan struct{} // closed once it handles no more messages, before its OnStop functions run
	cleanedUp chan struct{}   // closed once those have returned
	hasStore  bool            // it runs a replicated store, or supervises one
}

// attachNode runs before the node takes traffic.
func (s *service) attachNode(k *transport.Kernel, steps prestart.Shutdown) {
	s.steps = steps
	s.registerServers(k)
}

// registerServers creates the mailboxes of Config.Servers. Other members have queued casts during a
// restart, and send them as soon as they are linked.
func (s *service) registerServers(k *transport.Kernel) {
	for _, name := range slices.Sorted(maps.Keys(s.Servers)) {
		p := &pendingServer{proceed: make(chan bool, 1), done: make(chan struct{})}
		s.pending = append(s.pending, p)
		registered := make(chan struct{})
		go func() {
			defer close(p.done)
			p.server.Server, p.err = genserver.Start(k, name, func(ctx context.Context, server *genserver.Server) error {
				close(registered)
				if !<-p.proceed {
					return transport.ErrStopped
				}
				p.server.ended, p.server.cleanedUp = ctx.Done(), make(chan struct{})
				server.OnStop(func(error) { close(p.server.cleanedUp) }) // the first to be registered runs last
				return s.Servers[name](ctx, server)
			})
		}()

		select {
		case <-registered:
		case <-p.done: // initServers reports the error
		}
	}
}

// initServers runs the init functions in order, until one fails.
func (s *service) initServers() error {
	defer s.abandonServers()
	for len(s.pending) > 0 {
		p := s.pending[0]
		s.pending = s.pending[1:]
		stores := len(s.node.Replicated())
		p.proceed <- true
		<-p.done
		if p.err != nil {
			return p.err
		}
		p.server.hasStore = len(s.node.Replicated()) > stores
		s.servers = append(s.servers, &p.server)
		go s.watchServer(&p.server)
	}
	return nil
}

// watchServer fails the service when a server ends. The node leaves its pools first, without waiting for the
// server's cleanup or for the load balancer, because its share of their requests fails until then.
func (s *service) watchServer(server *runningServer) {
	<-server.ended
	if !s.poolsDraining.Swap(true) {
		go s.steps.DrainPools(context.Background()) // it ends with the node; the shutdown repeats it, and reports its error
	}
	s.watch(server.Server, fmt.Sprintf("server %q", server.Name()))
}

// abandonServers ends the servers that have not run their init functions.
func (s *service) abandonServers() {
	for _, p := range s.pending {
		p.proceed <- false
		<-p.done
	}
	s.pending = nil
}
