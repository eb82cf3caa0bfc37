package entity

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
)

// separatedHosts returns the number of instances that host a kind outside the node's ring. One that
// has died counts until its entry expires, because it looks like one that is cut off.
func separatedHosts(c *membership.Cluster, kind string) (n int) {
	for _, r := range c.Separated() {
		if slices.Contains(r.Kinds, kind) {
			n++
		}
	}
	return n
}

// A sharingDetector warns when a standalone host keeps finding that another process has written its
// keys. It is safe for concurrent use.
type sharingDetector struct {
	cluster *membership.Cluster
	log     *slog.Logger

	mu        sync.Mutex
	since     time.Time
	conflicts int // within an hour of since
}

// sharedAfter is the number of conflicts in an hour that a late write or a restart rarely explains.
const sharedAfter = 3

func (d *sharingDetector) noteConflict() {
	if !d.cluster.Alone() || d.cluster.Out() || d.cluster.State().Registered {
		return
	}
	d.mu.Lock()
	if time.Since(d.since) > time.Hour {
		d.since, d.conflicts = time.Now(), 0
	}
	d.conflicts++
	warn := d.conflicts == sharedAfter
	d.mu.Unlock()
	if warn {
		d.log.Warn("another process seems to use this store without being in this node's cluster, so each applies MaxRate and pauses by itself; " +
			"start the replicas with service.Start, or give them seeds: see docs/entities/run-a-service.md")
	}
}
