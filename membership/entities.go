package membership

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// EntityStats holds the statistics of one kind of entity on one node. Package
// membership/entity hosts the entities. The counters start at zero with the host.
type EntityStats struct {
	// Kind is the name of the kind.
	Kind string `json:"kind"`
	// Active is the number of entities that have a running server.
	Active int `json:"active"`
	// Dormant is the number of idle entities, which are held as encoded states.
	Dormant int `json:"dormant"`
	// Moving is the number of states now being sent to another host.
	Moving int `json:"moving"`
	// MovedIn is the number of states received from other hosts.
	MovedIn uint64 `json:"moved_in"`
	// MovedOut is the number of states handed off to other hosts.
	MovedOut uint64 `json:"moved_out"`
	// Merged is the number of states that arrived for a key that already had one, as
	// after a partition.
	Merged uint64 `json:"merged"`
	// Discarded is the number of states that were lost on this node, for example because
	// it was removed without draining.
	Discarded uint64 `json:"discarded"`
	// Expired is the number of states dropped because they were unused for too long.
	Expired uint64 `json:"expired"`
	// Conflicts is the number of writes in store mode that lost a compare-and-swap.
	Conflicts uint64 `json:"conflicts"`
	// Refused is the number of calls rejected because they exceeded a limit of the kind.
	// Calls rejected by an entity's full mailbox are added within an eighth of Kind.Idle.
	Refused uint64 `json:"refused"`
}

// ReportEntities adds the result of stats to [Cluster.Entities] until cancel is called.
// Package membership/entity calls it for each host, so programs do not need to.
//
// The function stats must be fast and safe for concurrent use, and its Kind must be
// unique on the node. A call of stats may still be in flight when cancel returns.
func (c *Cluster) ReportEntities(stats func() EntityStats) (cancel func()) {
	r := &c.entities
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sources = append(r.sources, &stats)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.sources = slices.DeleteFunc(slices.Clone(r.sources), func(f *func() EntityStats) bool { return f == &stats })
	}
}

// Entities returns the statistics of each kind of entity that this node hosts, sorted
// by kind.
func (c *Cluster) Entities() []EntityStats {
	var all []EntityStats
	for _, stats := range c.entities.load() {
		all = append(all, (*stats)())
	}
	slices.SortStableFunc(all, func(a, b EntityStats) int { return strings.Compare(a.Kind, b.Kind) })
	return all
}

// Entities calls [Cluster.Entities] on the remote node. A node of a release without
// entities rejects the request, so call it only if [State.EntityKinds] is positive.
func (o Operator) Entities(ctx context.Context) ([]EntityStats, error) {
	return genserver.Call[[]EntityStats](ctx, o.Kernel, o.ref(), cmdEntities, struct{}{})
}

// entityReports holds the functions passed to [Cluster.ReportEntities].
type entityReports struct {
	mu      sync.Mutex
	sources []*func() EntityStats // elements are never overwritten, so readers need no copy
}

func (r *entityReports) load() []*func() EntityStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sources
}
