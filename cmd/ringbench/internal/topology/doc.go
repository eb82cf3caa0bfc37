// Package topology reads the nodes of a ring from plain text, CSV, aligned
// tables such as kubectl's, JSON, and the output of clusterluck inspect, nodes
// and weights.
//
// [Read] detects the format. A [Topology] records which options the input
// specifies and which assumptions were made; [Topology.Ring] builds the ring,
// and [Size] estimates its memory beforehand. [ParseWeights] parses a rule that
// assigns weights to nodes.
//
// Every error in an input is an [Error] that names the file and the line. The
// package keeps no state.
package topology
