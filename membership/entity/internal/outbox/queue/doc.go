// Package queue finds and changes the rows of one kind for its scheduler, whatever the store can do.
//
// A store of this module on schema 2 is read by position, in native.go and survey.go. All others go through
// the compatibility adapter, which has the same interface:
//
//   - sweep.go reads an entity.LeaseStore in the order of Due, past the rows of other hosts. adapter.go
//     writes statuses as marks, recorder.go keeps the errors of parked rows, and ages.go estimates the ages.
//   - claims.go serves a store that has only Claim. That store chooses the rows and their backoff.
//
// While a kind is idle, the node's [Poller] watches it together with the other kinds.
//
// # Concurrency
//
// Only one goroutine may call [Queue.Next]. The other methods are safe for concurrent use. Pollers.mu is
// taken before Poller.mu, and no lock is held during a call to the store.
package queue
