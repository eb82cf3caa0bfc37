// Package outbox delivers messages and alarms: it calls them at their keys' owners, and repeats
// those that fail. A host chooses [Memory] or [Store] once. Both queue their deliveries in a
// dispatcher, which shares them out among the receivers, and keep the alarms of the host's own keys
// in a [Schedule].
//
// backoff.go decides when a failed message or alarm runs again. In store mode the row in the store is
// its only schedule, and a source takes the rows that are due. A leaser chooses them with a search,
// and holds a lease on each while it waits or runs. The idle searches of a node share a [Poller]. A
// claimer serves the stores that allow only entity.TxStore.Claim, which chooses the rows and their
// backoff itself. drops.go keeps a running alarm from undoing an operator's drop.
//
// A draining host detaches its messages in memory for another to adopt, in handover.go. rollout.go
// lets messages cross between the modes.
//
// # Concurrency
//
// All types are safe for concurrent use. A host has two locks, dispatcher.mu and Schedule.mu, and a
// node has Pollers.mu and Poller.mu. Only the last two are held together, in that order, and none is
// held during a delivery or a call to the store. Callers may hold the lock of the table or of a committer.
package outbox
