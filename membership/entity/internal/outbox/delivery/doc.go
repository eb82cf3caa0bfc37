// Package delivery holds the parts of an outbox that both modes share: its [Config], the [Schedule] of the alarms of
// the host's own keys, the [Reporter] of failures, and the calls in invoke.go that run a message or an alarm.
//
// Callers may hold the lock of the table of keys, or of a committer.
package delivery
