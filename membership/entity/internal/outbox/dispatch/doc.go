// Package dispatch delivers the messages and alarms that exist only in a host's memory. A [Dispatcher] queues
// them by receiver in a [Pool], keeps a window of each queue in flight, and repeats those that fail. A draining
// host detaches its messages for another to adopt, in handover.go.
//
// Store mode shares three parts: the [Schedule], which holds the alarms of the host's own keys, the
// [Reporter], and the calls in invoke.go.
//
// # Concurrency
//
// Dispatcher.mu is taken before Reporter.mu, and never together with Schedule.mu. No lock is held during a
// delivery. Callers may hold the lock of the table or of a committer.
package dispatch
