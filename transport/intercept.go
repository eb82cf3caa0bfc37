package transport

import "context"

// An Interceptor runs around the calls and casts of package genserver, for tracing,
// metrics, authorization or rate limiting. Set it in Config.Interceptors. It applies to
// local and remote requests alike, and changes nothing in the wire format, so nodes
// with different interceptors, or none, work together.
//
// Interceptors do not see monitors, timer messages, the bytes of streams, or direct use
// of [Kernel.Call], [Kernel.Cast] and [Service].
type Interceptor struct {
	// Outgoing, if not nil, runs in the sender's goroutine before each call or cast is
	// sent. A request to several servers runs it once for each, and so does every
	// attempt of a retry. Its context is used for the request; attach data for the
	// receiving node with genserver.WithTrace.
	//
	// Its done function receives the error that the sender is about to get. For a cast,
	// nil means that the message was accepted, not that it was handled. For a reply with
	// a stream, done runs before the stream is read.
	Outgoing InterceptFunc

	// Incoming, if not nil, runs in the server's goroutine before each handler, so the
	// server waits for it, and a panic crashes the server. Its context is passed to the
	// handler; read the sender's data with genserver.Trace. It does not run for a
	// message that is lost in the mailbox, has no handler, or is denied to its sender's
	// role.
	//
	// For a call, done runs when the call ends: with the reply, which may be deferred
	// with genserver.Later or genserver.Async, or with a timeout, a cancellation, a
	// crash or the end of the server, even if the handler is still running. A remote
	// caller may have the reply before done runs. It also cancels a call that times out,
	// so done may receive [ErrCanceled] instead of [ErrTimeout]. For a cast, done runs
	// when the handler, or the function that it passed to genserver.Async, returns or
	// panics.
	//
	// The done function may run in any goroutine, including the kernel's. It must not
	// block, make requests or stop the server. A panic in it is recovered, logged and reported
	// to the server's Observe callback.
	Incoming InterceptFunc
}

// An InterceptFunc is called at the start of a request, and must be safe for concurrent
// use. It returns three optional results:
//
//   - A context, derived from ctx, that replaces ctx for the later interceptors and the
//     request. Nil keeps ctx.
//   - A done function, which is called exactly once with the request's final error, or
//     nil on success. It is also called after a refusal. Done functions run in reverse
//     order of the interceptors.
//   - An error, which refuses the request. The later interceptors and the handler do
//     not run, and [NotDelivered] is true for the caller's error.
//
// The caller of a refused request gets the text of the error and, if it is a
// [RemoteError], its data. An error that itself means "not delivered", such as
// [ErrOverload], keeps its code; any other becomes [ErrDenied], and also matches the
// original with [errors.Is] on the refusing node only. A cast that another node refuses
// is reported to the sender's kernel as a loss [Event].
type InterceptFunc func(ctx context.Context, r RequestInfo) (_ context.Context, done func(error), err error)

// A RequestInfo describes a call or cast to an [InterceptFunc].
type RequestInfo struct {
	// Server is the name of the destination server, without its node.
	Server string

	// Label is the name to use for the server in metrics and span names. It equals
	// Server, except that all the keyed servers of one kind share a label; see
	// genserver.Label.
	Label string

	// Event is the event name of the request. Senders choose it freely for an outgoing
	// request, and for a server with a fallback handler.
	Event string

	// Node is the ID of the destination node of an outgoing request, or of the sending
	// node of an incoming one.
	Node string

	// Role is the authenticated role of the sender of an incoming request. It is not
	// set for an outgoing one.
	Role Role

	// Call is true for a call and false for a cast.
	Call bool

	// Local is true if the sender and the server are on the same node.
	Local bool

	// LongPoll is true for a call that waits for a change, such as a poll of an entity's watch; see
	// genserver.WithLongPoll. Its duration is not a latency, and being canceled is its normal end.
	LongPoll bool

	// Detached is true for an outgoing call that its originator does not wait for, such as the
	// delivery of an entity's message; see genserver.WithDetached.
	Detached bool
}

// Interceptors returns Config.Interceptors, for package genserver to run. The caller
// must not modify the slice.
func (k *Kernel) Interceptors() []Interceptor { return k.config.Interceptors }
