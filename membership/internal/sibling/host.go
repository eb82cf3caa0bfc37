package sibling

import "context"

// A Host is the host of one kind of entity, as its node sees it. S is membership.EntityStats. The
// functions must be safe for concurrent use.
type Host[S any] struct {
	// Stats returns the host's statistics. It must be fast, and its Kind must be unique on the node.
	Stats func() S
	// Drain hands the host's states over to the other hosts, and keeps it from getting new ones. It
	// returns an error if Resume is called meanwhile. It is nil if the host cannot be told to drain.
	Drain func(context.Context) error
	// Resume undoes Drain. It is nil if Drain is.
	Resume func(context.Context) error
	// Awaits reports whether the host's failover delay is running for the member with the given ID,
	// or will start when the host sees it down. It is nil if there is no delay.
	Awaits func(id string) bool
}
