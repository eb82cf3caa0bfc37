package entity

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// linger is how long a request to a station waits for those of other kinds, which change together.
const linger = 5 * time.Millisecond

var errNoHostThere = errors.New("the node does not host the kind")

// A kindRequest is one element of a call to a station. The reply has an element for each, which is
// null if the node does not host the kind.
type kindRequest[Req any] struct {
	Kind    string `cbor:"1,keyasint"`
	Request Req    `cbor:"2,keyasint"`
}

// A batcher combines the requests of several kinds to one node into a call of its station. Each
// request is still handled between its call and its return. It is safe for concurrent use.
type batcher[Req, Rep any] struct {
	kernel *transport.Kernel
	event  string

	mu      sync.Mutex
	pending map[string]*batchCall[Req, Rep] // by node; not sent yet
}

type batchCall[Req, Rep any] struct {
	requests []kindRequest[Req]
	done     chan struct{}
	replies  []*Rep
	err      error
}

// call returns the reply of a kind's host, or errNoHostThere.
func (b *batcher[Req, Rep]) call(ctx context.Context, node, kind string, req Req) (rep Rep, err error) {
	if ctx.Err() != nil {
		return rep, contextError(ctx)
	}
	b.mu.Lock()
	c := b.pending[node]
	if c == nil {
		if c = (&batchCall[Req, Rep]{done: make(chan struct{})}); b.pending == nil {
			b.pending = make(map[string]*batchCall[Req, Rep])
		}
		b.pending[node] = c
		time.AfterFunc(linger, func() { b.send(node, c) })
	}
	i := len(c.requests)
	c.requests = append(c.requests, kindRequest[Req]{kind, req})
	b.mu.Unlock()
	select {
	case <-c.done:
	case <-ctx.Done():
		return rep, contextError(ctx)
	}
	switch {
	case c.err != nil:
		return rep, c.err
	case c.replies[i] == nil:
		return rep, errNoHostThere
	}
	return *c.replies[i], nil
}

func (b *batcher[Req, Rep]) send(node string, c *batchCall[Req, Rep]) {
	defer close(c.done)
	b.mu.Lock()
	delete(b.pending, node)
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), max(b.kernel.CallTimeout(), 4*surveyTime))
	defer cancel()
	c.replies, c.err = genserver.Call[[]*Rep](ctx, b.kernel, stationName+"@"+node, b.event, c.requests)
	if c.err == nil && len(c.replies) != len(c.requests) {
		c.err = fmt.Errorf("got %d replies from node %s, want %d", len(c.replies), node, len(c.requests))
	}
}

// handleBatch registers the handler of a batcher's event. It runs fn for all kinds concurrently.
func handleBatch[Req, Rep any](server *genserver.Server, event string, s *station, fn func(ctx context.Context, h *Host, from string, req Req) Rep) {
	genserver.Handle(server, event, func(ctx context.Context, from genserver.From, requests []kindRequest[Req]) ([]*Rep, error) {
		if from.Role() != transport.RoleNode {
			return nil, transport.ErrDenied
		}
		return genserver.Async(ctx, from, func(ctx context.Context) ([]*Rep, error) {
			var wg sync.WaitGroup
			replies := make([]*Rep, len(requests))
			for i, r := range requests {
				if h, _ := s.host(r.Kind); h != nil {
					wg.Go(func() { replies[i] = new(fn(ctx, h, from.Node(), r.Request)) })
				}
			}
			wg.Wait()
			return replies, nil
		})
	})
}
