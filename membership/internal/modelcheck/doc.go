// Package modelcheck is a model checker for the membership rules, on three nodes.
//
// It checks a model of the rules, not package core. The model merges, fences and writes
// entries with the real code of package placement, but rules.go restates the protocol
// around them, and must change whenever core's rules do. Package sim tests core itself.
//
// A [Scope] defines the initial state, the permitted operations and the number of
// crashes. [Search] explores their interleavings, with a network that may lose, duplicate
// and delay any message, and disks that may be lost or out of date.
//
// In each state it checks that entries contain no superseded operation, and have lost no
// other except collected tombstones. From each state it also runs the network without further
// operations, and checks that the nodes converge. It reports the first violation with its shortest trace.
//
// Few scopes are small enough to exhaust. In the others the search is breadth-first up to
// a limit, and [Result] reports whether it was complete.
package modelcheck
