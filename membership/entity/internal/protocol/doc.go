// Package protocol defines what entity hosts and clients send to each other: server names,
// messages, error codes and limits. docs/internals/entity-protocol.md specifies them. Nodes of two releases work in
// one cluster, so an encoding may gain fields but must not change.
//
// The package has no state.
package protocol
