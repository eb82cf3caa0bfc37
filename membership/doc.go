// Package membership lets a group of processes agree, without a coordinator, on a
// weighted consistent hash ring and on which members are alive.
//
// Most programs need only these calls, and the handling of their errors:
//
//	node, err := membership.Start(ctx, membership.Config{
//		ID: "ams-1", Addr: "10.0.0.7:7022", Join: []string{"10.0.0.7:7022", "10.0.0.8:7022"},
//		Cookie: cookie, // from transport.NewCookie, and the same on all nodes
//	})
//	defer node.Close()
//
//	var Hello = genserver.Method[string, string]{Server: "greeter", Name: "hello"}
//	server, err := genserver.Start(node.Kernel(), Hello.Server, initGreeter) // which calls Hello.Handle
//	err = node.WaitConverged(ctx) // fails if a seed or the cookie is wrong
//
//	pool := node.Pool("greeters")
//	err = pool.Register(ctx) // take a share of the pool's keys
//
//	reply, err := pool.Call(ctx, Hello, "user:42", "Ada")
//	err = pool.Send(ctx, Hello, "user:42", "Ada") // one-way
//
//	select {
//	case <-shutdown: // for example on SIGTERM, which must not end ctx
//		err = pool.Drain(ctx)
//		err = server.Stop(ctx)
//	case <-server.Done():
//		return server.Err() // a crashed server would otherwise keep its keys
//	}
//
// [github.com/clusterluck/clusterluck/membership/service.Run] takes these steps for a whole
// program. Package [genserver] shows how to write a server. To keep a durable state for each key,
// start with [github.com/clusterluck/clusterluck/membership/entity] instead.
//
// [Start] runs a node. The node joins a cluster through the seed addresses in
// Config.Join, or when you call [Cluster.Meet]. A [Pool] divides keys among the members that
// are ready. For keys with a fixed home, [Cluster.Owner] returns the owner even if it is down,
// and [Cluster.CallOwner] calls that member; it fails over only if you set Method.Copies.
//
// Nodes communicate through package transport, which authenticates and encrypts every
// connection with a shared secret, the cookie. To run your own servers over the same
// connections, use [Cluster.Kernel].
//
// A [Cluster] is safe for concurrent use.
//
// # Ring membership and liveness
//
// Each node gossips two separate kinds of state.
//
// The ring records which nodes are members, with their weights and zones. It is an
// eventually consistent CRDT: members that have received the same changes assign every
// key to the same owner. Changes made on both sides of a partition are merged when it
// heals. If two concurrent changes affect the same node, every member picks the same
// winner (see [Policy]), and those that hold both emit a [Conflict] event.
// A removed node is notified when it
// next contacts a member, and its changes are ignored until it is added again by
// [Cluster.Meet] or [Cluster.Insert]. The ring remembers the IDs of former members,
// except as Config.ForgetAfter allows.
//
// Liveness comes from a SWIM failure detector with the Lifeguard extensions.
// [Cluster.Members] reports the [Status] of each member, and [Cluster.Events] reports
// changes. A failure does not change the ring: a member that is down keeps its keys
// until it is removed, either by [Cluster.Remove] or automatically by an [Eviction].
//
// See [the page on membership] for how the views of two members can differ, and for how long.
//
// # The path of a change
//
// The protocol is a state machine that does no I/O. One GenServer, named "gossip", drives it: it
// passes messages, link events and timer ticks in, and executes the output.
//
// [Cluster.Insert], for example, queues a command for that server. The state machine writes an
// operation on the new member's entry. If Config.Dir is set, it asks for a save, and waits
// until the state is on disk. It then merges the entry into its table, and gossips the entry
// to its neighbors. The server publishes a view, which is an immutable snapshot that lookups
// such as [Cluster.Owner] read without a lock. A member that has missed the gossip sees a
// different digest in a later probe, and fetches the parts of the table that differ.
//
// # Stopping a node
//
// [Cluster.Close] stops a node but keeps it in the ring, so it still owns its keys when
// it restarts. [Cluster.Leave] removes it from the ring, and its keys pass to other
// members.
//
// # Moving data
//
// This package assigns keys to nodes. Package entity builds on it to keep state at each
// key's owner, and moves that state when nodes join, drain or change weight. Package
// replicated keeps each key on several nodes, and moves it too; see [Replicate data]. To drop
// or warm a cache, pass the snapshots from [Cluster.RingChanges] to [hashring.Diff], which
// finds the keys that changed owner.
//
// # Persistent state
//
// A node saves its state in Config.Dir, if that is set. The directory may be deleted
// while the node is stopped: the node then recovers its membership from the other
// members. Only changes that had reached no other member are lost. A replicated store
// that keeps its data there has rules of its own; see [Replicate data].
//
// # Duplicate IDs
//
// If two processes use the same node ID, the first keeps it, unless it was evicted or
// removed before the second joined. Members reject the loser, which emits a [Clash] event
// and does not serve; see [ErrDuplicateID].
//
// # Testing
//
// Package clustertest runs a whole cluster inside a test, and injects crashes,
// partitions and message loss.
//
// [the page on membership]: https://github.com/clusterluck/clusterluck/blob/main/docs/concepts/membership.md
// [Replicate data]: https://github.com/clusterluck/clusterluck/blob/main/docs/how-to/replicate-data.md
package membership
