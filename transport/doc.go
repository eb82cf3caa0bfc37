// Package transport provides authenticated, encrypted RPC between named nodes.
//
// Most programs need only these calls, and a server of package genserver on the other node:
//
//	k, err := transport.Start(ctx, transport.Config{
//		ID: "ams-1", Addr: "10.0.0.7:7022",
//		Cookie: cookie, // from NewCookie, and the same on all nodes
//	})
//	defer k.Close()
//	err = k.Know("fra-1", "10.0.0.8:7022")
//	reply, err := genserver.Call[string](ctx, k, "greeter@fra-1", "hello", "Ada")
//
// A [Kernel] is the local node. It listens on one address, keeps at most one
// connection to each other node, and dispatches incoming requests to the
// [Service] registered under the destination name. A request is either a call,
// which waits for a reply, or a cast, which is one-way. "Server" and "service"
// both mean the receiver registered under a name.
//
// Package genserver builds servers with typed handlers on top of a Kernel. Most
// programs use that package, and need only [Start], [Config] and the errors from
// this one.
//
// Every connection is authenticated and encrypted with keys derived from the
// cookie, a secret shared by the cluster. No message is read before the handshake
// succeeds. See [the threat model], and [the wire format] for the protocol.
//
// # The path of a call
//
// The kernel has one peer for each node that it knows. A peer holds the node's
// address, the casts that wait for a connection, and the current link, which is
// one authenticated connection.
//
// [Kernel.Call] finds the peer, and dials if the peer has no link. It registers the
// call in the link's call table, and appends a frame to the link's outbox, which
// encrypts and writes frames in batches. On the other node, the link's inbox
// decrypts the frame and passes it to the service. If the service is full, the
// request waits in the peer's backlog, and keeps its share of the flow-control
// window. The reply returns on the same link, and completes the entry in the call
// table.
//
// # Guarantees
//
//   - At-most-once delivery. A request reaches a handler at most once, and the
//     kernel never retransmits it. Retrying is up to the caller; [NotDelivered]
//     reports when a retry is safe.
//   - Every call completes. It returns a reply or the server's error, or fails
//     when its deadline passes or as soon as the connection breaks.
//   - Ordering. Requests from one goroutine to one server arrive in the order in
//     which they were sent. Urgent requests may overtake normal ones, but stay in
//     order among themselves.
//   - Reported loss. Casts to a disconnected node wait in a bounded queue. Casts
//     that are dropped, or that may have been lost with a connection, are counted
//     in [Stats], logged, and reported per server to Config.OnEvent. A burst does
//     not overflow the queue of a reachable node, and [Kernel.Close] sends it.
//     A crash is the exception. A node acknowledges a cast when it has queued it. If
//     the node then crashes, its queued casts are lost, and the sender sees only
//     [LinkDown]. Use a call to learn that a request was handled.
//   - Isolation. Casts that wait for a full service delay other casts to its node,
//     but not the calls to other services. A single waiting cast that exceeds
//     Config.Window also delays large calls; raise that if you send such casts.
//   - Backpressure. Queues, flow-control windows, streams, bodies and names all
//     have limits. At a limit the sender blocks, or gets an error or an event.
//
// A Kernel is safe for concurrent use. It uses package time for all timing and
// Config.Network for all connections, so it can run in a testing/synctest bubble
// on the in-memory network of package transporttest.
//
// [the threat model]: https://github.com/clusterluck/clusterluck/blob/main/docs/concepts/security.md
// [the wire format]: https://github.com/clusterluck/clusterluck/blob/main/docs/internals/wire-format.md
package transport
