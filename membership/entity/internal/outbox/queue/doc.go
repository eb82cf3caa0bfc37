// Package queue finds and changes the rows of one kind for its scheduler, whatever the store can do.
//
// A store of this module with the status columns is read by position, in native.go and survey.go. For any
// other, the [Queue] calls the [Adapter] that it was given. A ring with the layout of the JavaScript library
// has no positions, so its rows are found by the adapter, and changed natively.
//
// While a kind is idle, the node's [Poller] watches it together with the other kinds.
//
// # Terms
//
//   - A position is the hash of a row's key; see store.Position. An arc is a range of positions.
//   - A ready row has a position, and a scheduled row has none. To promote a due row is to write its position.
//   - A header is a row without its body. The queue offers headers, and the scheduler decides which rows to lease.
//   - The search is the state that [Queue.Next] keeps between calls. A lap is one pass over all arcs of the host.
//   - The floor is the lower bound on Due in a read; see [Floor].
//
// # Concurrency
//
// Only one goroutine may call [Queue.Next]. The other methods are safe for concurrent use. Pollers.mu is
// taken before Poller.mu, and no lock is held during a call to the store.
package queue
