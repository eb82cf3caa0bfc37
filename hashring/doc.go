// Package hashring implements consistent hashing, which maps keys to a changing set of
// nodes.
//
// A [Ring] places each node at many points, also known as virtual nodes, on a circle of
// 2^44 positions. A key belongs to the node with the first point at or after the key's
// hash; that node is the key's owner. Adding, removing or reweighting one of n nodes
// moves only the keys that this node gains or loses, about 1/n of all keys.
//
// # Common tasks
//
//   - Create a ring with [FromIDs], or with [New] to set options, weights or zones.
//   - Look up a key with [Ring.Owner] or [Ring.OwnerBytes], or many keys with
//     [Ring.AppendOwnerBatch]. Format a numeric key as a string first.
//   - Choose the replicas of a key with [Ring.AppendOwners], or with
//     [Ring.AppendBalancedOwners] to spread them evenly over failure domains. The ring
//     only selects nodes; it does not store or copy data.
//   - Assign a fixed number of shards evenly with [NewPartitionTable].
//   - Change one node with [Ring.Add], [Ring.Set] or [Ring.Remove], or several
//     atomically with [Ring.Update]. [Ring.Replace] sets the whole node list.
//   - Find out which keys a change moves with [Diff].
//   - Iterate over all nodes with [Ring.Nodes], or over a key's failover order with
//     [Ring.Successors].
//   - Serialize a ring with [encoding/json], or more compactly with
//     [Ring.MarshalBinary]. [Decode] and [DecodeJSON] parse untrusted input within
//     [Limits].
//   - Keep a hot key from overloading its owner with [NewBounded], and route around
//     failed nodes with [Bounded.SetHealthy].
//
// # Guarantees
//
// Placement is deterministic and is part of the API. Rings with the same [Options] and
// the same weighted nodes map every key to the same node, on every platform and in
// every version of this package, regardless of the order in which the nodes were added.
// The layout is specified in docs/ring-format.md.
//
// A Ring is safe for concurrent use. Readers load an immutable [Snapshot] without
// locking, and writers are serialized. Lookups do not allocate.
//
// An invalid ID, weight or encoding results in an error and leaves the ring unchanged.
// No input causes a panic, except for a nil argument.
//
// # Other algorithms
//
// [PartitionTable], [Jump], [Rendezvous], [Maglev], [MultiProbe] and [Anchor] are
// alternatives to the ring. They implement [Placement], whose documentation explains when
// to choose each.
//
// The compat subpackage places keys as other systems do, such as memcached clients and
// nginx.
//
// The package imports only the standard library, xxh3, go-jump and x/sys/cpu.
package hashring
