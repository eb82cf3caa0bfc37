// Package commit makes the runs of an activation take effect. It hides the mode from package actor:
// a host chooses [InMemory] or [InStore] once, and that opens a [Committer] for each activation.
//
// In memory mode a run commits at once, and that of a message with a receipt, which the table keeps
// with the state. In store mode one write per key is in flight at a time, and the runs that finish
// meanwhile share the next: a group commit. Their replies are held until the state that they observed
// is durable.
//
// A host in store mode also keeps the records of the keys that became dormant last, so that a call to one
// needs only its write; see [Guessed].
//
// Each committer has one lock. Under it, the committer calls only [Alarms] and InMemory.Send. The
// table calls [Committer.State] under its own lock, so that is taken first.
package commit
