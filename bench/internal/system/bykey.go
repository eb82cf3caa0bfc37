package system

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// The names of the systems of [Routed].
const (
	ByServerName = "by name"
	ByKey        = "by key"
	ByPool       = "by pool"
)

// Routed returns this project's three ways to address a server of a cluster. Each has one member, and
// a client. [All] omits them.
func Routed() (all []System) {
	for _, way := range []string{ByServerName, ByKey, ByPool} {
		all = append(all, System{
			Name: way, Kind: Variant, Serve: serveMember,
			Dial:  func(addr string) (Client, error) { return dialMember(addr, way) },
			Local: func() (Local, error) { return localMember(way) },
		})
	}
	return all
}

// startMember starts a cluster of one node, with a server and a pool of the same name.
func startMember(cookie string, handle func(*genserver.Server)) (*membership.Cluster, error) {
	node, err := membership.Start(context.Background(), membership.Config{ID: oursNode, Addr: loopback + ":0", Cookie: cookie})
	if err != nil {
		return nil, err
	}
	_, err = genserver.Start(node.Kernel(), oursEcho, func(ctx context.Context, s *genserver.Server) error {
		handle(s)
		return node.Pool(oursEcho).Register(ctx)
	})
	if err != nil {
		return nil, errors.Join(err, node.Close())
	}
	return node, nil
}

func serveMember(sink *Sink) (*Server, error) {
	cookie := transport.NewCookie()
	node, err := startMember(cookie, func(s *genserver.Server) {
		genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, req []byte) ([]byte, error) { return req, nil })
		genserver.Handle(s, "take", func(_ context.Context, _ genserver.From, body []byte) (struct{}, error) {
			sink.Take(body)
			return struct{}{}, nil
		})
	})
	if err != nil {
		return nil, err
	}
	return &Server{Addr: node.Addr() + "/" + cookie, Close: func() { node.Close() }}, nil
}

// A router sends requests in one of the three ways, with varying keys.
type router struct {
	node     *membership.Cluster
	pool     *membership.Pool
	way, ref string
	keys     [4096]string
	turn     atomic.Uint32
}

func newRouter(node *membership.Cluster, way, ref string) *router {
	r := &router{node: node, pool: node.Pool(oursEcho), way: way, ref: ref}
	for i := range r.keys {
		r.keys[i] = "user:" + strconv.Itoa(i)
	}
	return r
}

func (r *router) key() string { return r.keys[r.turn.Add(1)%uint32(len(r.keys))] }

func routeCall[T any](r *router, req T) (T, error) {
	k := membership.KeyCall{Key: r.key(), Server: oursEcho, Event: "echo", Value: req}
	switch r.way {
	case ByKey:
		return membership.CallKey[T](context.Background(), r.node, k)
	case ByPool:
		return membership.CallPool[T](context.Background(), r.pool, k)
	}
	return genserver.Call[T](context.Background(), r.node.Kernel(), r.ref, k.Event, k.Value)
}

func (r *router) cast(value any) error {
	key, ref := r.key(), r.ref
	switch r.way {
	case ByKey:
		ref = oursEcho + "@" + r.node.Owner(key)
	case ByPool:
		return r.pool.Cast(context.Background(), membership.KeyCall{Key: key, Server: oursEcho, Event: "take", Value: value})
	}
	return genserver.Cast(context.Background(), r.node.Kernel(), ref, "take", value)
}

// routedClient is a client of the cluster.
type routedClient struct{ *router }

func dialMember(addr, way string) (Client, error) {
	addr, cookie, _ := strings.Cut(addr, "/")
	node, err := startClient(membership.Config{Join: []string{addr}, Cookie: cookie})
	if err != nil {
		return nil, err
	}
	return routedClient{newRouter(node, way, oursEcho+"@"+oursNode)}, nil
}

// startClient starts a client, and waits until it knows its cluster.
func startClient(config membership.Config) (*membership.Cluster, error) {
	config.Client = true
	node, err := membership.Start(context.Background(), config)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), replyMax)
	defer cancel()
	if err := node.WaitConverged(ctx); err != nil {
		return nil, errors.Join(err, node.Close())
	}
	return node, nil
}

func (c routedClient) Call(_, req []byte) ([]byte, error) { return routeCall(c.router, req) }
func (c routedClient) Cast(body []byte) error             { return c.cast(body) }
func (c routedClient) Flush() error                       { return nil }
func (c routedClient) Close() error                       { return c.node.Close() }

// localValue is the request of a routedLocal. A value with references would be copied, unlike in a call by name.
const localValue = 7

// routedLocal is a member that owns every key.
type routedLocal struct {
	*router
	tally *tally
}

func localMember(way string) (Local, error) {
	tally := newTally()
	node, err := startMember(transport.NewCookie(), func(s *genserver.Server) {
		genserver.Handle(s, "echo", func(_ context.Context, _ genserver.From, req int) (int, error) { return req, nil })
		genserver.Handle(s, "take", func(context.Context, genserver.From, int) (struct{}, error) {
			tally.take()
			return struct{}{}, nil
		})
	})
	if err != nil {
		return nil, err
	}
	return routedLocal{newRouter(node, way, oursEcho), tally}, nil
}

func (l routedLocal) Calls(n int) error {
	for range n {
		rep, err := routeCall(l.router, localValue)
		if err != nil {
			return err
		}
		if rep != localValue {
			return fmt.Errorf("got the reply %d, want %d", rep, localValue)
		}
	}
	return nil
}

func (l routedLocal) Casts(n int) error {
	l.tally.expect(n)
	for range n {
		if err := l.cast(localValue); err != nil {
			return err
		}
	}
	return l.tally.wait()
}

func (l routedLocal) Close() { l.node.Close() }
