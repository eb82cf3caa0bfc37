// Package entity runs one server per key at the key's owner, and moves its state when
// the owner changes.
//
// A [Kind] describes the entities that share a state type and handlers. [Start] makes a
// node a host of a kind, and [Call] reaches the entity of a key from any member. An entity
// starts on its first call and handles its calls one at a time, so its state needs no
// lock. When it is idle it becomes dormant: its server stops, and the next call starts it
// again with the same state. Call [Host.Drain] before a node closes or leaves.
//
// Keys are placed by the cluster's ring, reduced to the hosts that are ready and not down,
// so the owner of an entity can differ from [membership.Cluster.Owner]. There are no
// casts, because a cast to an entity that has just moved would be lost.
//
// # Memory mode
//
// By default a state exists only in the memory of one host, and no external service is
// needed. Provided that every host drains before it stops, no running member is declared
// down, and no two clusters with entities are joined, the following holds through any
// overlapping joins, leaves, weight changes and restarts:
//
//   - A key has at most one state, and at most one handler that can change it.
//   - No acknowledged update is lost, unless the state expires.
//   - Calls to a key that moves wait within their deadline. Calls to other keys do not.
//
// Otherwise a handler still runs at most once per call, but:
//
//   - A crash loses that host's states. Its keys start empty elsewhere once it is down.
//   - A partition or a long pause can run a key twice, once on each side. Afterward one
//     state arrives at the other's host, and Kind.Merge decides.
//   - A host that leaves or is removed without draining discards the states that it holds.
//
// Merges and discarded states are logged and counted in [Stats]. Memory mode suits
// sessions, rooms, rate limits and caches, and never money.
//
// Before a host creates a key in a range that it has just gained, it asks every live
// member twice whether the key exists elsewhere. A member that is unreachable delays such
// keys until it is declared down, and a leave costs about 4n^2 calls among n members.
//
// # Store mode
//
// With Kind.Store, each update is a compare-and-swap in the [Store] before the reply.
// [Update] and [Read] are then linearizable per key under any crash, pause or partition,
// without assumptions about clocks. Two hosts can still run a key at the same time, also
// briefly during a planned change. One of them then fails its update with [ErrConflict],
// which the caller may repeat. Effects outside the state are not covered; see
// [Entity.Fence].
//
// # States
//
// A state is encoded like a genserver message, after each update. Unexported fields are
// lost when the entity becomes dormant, moves or rolls back, and a program drops the fields
// that its version of the type lacks. Set Kind.DormantAfterCall in tests to find such
// losses.
//
// An update that fails or panics is rolled back. A handler that delays a move for 5
// seconds is killed: its context is canceled, its call fails with transport.ErrStopped, and
// the entity moves with its previous state. In store mode, a write that it has already
// begun may still take effect.
//
// # Singletons
//
// A key in Kind.Pinned with a timer from [Entity.Every] is a cluster singleton. In a
// partition each side runs one, so a leader that must be exclusive needs store mode and a
// fencing token.
//
// # Interceptors
//
// An entity's server is named "$kind/key", which metrics and spans report as "$kind". Hosts
// and clients also call the server "$kind:host", and an interceptor must let those calls
// pass. Interceptors see every attempt of a call, including those that [Call] repeats
// because the entity was not active.
package entity
