// Package dedup makes it safe to repeat a call or a message, by recognizing one that has already
// taken effect. A [Meta] holds the receipts of a key's calls, and is stored with its state, or moves with
// it in memory mode. A [RecentSet] holds the IDs of the messages that an activation has consumed.
// [Alarms] holds the times of a key's alarms, and [Occurrences] gives each an ID with which an external service can do the same.
//
// The package only computes: it has no lock, goroutine or clock.
package dedup
