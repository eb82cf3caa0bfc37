package entity

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A Client calls the entities of one kind. It is safe for concurrent use, and runs no
// goroutine between calls.
type Client struct {
	life    context.Context
	cluster *membership.Cluster
	kind    string
	invalid error // the fault in kind, if any

	intercepts bool // the node has outgoing interceptors

	routes atomic.Pointer[routes]
	mu     sync.Mutex // held while routes is recomputed
	open   *openCalls // of methods
}

// routes is a view with the route to each host.
type routes struct {
	*view
	hosts map[string]route
}

// A route leads to a host.
type route struct {
	id     string
	suffix string // of a server reference: "@id", or "" for the local node
	stored bool   // the host is known to be in store mode
}

// route returns the route to the owner of key, if there are hosts.
func (r *routes) route(key string) (to route, ok bool) {
	to, ok = r.hosts[r.owner(key)]
	return to, ok
}

// NewClient returns a client for the entities of a kind. The node need not host any.
//
// The context governs the client's whole lifetime: once it is done, new calls fail with
// [transport.ErrClosed]. If kind is not a valid name, calls fail with [ErrConfig].
func NewClient(ctx context.Context, c *membership.Cluster, kind string) *Client {
	return &Client{life: ctx, cluster: c, kind: kind, invalid: checkName("kind", kind), intercepts: genserver.Intercepts(c.Kernel()), open: new(openCalls)}
}

// Call sends a request to the entity of key and waits for the reply. It starts the entity
// at its owner if necessary. A call to an active entity is one [genserver.Call], and has
// the same rules for errors and for encoding values, but shares no memory with the entity.
// The handler runs at most once.
//
// While the entity moves, its owner is unreachable or no host is ready, Call waits until
// ctx is done, or for the node's CallTimeout if ctx has no deadline. It fails at once if
// [membership.Cluster.CheckRouting] does. Use [SafeToRetry] to decide whether to repeat a
// call that failed.
func Call[Rep any](ctx context.Context, c *Client, key, event string, req any) (rep Rep, err error) {
	if err := c.check(key); err != nil {
		return rep, c.undelivered(key, event, err)
	} else if ctx.Value(txKey{}) != nil {
		return rep, c.undelivered(key, event, ErrInTransaction)
	}
	if c.intercepts {
		return intercept(ctx, c, key, event, func(ctx context.Context) (Rep, error) { return call[Rep](ctx, c, key, event, req) })
	}
	return call[Rep](ctx, c, key, event, req)
}

// intercept runs all attempts of a call inside the node's outgoing interceptors, once.
func intercept[Rep any](ctx context.Context, c *Client, key, event string, call func(context.Context) (Rep, error)) (rep Rep, err error) {
	to, _ := c.current().route(key)
	err = genserver.Intercept(ctx, c.cluster.Kernel(), serverName(c.kind, key, to.suffix), event, func(ctx context.Context) (err error) {
		rep, err = call(ctx)
		return err
	})
	return rep, err
}

func call[Rep any](ctx context.Context, c *Client, key, event string, req any) (rep Rep, err error) {
	if to, ok := c.current().route(key); ok {
		if rep, err = attempt[Rep](ctx, c, key, to.suffix, event, req); err == nil || !retryable(err) {
			return rep, err
		}
	}
	return activateAndCall[Rep](ctx, c, key, event, req)
}

func activateAndCall[Rep any](ctx context.Context, c *Client, key, event string, req any) (rep Rep, err error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.cluster.Kernel().CallTimeout())
		defer cancel()
	}
	for {
		to, err := c.activate(ctx, key)
		if err != nil {
			return rep, c.undelivered(key, event, err)
		}
		if rep, err = attempt[Rep](ctx, c, key, to.suffix, event, req); err == nil || !retryable(err) {
			return rep, err
		}
	}
}

// attempt calls the server of key on the host with the given suffix.
func attempt[Rep any](ctx context.Context, c *Client, key, suffix, event string, req any) (rep Rep, err error) {
	ref := serverName(c.kind, key, suffix)
	if c.intercepts {
		rep, err = genserver.Do[Rep](ctx, c.cluster.Kernel(), genserver.Message{Ref: ref, Event: event, Value: req, Intercepted: true})
	} else {
		rep, err = genserver.Call[Rep](ctx, c.cluster.Kernel(), ref, event, req)
	}
	if err == nil {
		return rep, nil
	}
	for _, refusal := range []error{errShed, errFull} {
		if errors.Is(err, refusal) && handlerError(err) == nil {
			return rep, c.undelivered(key, event, fmt.Errorf("%w: %w", transport.ErrOverload, refusal))
		}
	}
	return rep, err
}

// retryable reports whether a call to an entity ran no handler, and may succeed after an
// activation.
func retryable(err error) bool {
	if !transport.NotDelivered(err) {
		return errors.Is(err, errRetry)
	}
	return errors.Is(err, transport.ErrNoServer) || unreachable(err)
}

func unreachable(err error) bool {
	return errors.Is(err, transport.ErrNotConnected) || errors.Is(err, transport.ErrUnknownNode) || errors.Is(err, transport.ErrNodeDown)
}

func (c *Client) check(key string) error {
	switch {
	case c.invalid != nil:
		return c.invalid
	case c.life.Err() != nil:
		return fmt.Errorf("context of the client ended: %w", transport.ErrClosed)
	}
	if err := CheckKey(key); err != nil {
		return err
	}
	return c.cluster.CheckRouting()
}

// undelivered returns the error of a call that failed before it was sent to its entity.
func (c *Client) undelivered(key, event string, cause error) error {
	name := serverName(c.kind, key, "")
	return &genserver.RequestError{Ref: name, Event: event, Err: &transport.RequestError{Server: name, Err: cause}}
}

// current returns the routes for the node's present membership.
func (c *Client) current() *routes {
	if r := c.routes.Load(); r != nil && r.outdated == c.cluster.Updated() {
		return r
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var last *view
	if r := c.routes.Load(); r != nil && r.outdated == c.cluster.Updated() {
		return r
	} else if r != nil {
		last = r.view
	}
	r := &routes{newView(c.cluster, c.kind, last), make(map[string]route)}
	for n := range r.ring.Nodes() {
		to := route{id: n.ID, stored: hasStore(n.Meta)}
		if n.ID != c.cluster.ID() {
			to.suffix = "@" + n.ID
		}
		r.hosts[n.ID] = to
	}
	c.routes.Store(r)
	return r
}

// activateWithin is like activate, but limits a context without a deadline to the node's
// CallTimeout, and returns the error of an undelivered call.
func (c *Client) activateWithin(ctx context.Context, key, event string) (route, error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.cluster.Kernel().CallTimeout())
		defer cancel()
	}
	to, err := c.activate(ctx, key)
	if err != nil {
		return to, c.undelivered(key, event, err)
	}
	return to, nil
}

// activate waits until the entity of key runs, and returns the route to its host.
func (c *Client) activate(ctx context.Context, key string) (route, error) {
	if genserver.IsWaiting(ctx, serverName(c.kind, key, "")) { // it is moving, and its handler delays the move
		return route{}, transport.ErrCallCycle
	}
	for b := backoff(0); ; {
		select {
		case <-c.cluster.Kernel().Done():
			return route{}, transport.ErrClosed
		default:
		}
		if err := c.cluster.CheckRouting(); err != nil {
			return route{}, err
		}
		r, waiting := c.current(), ErrNoHost
		if owner := r.owner(key); owner != "" {
			// Activation is idempotent, so it is repeated even if it may have been delivered.
			rep, err := c.askOwner(ctx, r.hosts[owner], key)
			switch {
			case err == nil && rep.Code != codeOf(errRetry):
				return r.hosts[owner], rep.err()
			case err == nil || ctx.Err() != nil || errors.Is(err, transport.ErrTimeout):
				waiting = fmt.Errorf("waiting for host %s to activate the entity", owner)
			case retryable(err) || unreachable(err) || errors.Is(err, transport.ErrStopped) || c.current().owner(key) != owner:
				waiting = fmt.Errorf("waiting for host %s: %v", owner, err)
			case errors.Is(err, transport.ErrCanceled): // the owner changed, and changed back
				continue
			default:
				return route{}, errors.Unwrap(err)
			}
		}
		if !b.wait(ctx, pollMax, r.outdated) {
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return route{}, fmt.Errorf("%w: %w", transport.ErrTimeout, waiting)
			}
			return route{}, fmt.Errorf("%w: %w", transport.ErrCanceled, waiting)
		}
	}
}

// askOwner asks a host to activate key.
func (c *Client) askOwner(ctx context.Context, to route, key string) (activateReply, error) {
	ctx, stop := c.whileOwner(ctx, key, to.id, 0)
	defer stop()
	return genserver.Call[activateReply](ctx, c.cluster.Kernel(), hostName(c.kind)+to.suffix, activateEvent, []byte(key))
}

// whileOwner returns a context that is canceled when key has another owner, because a host that
// has failed silently never answers. It starts to check after delay, so that a short call needs
// no goroutine.
func (c *Client) whileOwner(ctx context.Context, key, owner string, delay time.Duration) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(delay, func() {
		defer cancel()
		for r := c.current(); r.owner(key) == owner; r = c.current() {
			select {
			case <-r.outdated:
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}
