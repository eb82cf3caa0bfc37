// Package commit makes the runs of an activation take effect. It hides the mode from package actor:
// a host chooses [InMemory] or [InStore] once, and that opens a [Committer] for each activation.
//
// In memory mode a run commits at once, and that of a message with a receipt, which the table keeps
// with the state. In store mode one write per key is in flight at a time, and the runs that finish
// meanwhile share the next: a group commit. Their replies are held until the state that they observed
// is durable.
//
// A run can be attempted more than once, and its protocol.Invocation shows how a repetition is recognized:
//
//   - With Store, it is a message that has a row in the store's queue. The commit consumes that row.
//   - With Client, it is a call or a message from memory. The commit adds a receipt, which holds the
//     result, to the key's metadata.
//   - With RequestID, another caller may repeat it too; see requests.go.
//
// An attempt is in doubt if its caller cannot tell whether it has committed, or still will.
//
// A host in store mode also keeps the records of the keys that became dormant last, so that a call to one
// needs only its write; see [Guessed].
//
// Each committer has one lock. Under it, the committer calls only [Alarms] and InMemory.Send. The
// table calls [Committer.State] under its own lock, so that is taken first.
package commit
