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
// A running row holds its key against other hosts. If two hosts ran handlers of one key at once, one commit
// would fail, and that handler would repeat its external effects. A look is one read of the kind's leases.
// A host looks only while the ring does not settle who runs a key, so connected hosts send no statement for
// it between moves. A look that fails ends no hold, and admits nothing. But like a lease, a hold only saves
// work, so after 10 s of failures the host proceeds, and the commit decides.
//
// After a move, the new owner gives the previous one 250 ms to learn of it, and looks. It leaves the rows
// of a held key in the table, and looks again every 250 ms while one waits. A message that was sent in the
// 2 s before the move holds its key too, because it may be running without a lease. The next delivery to
// each key loads the state again. Calls never wait, so an update of a key that has just moved repeats the
// key's running handler. Keys that come from a host that is down do not wait either. A message that was
// sent in memory mode is turned back while its key is held, and its sender repeats it. It has no row, so if
// its key moves while it runs, the previous owner sends the new one a notice every 50 ms. Each holds the
// key for 500 ms. Among separated instances, such a message counts as an update.
//
// Each further move restarts the 250 ms, so a key can leave a host and return between two looks. The host
// therefore keeps up to 16 placements since its last look, and treats the key as moved if it had another
// owner in any of them. It misses a placement that gossip has skipped, or that has lasted only while the
// host was reading the queue.
//
// Separated instances each own every key, and take turns at it:
//
//  1. An instance leases every message, and then looks. It returns the rows of held keys. Of two instances
//     that lease rows of one key, at least one sees the other.
//  2. Before the handler, it loads the state and writes it again. An update that another instance has
//     already admitted then fails its commit, instead of failing that of the handler. A key without a state
//     is not written, so its job can lose to the call that creates it.
//  3. An update reads the record, unless it can join the commits of another. It then looks at its own key,
//     if the version has changed or the last look is 50 ms old. While the key is held, the host turns the
//     call back, and the caller repeats it, oldest call first, and one that has lost a slow run last. If
//     the call times out, its error names the hold. Views, timers and operators do not wait.
//  4. After one row or one second, whichever is longer, the key rests for 250 ms plus the time of four
//     statements, and the calls get their turn. A leased row that has not started by then is returned,
//     unless it is the turn's first message or first alarm. Once two turns in a row have followed without a
//     rest, calls stop waiting. A newcomer counts none for 7 s.
//  5. If an update runs for half of that rest, its instance leases the key's next row at once. The row
//     waits behind the update, and keeps the other instances' rows from failing its commit. If another
//     instance gets that lease, the calls behind the update wait for the next rest.
//  6. A row that cannot run holds no key for long. An instance leases it only shortly before MaxRate allows
//     a start, and returns it after waiting 2 s for a slot.
//
// An instance counts as separated from its registration until it has joined the ring. The others notice a
// newcomer within 6 s. Until then, the sole host of a kind takes no turns. If that first instance has
// declared that it has no network, the newcomer starts no job for those 6 s. A lease stops holding its key in
// the last third of its 10 s, which a live holder never reaches. A dead instance therefore holds its keys for up
// to 8 s.
//
// An erase or a drop may be unable to reach an instance that has taken one of its rows. It then recalls the
// kind's rows: it changes the version of the record that holds the kind's pause, and returns a second
// later. An instance reads that record at most a second before each handler. If the version has changed, it
// doubts its states, returns its unstarted rows, and for 5 s runs no message without a lease. The commit of
// an alarm's batch would write a dropped row again, so a drop through the store also changes the key's
// version, which fails that commit.
//
// No index has the status, but the microseconds of every lease's due time hold a mark. A look therefore seeks
// the index on that time once for each of the next 20 seconds, and reads no alarm or delayed message, however
// many are about to be due. The adapter pages through Upcoming, and skips to the next mark after each full
// page. A store without leases, or one that ignores QueueChange.Mark, has no holds.
//
// # Concurrency
//
// One goroutine takes rows and looks, another renews and returns them, and each delivery has its own.
// Scheduler.mu guards the tasks. It is not held during a delivery or a call to the store.
package scheduler
