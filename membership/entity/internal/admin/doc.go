// Package admin serves an operator's requests, and the scans of a kind.
//
// A [Client] sends a [Request] to the [Gateway] of any node. That forwards it to the gateways of the
// hosts that it concerns, each of which has its own [Host] answer. An operator therefore needs a
// connection to only one node.
//
// A host sets or deletes a state without starting its entity: it seizes the key from the table, and
// commits through a committer of its own.
//
// The only lock is the one over a gateway's hosts, and it is a leaf.
package admin
