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
// Each committer has one lock. Under it, the committer calls only [Alarms], [Journals] and InMemory.Send. The
// table calls [Committer.State] under its own lock, so that is taken first.
//
// # Cached records
//
// A host keeps the records of the keys that became dormant in the last 10 minutes, up to 8 MiB for each
// kind and 128 KiB for each key. A method call starts from that record, so it needs only the write. If the
// stored version differs, the write fails, and the call runs again on the stored state. To keep that rare
// and cheap, the host loads the state instead after a change of the kind's hosts, among separated
// instances, for messages and alarms, and if Kind.Timeout exceeds 5 s. While the store is down, it reads
// any key first, even an active one, so that a call fails with ErrStore and the cause instead of an unknown
// outcome.
//
// A host loads every state again after a recall, when a separation ends, and when it leases a message that
// it has already consumed, which proves that the database has lost commits.
//
// # Jobs without a state
//
// If a key has no record, and its messages leave no state, alarm or receipt, the commit only changes the
// queue, and checks that the record is still absent. Deleting the messages' rows makes it take effect once.
// The check needs no lock: the commit writes nothing that a concurrent creation reads, so it counts as the
// earlier one. tx.ID() comes from the message, and needs no version. A wrapper or another module's store
// gets an ordinary commit, because TxStore.Commit guarantees a greater version.
//
// The entity then stops, unless it has mail, a watch or an Init. For two minutes, within 8 MiB per kind,
// the host remembers the key with the IDs of its messages. A late copy thus runs no handler, and a key that
// returns stays active until Idle.
package commit
