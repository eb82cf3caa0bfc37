// Package transporttest provides an in-memory network with fault injection, for
// testing many nodes in one process.
//
// A [Network] has one [Host] per node. A Host dials and listens on addresses such
// as "a:7000", and implements [transport.Network], so it can replace TCP in a
// node's configuration. Connections behave like TCP: they are full-duplex byte
// streams with bounded buffers that block the writer, half-close, resets, an
// accept backlog and deadlines.
//
// Faults are set per link, meaning one direction between two hosts, and can be
// changed while connections are open. [Faults] configures delay, bandwidth, loss,
// reordering, duplication and corruption. Methods of Network partition hosts,
// reset connections, refuse dials, and kill or freeze hosts. Unlike TCP, a link
// does not repair errors: a lost segment leaves a gap in the byte stream, which
// the protocol under test must detect. [Network.Stats] counts the injected
// faults, so that a test can verify that they occurred.
//
// [Conformance] is the test suite that package transport must pass on every
// network, and [Seeds] runs randomized workloads under random faults. To test a
// program that uses package membership, package clustertest is more convenient.
//
// All methods are safe for concurrent use.
//
// # Time and determinism
//
// The package is designed for testing/synctest. It blocks only on condition
// variables and timers, and a closed Network leaves no goroutines or timers
// behind. Create the Network inside the bubble.
//
// In a bubble, events at the same instant of fake time run in an unspecified
// order. To make runs reproducible, each end of each connection gets a lane: a
// periodic series of instants that no other end uses. Every network event for
// that end is delayed to its lane's next instant, by at most one period: 1
// microsecond for up to 15 hosts, rising to 100 microseconds for 158. Two runs
// then make the same deliveries at the same instants if they use the same seed,
// create the same hosts in the same order before connecting, and make the same
// writes at the same instants. Compare [Network.Trace] to verify this.
//
// The period divides a millisecond, so a timer of whole milliseconds that is set
// in one lane fires in the same lane, and can coincide only with events of its
// own end. Lanes are shared in two cases: successive connections from one host to
// another alternate between two sets of lanes, and hosts after the 158th reuse
// the lanes of earlier hosts.
//
// Outside a bubble there are no lanes, and events without a delay happen
// immediately.
package transporttest
