package genserver

import (
	"context"
	"strings"
)

// This file supports packages that route, retry or prepare a call on behalf of its caller.

// Intercept runs send inside the outgoing interceptors of k, as one call of event on the
// server ref. It lets a call that takes several attempts appear as one span or sample:
// send makes each attempt with [Do] and Message.Intercepted. Its error should be a
// [*RequestError].
func Intercept(ctx context.Context, k Kernel, ref, event string, send func(context.Context) error) error {
	return interceptOutgoing(ctx, k, &Message{Ref: ref, Event: event}, ofCall, send)
}

// Intercepts reports whether k has an outgoing interceptor. If not, [Intercept] only calls
// send.
func Intercepts(k Kernel) bool { return interceptsOutgoing(k) }

// IsWaiting reports whether a server with the given name or [Label], on any node, is waiting for
// the requests that are made with ctx. Calling such a server after it has moved to another node
// is a cycle that [Call] cannot detect.
func IsWaiting(ctx context.Context, name string) bool {
	o := originOf(ctx)
	for _, addr := range o.chain() {
		if server, _, _ := strings.Cut(addr, "@"); server == name || Label(server) == name {
			return true
		}
	}
	return false
}

// OnBehalfOf returns a copy of ctx, the context of an init function, for a server that starts
// because the request of caller is waiting for it. Until caller is done, the copy has
// caller's trace and values, and a call to a server that waits for caller fails with
// [transport.ErrCallCycle]. The copy is done when ctx is done.
func OnBehalfOf(ctx, caller context.Context) context.Context { return &delegated{ctx, caller} }

type delegated struct {
	context.Context
	caller context.Context
}

func (c *delegated) Value(key any) any {
	switch v := c.Context.Value(key); {
	case c.caller.Err() != nil:
		return v
	case key == originKey{}:
		o, from := originIn(v), originOf(c.caller)
		o.via, o.trace, o.delegated = from.chain(), from.trace, true
		o.async, o.cause = from.async, from.cause // the caller's function waits for these requests
		return &o
	case v != nil:
		return v
	}
	return c.caller.Value(key)
}
