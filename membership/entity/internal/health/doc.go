// Package health watches a host's store, and acts on its failures. docs/internals/entity-protocol.md specifies the
// requests between hosts.
//
//   - A [Monitor] decides whether the store works, logs each change, and measures the store's clock.
//     It probes only when the host's own operations leave that in doubt.
//   - Its witness asks the other hosts whether they reach the store, and whether it is the same one.
//     If it is not, the monitor fences the host, unless most hosts are on its side.
//   - Its arbiter withdraws a host that alone cannot use the store, and announces it again later.
//
// A copy of a database has the same ID as the original, so only a new write tells them apart. A host writes
// a random value, the mark, and asks the others to read it. A host that cannot find the mark is foreign: it
// uses another store. A fenced host fails its operations instead of sending them to the store. A withdrawn
// host no longer announces its kind, so its keys move to the other hosts.
//
// A monitor runs one goroutine, to which the arbiter belongs. Monitor.mu guards the status that it
// publishes, and no other lock is taken while it is held.
package health
