// Package queue finds and changes the rows of one kind for its scheduler, whatever the store can do.
//
// A store of this module on schema 2 is read by position, in native.go and survey.go. For any other, the [Queue]
// calls the [Adapter] that it was given. A ring with the layout of the JavaScript library has no positions, so its
// rows are found by the adapter, and changed natively.
//
// While a kind is idle, the node's [Poller] watches it together with the other kinds.
//
// # Concurrency
//
// Only one goroutine may call [Queue.Next]. The other methods are safe for concurrent use. Pollers.mu is
// taken before Poller.mu, and no lock is held during a call to the store.
package queue
