// Package keys records which keys a host holds, and decides which it may activate, create, send
// or take. It enforces the guarantee of memory mode, that a key has at most one state. Package
// handoff exchanges its batches and statuses with the other hosts, and package actor runs the keys
// that it hands out.
//
// A key's entry is in one of four conditions:
//
//   - active: a [Holder] has exclusive use of the state;
//   - dormant: the host owns the key, or no host does;
//   - queued: it waits to be sent to its owner;
//   - in flight: it is in an open batch, and may already exist at the receiver.
//
// An entry carries an encoded dedup.Meta with its state. If it has receipts but no state, it stays
// for a few minutes as a tombstone. In store mode an entry has no state, and exists only while it is
// active.
//
// A host that lacks a key must establish that no other host holds it before it creates it. This
// ownership barrier is passed for all gained keys at once, which is called settling.
//
// # Concurrency
//
// Table.mu guards the entries together with the placement and the barrier, because a status must
// describe all three at one instant. The table does no I/O and runs no user code under it. The
// placement changes only in [Table.Apply]. A call to an active entity in memory mode does not use
// the table.
//
// Under its lock, the table calls [Holder], [Alarms] and Config.Queued, which must not call back.
package keys
