// Package sqlbase holds the rules and the code that the stores of this module share.
//
// # Locks
//
// The server ends a wait for a lock after 1 s on MySQL and 500 ms on PostgreSQL, and the store then repeats
// the statement. That spares a statement that is merely slow. The first statements that meet a lock can
// lack the limit, and then wait on their own connections. On Vitess, the tablets' own pools and timeouts
// take the place of these limits.
//
//   - Rows. A batch skips the writes whose rows are locked, and tries them every 100 ms. On PostgreSQL it
//     looks for them only after a timeout.
//   - Tables, gaps and uncommitted rows show only to a write that waits. After a batch times out, the store
//     cannot tell which of its writes needs the lock, so one extra connection sends that table's writes one
//     at a time.
//   - Back to batches. Writes tend to need the same locks if they belong to one kind and make the same
//     changes, such as creating a state or sending a message. When one such write succeeds, the similar
//     ones return to batches. If one of them has been blocked while it ran alone, that takes four successes
//     in a row, because a lock on a gap blocks only some keys. Each blocked write occupies the extra
//     connection until its timeout. So if a gap blocks several new writes each second, the similar writes
//     queue behind them.
//   - Other statements that have met a lock share one connection, and so do further Enqueue calls for the
//     same kind. Some connections are reserved for the reads of keys.
//   - MySQL keeps a waiting session after its client has left. So a statement keeps its connection for 1.5
//     s, even if its caller gives up.
//   - PostgreSQL locks a statement's tables before it can set a timeout. When one takes 400 ms, the store
//     reads pg_locks on an extra connection. While a table is locked, every statement runs in a transaction
//     that sets the timeout first.
//
// # Connections
//
// pgstore and mysqlstore share the code that opens, tests and replaces connections.
//
// A connection continues to open after its caller has given up, and callers share the open connections
// meanwhile. If that takes over a second, the store also times a ping, to learn how long a reply may take.
// It does the same if the driver is that slow to hand over an idle connection.
//
//   - When a connection breaks, or reaches a server that takes no writes, the store tests the idle
//     connections of its sql.DB, at most once a second. It discards those that fail, and tries again on
//     another.
//   - A read without a reply for 2 s, or for twice as long as the slowest statement of the last minute, is
//     repeated on another connection.
//   - A write is preceded by a ping, unless the server has replied within 100 ms. After 5 s, up to four
//     connections with an unanswered write no longer count toward MaxConns.
//   - While the queue is slow to search, an idle host searches all of it less often, but at least every 10
//     s.
//
// # Poolers
//
// A pooler can switch the server connection between the two round trips of a driver such as lib/pq. The
// store protects itself in two ways:
//
//   - It detects such a driver, and runs each statement in a transaction.
//   - Each write carries a tag that names its table, and fails if it reaches the statement of another
//     table.
package sqlbase
