package clusterhttp

import (
	"context"
	"net/http"
	"sync"
)

// shutdowns tracks the servers that have served an event stream. [http.Server.Shutdown]
// waits for handlers without canceling their contexts, so streams must end themselves.
type shutdowns struct {
	mu      sync.Mutex
	servers map[*http.Server]context.Context
}

// of returns a channel that is closed when the request's server begins to shut down.
func (s *shutdowns) of(r *http.Request) <-chan struct{} {
	server, ok := r.Context().Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, ok := s.servers[server]
	if !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(context.Background())
		server.RegisterOnShutdown(cancel)
		if s.servers == nil {
			s.servers = make(map[*http.Server]context.Context)
		}
		s.servers[server] = ctx
	}
	return ctx.Done()
}
