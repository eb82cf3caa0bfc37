// Package outbox delivers messages and alarms: it calls them at their keys' owners, and repeats those that
// fail. A host chooses its [Outbox] once: a memory.Dispatcher in memory mode, or an [InStore]. They are built
// from these parts, each of which imports only those after it:
//
//   - Package scheduler runs the stored rows of a host's own keys. Its comment explains a row's states.
//   - Package queue finds and changes those rows, natively or through an adapter from package compat.
//   - Package memory delivers from memory. The scheduler does not import it.
//   - Package delivery has the parts that both modes share.
//   - Package policy decides how many rows a host takes, and when a row runs again.
//
// A message waits in the store's table or in a task at its key's owner, and in memory mode at its sender. It runs
// again whenever a run does not commit: policy/failure.go classifies the errors, and scheduler/suspects.go handles
// a crash. policy/backoff.go alone sets the delays, except in a store without leases, which has its own.
//
// All types are safe for concurrent use.
package outbox
