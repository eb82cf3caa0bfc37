package genserver

import (
	"context"
	"strings"
	"sync/atomic"
)

// A Target is a server reference that caches the lookup of its name, for callers that
// send many messages to one server. Create one with [Resolve]. It is safe for concurrent
// use, and needs no cleanup.
//
// A Target stands for the name, not for one server. It keeps working when a supervisor
// restarts the server, and when another server takes the name. While no server has the
// name, requests fail with [transport.ErrNoServer].
//
// Requests through a Target and by name have the same guarantees and errors, and are
// ordered with respect to each other. Only local requests are faster: for a server on
// another node, or with an outgoing interceptor, both cost the same.
type Target struct {
	k     Kernel
	ref   string
	name  string
	local bool                     // ref names a server of k's node
	ep    atomic.Pointer[endpoint] // result of the last lookup; may be nil or have ended
}

// Resolve returns a [Target] for ref, which is "name" for a server on k's node, or
// "name@node" for a server on any node. It does not contact the node, and the server
// need not exist yet: an invalid reference fails each request, as it does in [Call].
func Resolve(k Kernel, ref string) *Target {
	name, node, _ := strings.Cut(ref, "@")
	return &Target{k: k, ref: ref, name: name, local: node == "" || node == k.ID()}
}

// Ref returns the reference that was passed to [Resolve], for use with [Monitor] or in
// a [Message].
func (t *Target) Ref() string { return t.ref }

// Cast is like the function [Cast], for the server that t identifies.
func (t *Target) Cast(ctx context.Context, event string, req any) error {
	if ep := t.endpoint(); ep != nil && !ep.outgoing {
		return failure(t.ref, event, ep.cast(ctx, event, req, laneNormal))
	}
	return Send(ctx, t.k, Message{Ref: t.ref, Event: event, Value: req})
}

// CallTarget is like [Call], for the server that t identifies.
func CallTarget[Rep any](ctx context.Context, t *Target, event string, req any) (Rep, error) {
	return callRef[Rep](ctx, nil, t, "", event, req)
}

// endpoint returns the local endpoint that has t's name, or nil if there is none.
func (t *Target) endpoint() *endpoint {
	if ep := t.ep.Load(); ep != nil && !ep.hasEnded.Load() {
		return ep
	}
	return t.lookup()
}

// lookup refreshes the cache. Concurrent lookups may store their results in any order,
// because an endpoint is marked stale before it gives up its name.
func (t *Target) lookup() *endpoint {
	if !t.local {
		return nil
	}
	ep := local(t.k, t.name)
	t.ep.Store(ep)
	return ep
}
