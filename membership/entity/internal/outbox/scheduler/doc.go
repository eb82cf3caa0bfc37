// Package scheduler runs the stored messages and alarms of one kind, at the owners of their keys. A host
// takes only the rows of its own keys, and only those that it is about to run.
//
// # Terms
//
//   - A row is a stored message or alarm. Its header is the row without its body.
//   - A task is a row that this host has taken, and a lane is the FIFO queue of one key's tasks.
//   - A slot is one of the Kind.MaxDeliveries handlers that may run at once. Room is the capacity for more tasks.
//   - To release a task is to cancel it. To return a row is to end its lease in the store.
//   - The search is the reading of due rows by package queue, which offers them to the scheduler.
//   - A suspect is a row whose host crashed while holding it. The culprit is the poison message that caused the crash.
//   - Separated instances share a store, but cannot reach each other.
//
// # The states of a row
//
// A row is scheduled until it is due. Then it is ready: it has its key's position on the ring, by which
// the owner finds it. Any host may promote a due row to that state, and an owner with room skips it. The
// row's status tells why it was scheduled:
//
//	from      event                             to
//	-         Enqueue                           waiting, and ready
//	-         Send, a delay, an alarm           waiting
//	any due   the owner leases it               running, with one more attempt
//	running   the handler's commit              deleted, or the key's next alarm
//	running   the handler fails                 failed, until its backoff ends
//	running   ... for the last time             parked
//	running   the handler returns RetryAfter    postponed; attempt refunded
//	running   a fault of the host               blocked; attempt refunded
//	running   the host returns it unstarted     as before, and ready
//	running   its lease expires                 crashed; parked at the fourth crash
//	any other an operator's retry               waiting, due now, without attempts
//
// A lease is a Due in the future, which the host renews. Every change is conditional on the row's Due and
// attempts, so hosts that disagree about a key's owner cannot both hold a row. Leases only save work: the
// commit, which deletes the row, alone guarantees that a message takes effect once.
//
// # Where a message waits
//
// A message waits in the table, or in one task at its owner. The entity asks for that task just before
// the handler, in [Scheduler.Begin]. Releasing the task therefore stops the message, even if its call is
// already in the entity's mailbox or waits for a turn of package gate. That is how a drop, a pause, a move
// and a drain reach every message that has not started.
//
// A host has tasks for its free slots, plus a reserve of about 100 ms of work; see policy.Room. Long jobs
// thus have no reserve. At a limit, keys take turns in the order in which package queue offers them. If long
// jobs follow short ones, the reserve returns to the table after about two seconds, except for the next row
// to run. The queue offers those rows first, so they keep their turns.
//
// After its commit, a sender passes each message to the owner in a notice, and forgets it. The row is due
// only two seconds later. Until then the owner may run the message without a lease, unless stored rows wait
// for room. It leases the row if the run takes longer, and otherwise forgets the message. A lost notice
// costs those two seconds.
//
// Two kinds of rows are forwarded to another host: those of a key whose owner is still in memory mode, and
// those that a store without leases hands to any host.
//
// # Holds
//
// A running row holds its key against other hosts. If two hosts ran handlers of one key at once, one commit would
// fail, and that handler would repeat its external effects. A look is one read of all hosts' leases. A host looks
// only while the placement does not settle who runs a key, and leaves the rows of a held key in the table.
//
// After a move, the new owner gives the previous one a moment to learn of it, and looks. It looks again every 250 ms
// while a row waits. It does not wait for a host that is down. Its deliveries then load their states again. Calls
// never wait. A message that was sent in memory mode waits too. It has no row, so its host announces its hold in
// notices; see [Scheduler.AnnounceHold].
//
// Separated instances each own every key. They lease every message, look after each lease, and return the rows of
// held keys. Before the handler, the entity loads its state and changes the version, so an update that another
// instance has admitted loses instead of the delivery. Later updates see the hold, and are refused for now; see
// [Scheduler.AdmitUpdate]. So that they do not starve, an instance runs a key's rows only for a turn of one row or one
// second, whichever is longer. Then the key rests: the instances lease none of its rows for a moment.
//
// Like leases, holds only save work. A look that fails changes no hold, until looks have failed for a lease's term.
//
// # Concurrency
//
// One goroutine takes rows and looks, another renews and returns them, and each delivery has its own.
// Scheduler.mu guards the tasks. It is not held during a delivery or a call to the store.
package scheduler
