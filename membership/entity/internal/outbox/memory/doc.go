// Package memory delivers the messages and alarms that exist only in a host's memory. A [Dispatcher] queues
// them by receiver in a [Pool], keeps a window of each queue in flight, and repeats those that fail. A draining
// host detaches its messages for another to adopt, in handover.go.
//
// A message waits at its sender's host: in the queue of its receiver, or on a timer during its backoff. An alarm
// waits in the delivery.Schedule of its key's host. Package policy decides when either runs again.
//
// # Concurrency
//
// Dispatcher.mu is taken before the lock of the Reporter, and never together with that of the Schedule. No lock is
// held during a delivery. Callers may hold the lock of the table of keys, or of a committer.
package memory
