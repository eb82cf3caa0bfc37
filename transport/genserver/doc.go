// Package genserver implements named servers in the style of Erlang's gen_server. The
// same API reaches a server in this process or on another node.
//
// A [Server] is an actor that owns some state. The init function passed to [Start]
// creates the state and registers a handler for each event name with [Handle]. Handlers
// run one at a time, so the state needs no lock. [Call] sends a request and waits for
// the reply; [Cast] sends a one-way message. Both address the server by a reference:
// "name" on the local node, or "name@node" on any node. Requests and replies are Go
// values. They are encoded as CBOR between nodes, and passed without copying within a
// node.
//
// A handler can defer its reply by keeping the [From] and returning [Later], or by
// using [Async]. Streams carry bodies of any length; see [HandleReader],
// [HandleStream], [CallReader] and [OpenStream]. [MultiCall] and [Abcast] send to
// several servers. [Monitor] reports when a server terminates. [Server.SendAfter] and
// [Server.Every] start timers that stop with their server.
//
// # Guarantees
//
//   - Delivery is at most once. Every call returns a reply or an error no later than
//     its deadline. A call that cannot be served fails immediately, and [errors.Is]
//     matches the error even if it arose on another node.
//   - Messages from one goroutine to one server arrive in order. Urgent messages are
//     ordered among themselves and may overtake the others.
//   - No message is dropped silently. A [Mailbox] is bounded in messages and in bytes.
//     When it is full, its [Policy] applies backpressure, rejects the message or drops
//     one, and every loss is counted and reported. Queued messages survive a pause or a
//     supervised restart.
//   - A panic in a handler fails the call and crashes the server, which its supervisor
//     may restart (see [Supervise]). It never terminates the process.
//   - A call cycle fails immediately instead of deadlocking, even across nodes,
//     provided that handlers pass on their context. Detection covers a single chain of
//     calls. If two servers call each other at the same time on behalf of different
//     callers, both block until a deadline, so avoid that pattern.
//   - No event name or server name is reserved.
//
// # Concurrency and cost
//
// All functions, and all methods of Server, are safe for concurrent use. A handler must
// pass its context to the requests that it makes, because the context carries the
// deadline, the chain of waiting servers and the trace (see [WithTrace]).
//
// A local call costs two goroutine switches, and a 5 kB allocation once every 64 calls.
// A local cast costs one mutex acquisition.
//
// The package imports only transport, transport/wire and the standard library. Its
// message format is specified in docs/wire-format.md.
//
// # Message types and limits
//
// A request or reply can be any value that CBOR can represent: numbers, strings, byte
// slices, booleans, times, and slices, maps and structs of these. Functions and
// channels cannot be sent. A struct's exported fields are encoded under their names, or
// under the names in their cbor tags. The receiver ignores unknown fields, so fields
// can be added to a type compatibly. When the target is an empty interface, integers
// decode as uint64 or int64, and maps as map[any]any.
//
// An array or map can have at most 65,536 elements, and nesting is limited to 16
// levels. A whole message is limited by BodyMax in [transport.Config], which defaults
// to 16 MiB. Use a stream for anything larger.
//
// # Shutdown and failure
//
// [Server.Stop] shuts a server down gracefully, after it has handled its queued
// messages. [Server.Kill] terminates it immediately. Closing a node closes its
// connections but does not stop its servers, so stop them first.
//
// If the remote node dies during a call, the call fails immediately with
// [transport.ErrNodeDown], and the handler may or may not have run.
// [transport.NotDelivered] reports whether a failed request can be retried without the
// risk of running it twice.
//
// # Testing
//
// A kernel (the local node) with no Addr opens no socket, which is enough for a
// single-node test. Set EncodeLocal to encode local messages as if they crossed the
// network. Package transporttest connects several nodes in memory. Package clustertest,
// in the membership module, runs whole clusters and injects faults.
package genserver
