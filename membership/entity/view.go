package entity

import (
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
)

// A view is the placement of one kind, as one node sees it. It is immutable.
type view struct {
	// ring holds the ready hosts that are not down or stopped, each with its instance as
	// metadata. It is empty on a node that is out.
	ring *hashring.Snapshot

	// id identifies the cluster's ring, the reduced one, and the members that are not down
	// or stopped: hosts with the same ID survey the same members. IDs have no order and can
	// recur.
	id [32]byte

	peers      map[string]membership.Status // the other members that are not down or stopped
	down       map[string]string            // the members that are down, with the instance that each announced, if any
	alone, out bool
	minority   bool            // fewer than MinMembers are live
	outdated   <-chan struct{} // the result of Cluster.Updated that the view belongs to
}

// newView computes the current view. It reuses the ring of last, which may be nil, if the
// hosts are the same, and then costs O(members).
func newView(c *membership.Cluster, kind string, last *view) *view {
	for {
		v := &view{outdated: c.Updated(), peers: make(map[string]membership.Status), down: make(map[string]string)}
		full, members := c.Ring(), c.Members()
		v.alone, v.out, v.minority = c.Alone(), c.Out(), errors.Is(c.CheckRouting(), membership.ErrTooFewMembers)
		if c.Updated() != v.outdated {
			continue // the reads may belong to different states
		}
		var hosts []hashring.Node
		var live []byte
		for _, m := range members {
			instance := hostmeta.Instance(m.Meta, kind)
			if m.Status == membership.StatusDown {
				v.down[m.ID] = instance
			}
			if m.Status == membership.StatusDown || m.Status == membership.StatusStopped {
				continue
			}
			if live = appendString(live, m.ID); m.ID != c.ID() {
				v.peers[m.ID] = m.Status
			}
			if n, ok := full.Get(m.ID); ok && instance != "" && !v.out {
				n.Meta = instance
				hosts = append(hosts, n)
			}
		}
		if last != nil && last.ring.Options() == full.Options() && slices.Equal(hosts, slices.Collect(last.ring.Nodes())) {
			v.ring = last.ring
		} else if ring, err := hashring.New(full.Options(), hosts...); err == nil {
			v.ring = ring.Snapshot()
		} else {
			panic(err) // a subset of a valid ring is valid
		}
		all, ready := full.Fingerprint(), v.ring.Fingerprint()
		v.id = sha256.Sum256(slices.Concat(all[:], ready[:], live))
		return v
	}
}

// owner returns the host that owns key, or "" if there are no hosts.
func (v *view) owner(key string) string {
	id, _ := v.ring.Owner(key)
	return id
}

// announced returns the instances of the hosts, including those that are down, by node ID.
func (v *view) announced() map[string]string {
	instances := maps.Clone(v.down)
	for n := range v.ring.Nodes() {
		instances[n.ID] = n.Meta
	}
	return instances
}

// A backoff is the current delay of an exponential backoff with jitter. The zero value
// starts at about a millisecond.
type backoff time.Duration

// wait blocks for the next delay, of at most limit, or until wake is closed. It reports
// false if ctx is done.
func (b *backoff) wait(ctx context.Context, limit time.Duration, wake <-chan struct{}) bool {
	d := min(max(2*time.Duration(*b), time.Millisecond), limit)
	*b = backoff(d)
	t := time.NewTimer(d/2 + rand.N(d/2))
	defer t.Stop()
	select {
	case <-t.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// pollMax is the longest delay between attempts while calls may be waiting.
const pollMax = 100 * time.Millisecond
