package membership

import (
	"reflect"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/core"
)

// A Replica is a process that has registered in the store of this node's entities.
type Replica struct {
	// ID is its node ID, and Addr its advertised address.
	ID, Addr string
	// Kinds lists the kinds of entity that it hosts.
	Kinds []string
	// Unreachable reports that it has kept renewing its registration without being a live member, so
	// it has neither just started nor died.
	Unreachable bool
}

// ReportReplicas replaces the list of registered replicas, in the background. Package service calls
// it. The caller must not modify the list afterward.
func (c *Cluster) ReportReplicas(replicas []Replica) {
	c.do(func(g *gossip, _ time.Time) {
		if g.replicas != nil && reflect.DeepEqual(*g.replicas, replicas) {
			return
		}
		g.replicas = &replicas
		if client, ok := g.machine.(*core.Client); ok {
			// The replicas are its seeds, and found a new ring once all of the old one have died.
			client.TrustSeeds()
			g.seeds.Hurry(false) // ends the backoff: trackContact restarts a search that is still needed
		}
	})
}

// Separated returns the registered replicas that are not live members of this node's ring. They may
// be serving the same keys. [Cluster.Updated] signals a change. The caller must not modify their Kinds.
func (c *Cluster) Separated() (separated []Replica) {
	v := c.view.Load()
	if v.replicas == nil {
		return nil
	}
	for _, r := range *v.replicas {
		if r.ID != c.cfg.ID && (v.alone || !v.has(r.ID) || v.down(r.ID)) {
			separated = append(separated, r)
		}
	}
	return separated
}

// unreachableReplicas returns the value of State.UnreachableReplicas.
func (c *Cluster) unreachableReplicas() string {
	var names []string
	for _, r := range c.Separated() {
		if r.Unreachable {
			names = append(names, r.ID+"@"+r.Addr)
		}
	}
	return strings.Join(names, ", ")
}
