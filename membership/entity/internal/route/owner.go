package route

import (
	"context"
	"errors"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
)

// AskOwner makes one attempt of a request that needs the owner of key, but not its entity. The context of ask is
// canceled once the key has another owner. Both functions report whether a failure is worth another attempt.
func (r *Router) AskOwner(ctx context.Context, key string, ask func(context.Context, Host) (bool, error)) (again bool, _ error) {
	if err := r.check(key); err != nil {
		return r.recovers(err) && !errors.Is(err, transport.ErrClosed), err
	}
	owner, hosted := r.Placement().HostOf(key)
	if !hosted {
		flow.MissHost(ctx, r.kind)
		return true, protocol.ErrNoHost
	}
	flow.FindHost(ctx, r.kind)

	ctx, stop := r.whileOwner(ctx, key, owner.ID, abandonAfter, 0)
	defer stop()
	return ask(ctx, owner)
}
