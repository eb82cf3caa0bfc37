package delivery

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// maxEarly is the longest time that a delivery waits for its alarm to become due at the key's owner,
// whose clock may differ from the store's.
const maxEarly = 100 * time.Millisecond

// InvokeAlarm runs an alarm at its key's owner. If it is not yet due there, it returns the time that
// remains. A run whose commit fails is repeated only after the alarm's backoff.
func InvokeAlarm(ctx context.Context, target *route.Target, key string, inv protocol.Invocation) (early time.Duration, err error) {
	result, err := target.Invoke(ctx, key, inv, route.UntilRun)
	if early := result.Earliness(); early > 0 && early <= maxEarly {
		select {
		case <-time.After(early):
		case <-ctx.Done():
		}
		result, err = target.Invoke(ctx, key, inv, route.UntilRun)
	}
	return result.Earliness(), err
}

// InvocationOf completes the call that delivers a message, and returns the context for it.
func InvocationOf(ctx context.Context, m *store.Message, inv protocol.Invocation) (context.Context, protocol.Invocation, error) {
	var body protocol.MessageBody
	if err := wire.Unmarshal(m.Body, &body); err != nil {
		return ctx, protocol.Invocation{}, fmt.Errorf("invalid message: %w", err)
	}
	if body.Trace != nil {
		ctx = genserver.WithDetached(genserver.WithTrace(ctx, body.Trace))
	}
	inv.Request, inv.Message = body.Request, m.ID
	inv.TxID = body.TxID
	inv.Identified = body.Identified
	return ctx, inv, nil
}
