// Package handoff runs the protocol between the hosts of a kind, which docs/internals/entity-protocol.md specifies.
// The rules and the state that it acts on belong to package keys; this package does the I/O.
//
//   - A [Sender] ships the states that the table has queued, and a [Receiver] takes each batch once.
//   - A [Settler] surveys the other hosts, so that the table can pass its ownership barrier. In a
//     large cluster, one host's coordinator surveys for all.
//   - A [Forwarder] hands a draining host's undelivered messages to the other hosts, in parcels.
//   - A [Drainer] announces and withdraws the host, and waits until a drain is complete. If the
//     kind has no other host, it stands in for one until the running handlers have ended.
//   - An [Exchange] carries the surveys of all kinds on a node in shared calls.
//
// Each type has its own lock, and is safe for concurrent use. The table calls [Sender.Wake], so
// Sender.mu is taken after the table's lock. Forwarder.mu is held while [Messages] is called.
// Drainer.announcing is held while the node's metadata changes, and is the only lock that is held
// while the table is called.
package handoff
