// Package liveness decides which members of a cluster answer, and which are dead.
//
// Every node has one record, a [Rec], of which the node itself is the only author:
// where it is and that it is alive. Others may add that they suspect it, or that it is
// down; the node refutes that with a new incarnation. Records of one node have a
// total order and the greatest wins, so that members who heard the same agree, in
// whatever order they heard it.
//
// A [Detector] is what one member does about it. It follows SWIM with Lifeguard's
// additions, but over links that exist anyway, and it looks at the links first:
//
//   - A link that ended, and a machine that refuses the next one, are hard evidence.
//     Where a quorum of members has it, the node is down at once.
//   - Where links only fall silent, members probe each other in turn, directly and
//     through others, gossip their suspicions, and give suspects time to refute them.
//   - A member that was itself held up knows it by its own timers. It does not count
//     that time, and accuses nobody for a while.
//
// The package is sans-IO: a Detector is told what happened and when, and says what
// to send. It reads no clock and starts nothing, and with the same random source it
// does the same again. One goroutine owns a Detector. Its work does not grow with
// the number of members, but for a few steps where one of them fails.
package liveness
