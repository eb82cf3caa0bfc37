package entity

import (
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/transport"
)

// A Client is for handlers that Kind.Init registers; most programs use [Method.Call],
// which needs none.
//
// A Client calls the entities of one kind. It is safe for concurrent use, and runs no
// goroutine between calls.
type Client struct {
	life   context.Context
	router *route.Router
}

// NewClient returns a client for the entities of a kind. The node need not host any.
//
// The context governs the client's whole lifetime: once it is done, new calls fail with
// [transport.ErrClosed]. If kind is not a valid name, calls fail with [ErrConfig].
func NewClient(ctx context.Context, c *membership.Cluster, kind string) *Client {
	return &Client{life: ctx, router: route.NewRouter(c, kind)}
}

// Call is for handlers that Kind.Init registers; most programs use [Method.Call] or
// [View.Call].
//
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
	if c.life.Err() != nil {
		return rep, c.router.Undelivered(key, event, fmt.Errorf("context of the client ended: %w", transport.ErrClosed))
	}
	return route.CallEvent[Rep](ctx, c.router, key, event, req)
}
