package route

import (
	"slices"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/roster"
)

// This file describes the processes outside the ring that write a kind's keys.

// Separated implements commit.Writers.
func (r *Router) Separated() bool { return r.Placement().Separated }

// Replica implements commit.Writers.
func (r *Router) Replica() bool { return r.cluster.State().Registered }

// ForeignWrites implements commit.Writers. The last separated instance leaves stale states behind when it stops
// or joins the ring, and so does an erasure through the store.
func (r *Router) ForeignWrites() uint64 {
	return r.Placement().reunions + r.lastRoster().Erasures(r.kind)
}

// FollowRoster gives the router the readings of its node's heartbeats in the store.
func (r *Router) FollowRoster(l *roster.Latest) { r.roster.Store(l) }

func (r *Router) lastRoster() roster.Record {
	if l := r.roster.Load(); l != nil {
		return *l.Load()
	}
	return roster.Record{}
}

// countReunions returns the reunions of p, which follows last. That may be nil.
func countReunions(last, p *Placement) uint64 {
	switch {
	case last == nil:
		return 0
	case last.Separated && !p.Separated:
		return last.reunions + 1
	}
	return last.reunions
}

// hasSeparatedHost reports whether a registered process outside the node's ring may be running the handlers of a kind.
func hasSeparatedHost(c *membership.Cluster, kind string, replicas roster.Record) bool {
	return slices.ContainsFunc(c.Separated(), func(r membership.Replica) bool {
		startsOrDrains := len(r.Kinds) == 0 && !replicas.HasNoHosts(r.ID)
		mayHost := startsOrDrains || slices.Contains(r.Kinds, kind)
		// A former member has left or died, unless it keeps renewing its registration.
		mayRun := r.Unreachable || len(c.Why(r.ID).Operations) == 0
		return mayHost && mayRun
	})
}
