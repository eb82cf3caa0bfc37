package genserver

import (
	"context"
	"hash/fnv"
	"maps"
	"strconv"
)

// longPollKey is the key of a request's trace that marks it as a long poll.
const longPollKey = "$long-poll"

// WithLongPoll returns a copy of ctx that marks the calls of one event on one server as long polls,
// whose handler withholds its reply until something happens. The interceptors of both nodes see that
// in [transport.RequestInfo], so that they do not take the wait for latency. The name of the server
// has no node.
//
// The mark travels in the key "$long-poll" of the trace; see [WithTrace].
func WithLongPoll(ctx context.Context, server, event string) context.Context {
	trace := map[string]string{}
	maps.Copy(trace, Trace(ctx))
	trace[longPollKey] = longPollMark(server, event)
	return WithTrace(ctx, trace)
}

// isLongPoll reports whether ctx marks a request as a long poll.
func isLongPoll(ctx context.Context, server, event string) bool {
	mark, ok := Trace(ctx)[longPollKey]
	return ok && mark == longPollMark(server, event)
}

// isLongPoll reports whether r, or a call that waits for it, is a long poll, for which a timeout is normal.
func (r *request) isLongPoll() bool { return r.extra != nil && r.extra.trace[longPollKey] != "" }

// longPollMark identifies the request, because a trace also reaches the calls that a handler makes.
func longPollMark(server, event string) string {
	h := fnv.New64a()
	h.Write([]byte(server + "@" + event))
	return strconv.FormatUint(h.Sum64(), 36)
}
