package membership

import (
	"context"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Call calls m on the member of the pool that owns key, and returns the reply. The handler gets a
// copy of req, even on this node. [CallPool] describes the routing, the failover and the errors.
func (p *Pool) Call[Req, Rep any](ctx context.Context, m genserver.Method[Req, Rep], key string, req Req) (Rep, error) {
	return CallPool[Rep](ctx, p, keyCallOf(m, key, req))
}

// Send casts req to m on the member that [Pool.Call] would call, and does not wait for the handler.
// It has the guarantees of [Pool.Cast].
func (p *Pool) Send[Req, Rep any](ctx context.Context, m genserver.Method[Req, Rep], key string, req Req) error {
	return p.Cast(ctx, keyCallOf(m, key, req))
}

// CallOwner calls m on the member that owns key in the cluster's ring, even if that member is down.
// Prefer [Pool.Call] for keys that need no fixed home. [CallKey] describes the failover and the errors.
func (c *Cluster) CallOwner[Req, Rep any](ctx context.Context, m genserver.Method[Req, Rep], key string, req Req) (Rep, error) {
	return CallKey[Rep](ctx, c, keyCallOf(m, key, req))
}

func keyCallOf[Req, Rep any](m genserver.Method[Req, Rep], key string, req Req) KeyCall {
	return KeyCall{
		Key: key, Server: m.Server, Event: m.Name, Value: req,
		Copies: m.Copies, Balanced: m.Balanced, Idempotent: m.Idempotent,
	}
}
