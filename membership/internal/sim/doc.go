// Package sim runs clusters that exist in memory only, one after the other, and
// holds each against what membership promises its users.
//
// A number decides all of a run: how many nodes there are, what their operators do,
// what goes wrong and when, see [Draw]. Most of its time nothing new does, as in any
// cluster; each message of that time is sent and received all the same. The nodes are
// those of package core; the machines and the network are those of package world. While
// a run goes on, and when everything works again at its end, the promises are checked:
// each is an [Invariant]. A run that breaks one can be repeated by its number, printed,
// and made smaller: see [Shrink].
//
// A plan is either a list of timed operations and faults ([DrawFaults]), or a deployment
// that an orchestrator changes step by step ([DrawDeployment]). [Scale] and [Stress] run one
// large cluster, to measure its cost and its behavior under packet loss and overload.
//
//	go run ./membership/internal/sim/cmd -help
package sim
