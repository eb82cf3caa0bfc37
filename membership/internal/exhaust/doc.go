// Package exhaust looks at what can happen to three nodes, one order after another.
//
// A [Scope] says how they begin, what users may do, and how often nodes may crash.
// [Search] then takes the orders in which that can happen, with a network that may
// lose, repeat and delay every message, and disks that may be lost or out of date. It
// merges, fences and writes entries with the code of package placement; the protocol
// around it is written down once more in rules.go, in a few small steps, and has to be
// kept like package core.
//
// In each state it holds that entries show what they must: no operation that another
// came in place of, and none lost. And from each it lets the network work and the users
// rest, and holds that the nodes come to agree. The first state in which something does
// not hold is reported with the shortest way to it.
//
// Few scopes are so small that all of their states can be seen. Of the others a search
// sees those of the fewest steps: [Result] says whether that was all.
package exhaust
