package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// leaveTimeout limits the wait for a departure. Leave gives up on the other members after five
// seconds, so this matters only if the disk hangs.
const leaveTimeout = 10 * time.Second

// A leaver is a node that leaves the ring when it is closed, for --leave-on-exit.
type leaver struct {
	node *membership.Cluster
	log  *slog.Logger
}

// Close leaves the ring and shuts the node down. A departure that fails is logged and is not an
// error, because it is normal when all members exit together.
func (l leaver) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	if _, err := l.node.Leave(ctx); err != nil {
		l.log.Warn("departure not confirmed: other members may list this node until it is evicted or removed", "err", err)
	}
	return l.node.Close()
}
