// Package scenario holds the tests that observe real nodes of package membership through its public
// API: the seeded schedules, and the fixed scenarios of pools, casts and logs that share their observers.
//
// TestSchedules runs nodes under faults. It checks that nodes with the same seeds end in one ring,
// that a rollout of a pool fails no request, that events reproduce Members, that casts are handled
// or reported, and that a backlog delays only casts. Each test below runs one of its parts alone,
// and is named TestSchedulesOf followed by that part:
//
//   - Replacements: a client follows a cluster that replaces its own, neither too early nor too late.
//   - Addresses: the spelling of an address changes neither a node's identity nor the time of a
//     first call.
//   - JoinsDuringStops: no newcomer waits for a node that stops.
//   - JointLeaves: a whole cluster can leave at once.
//   - Workloads: a graceful stop finishes every kind of work, and a sender of casts notices a failed
//     worker. A schedule draws the senders, handlers, sizes and program, and the workers that stop.
//     A cast counts when its work ends.
//   - Programs: every stop and drain ends in time, every OnStop function runs, and a restart keeps
//     its messages and holds up no call. A schedule draws the background work, a tree of
//     supervisors, the calls between its children, an operation and a crash.
//   - Saves: the stop of a service in no pool saves the results of its Async functions, and handles
//     every cast that it accepts.
//   - Overloads: a pool or a hot entity keeps its capacity, also during a rollout, and runs no call
//     that it has refused. The live page shows the overload, and then clears. A schedule draws the
//     target, and other calls that could hide the overload: urgent ones, those with a long deadline,
//     and those of Async functions to their own server.
//
// The observers check the readiness probe of package clusterhttp, which imports membership. Among the
// tests of membership, that import would make the go command compile every package between the two again.
package scenario
