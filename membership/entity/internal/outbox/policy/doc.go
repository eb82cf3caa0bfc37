// Package policy decides when a message or an alarm runs again, and whose turn it is. Its functions
// read no clock, take no lock and do no I/O.
//
// Both modes follow the same rules. failure.go classifies the end of a delivery, verdict.go decides whether the row
// is parked and whether an operator's RetryAll applies, and backoff.go has the delays. The modes differ in those
// delays, and in that an operator's retry in memory restarts the count of attempts only for a parked row.
//
// Package scheduler defines the terms slot, room, reserve, suspect, culprit, hold, look and rest.
package policy
