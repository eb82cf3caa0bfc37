// Package route is the caller's side of an entity call. It finds the owner of a key, has the owner
// activate the entity, and repeats the call as its [Policy] allows.
//
// A [Placement] assigns the keys of one kind to its hosts, and a [Router] keeps it current. Every
// call, message and alarm goes through the one retry loop in retry.go. A node's [Registry] shares
// routers among callers, and its [Announcer] publishes the node's own hosts, from which the other
// nodes compute their placements. A [Message] carries one call across the attempts of a message in
// memory, and decides whether one in doubt may be repeated.
//
// An attempt is in doubt if it may have taken effect although no reply arrived, as after a timeout. A
// receipt makes it safe to repeat: the entity records the number and the result of each call with its
// state, and answers a repeated number with that result instead of running the handler. In store mode
// receipts are in the database. In memory mode they move with the state, and a crash loses them.
//
// All types are safe for concurrent use. A call to an active entity takes no lock here, except to
// number a message, or a method's call in store mode. Registry.mu and Message.mu are each taken
// before any other lock of the package.
package route
