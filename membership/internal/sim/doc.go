// Package sim is a deterministic simulator that runs clusters in memory, and checks
// the guarantees of package membership.
//
// A seed determines a whole run: the number of nodes, the operators' commands, and the
// faults and their times; see [Draw]. As in a real cluster, most of the time is idle, but
// every message is still simulated. The nodes are those of package core, and the machines
// and the network are those of package world. Each [Invariant] is checked during the run,
// or after all faults are healed. A failing run can be replayed from its seed, logged, and
// minimized with [Shrink].
//
// A plan is a list of timed operations and faults ([DrawFaults], [DrawFork]), a deployment that an
// orchestrator changes step by step ([DrawDeployment]), or the life of a shipped configuration
// ([Platform]). A [Family] selects among them. [Scale] and [Stress] run one large cluster, to measure
// its cost and its behavior under packet loss and overload.
//
//	go run ./membership/internal/sim/cmd -help
package sim
