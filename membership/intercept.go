package membership

import (
	"context"

	"github.com/clusterluck/clusterluck/transport"
)

// interceptors returns c.Interceptors, restricted to the program's own servers.
func (c Config) interceptors() []transport.Interceptor {
	var all []transport.Interceptor
	for _, i := range c.Interceptors {
		all = append(all, transport.Interceptor{Outgoing: skipInternal(i.Outgoing), Incoming: skipInternal(i.Incoming)})
	}
	return all
}

// skipInternal returns f, except for requests to the gossip and command servers.
func skipInternal(f transport.InterceptFunc) transport.InterceptFunc {
	if f == nil {
		return nil
	}
	return func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
		if r.Server == gossipName || r.Server == EndpointName {
			return ctx, nil, nil
		}
		return f(ctx, r)
	}
}
