// Package placement records which nodes are in the ring, as a CRDT that merges the
// changes that members made concurrently.
//
// An [Entry] holds the state of one ID: the operations that no later one superseded,
// and which operations were seen. It nearly always has one operation. An operation
// supersedes those that its author had seen, regardless of clocks. Concurrent
// operations are all kept, and a [Policy] picks the same winner on every member.
//
// [Merge] is a join: members that received the same entries, in any order and any
// number of times, have the same table. A removal stays in the table as a tombstone,
// so an old message or a returning member cannot undo it. Only a collection, which
// package core coordinates, deletes tombstones. See docs/internals/design.md.
//
// Entries are immutable, so any number of goroutines and simulated members may share
// one. A [Table] and an [Author] are not safe for concurrent use.
package placement
