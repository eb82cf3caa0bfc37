package membership

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// Ring returns the ring of the pool's members, with the weights, zones and layout of [Cluster.Ring]. It is the
// ring by which this node routes the pool's requests. It omits the members that are down, stopped or drained, and
// those that an operator's leave or removal is taking out of the cluster. It is empty on a node that has yet to join
// its cluster, or whose [Cluster.CheckRouting] reports [ErrOut].
//
// A request can still reach another member than the owner in that member's ring: gossip takes time, and a
// sender skips a member that it cannot reach. So a server must accept every key that it receives.
//
// Ring returns the same snapshot, without allocating, until the ring changes. See [Pool.RingChanges].
func (p *Pool) Ring() *hashring.Snapshot {
	// Fast path: the cached ring was built from the current view, last.of. hasNoRing also depends on the seed search,
	// so its result can change while the view stays the same.
	r := &p.ring
	if last, v := r.last.Load(), p.c.view.Load(); last != nil && last.of == v && last.empty == p.hasNoRing(v) {
		return last.ring
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	v := p.c.view.Load()
	last, empty := r.last.Load(), p.hasNoRing(v)

	// Normally, apply only the differences between the cached view and v to r.ring. Start from an empty view and ring
	// instead if nothing is cached, the last update failed, the settings have changed, or the node has gained or lost
	// its ring.
	base := new(view)
	updatable := last != nil && !last.outdated && last.of.settings == v.settings && last.empty == empty
	if updatable {
		base = last.of
	} else {
		r.ring, _ = hashring.New(ringOptions(v.settings)) // members validate the settings
	}

	var err error
	if !empty {
		err = r.ring.Update(func(tx *hashring.Tx) error { return p.change(tx, base, v) })
	}
	if err != nil { // unexpected, because members validate IDs and weights before they apply a change
		p.c.log.Error("failed to apply membership change to the ring", "pool", p.name, "err", err)
	}

	next := &placed{of: v, ring: r.ring.Snapshot(), outdated: err != nil, empty: empty}
	r.last.Store(next)
	return next.ring
}

// hasNoRing reports whether the node routes no request in the view v, because it does not know the pool's members.
func (p *Pool) hasNoRing(v *view) bool { return v.out || p.c.lacksRingIn(v) }

// RingChanges returns an iterator over the changes to [Pool.Ring] that occur after the call. It yields the ring
// before and after each change, so that a server can flush and drop the keys that it no longer owns. Pass the two
// snapshots to [hashring.Diff] to find the keys that moved.
//
// When this node is drained, or leaves the cluster, after does not contain it. A node that is out of the ring can
// reach no store until its service stops, so it should keep its state until then.
//
// A slow consumer never blocks the node. Changes that it missed are coalesced into one, or into none if they
// cancel out. Iteration stops when ctx ends, or when the node is closed and the last change has been yielded.
// The iterator is not safe for concurrent use.
func (p *Pool) RingChanges(ctx context.Context) iter.Seq2[*hashring.Snapshot, *hashring.Snapshot] {
	last := p.Ring()
	return func(yield func(before, after *hashring.Snapshot) bool) {
		// Once the node has closed, one more turn yields the last change.
		for closed := false; ctx.Err() == nil; {
			updated := p.c.Updated() // before Ring, so that no change is missed
			before, after := last, p.Ring()
			last = after

			// A node that joins takes its cluster's layout, but Diff needs the same layout on both sides. So an empty
			// ring gets the layout of the other one.
			switch {
			case before.Len() == 0:
				before = emptyLike(after)
			case after.Len() == 0:
				after = emptyLike(before)
			}
			changed := before != after && !before.Equal(after)
			if changed && !yield(before, after) {
				return
			}
			if closed {
				return
			}

			select {
			case <-updated:
			case <-p.c.server.Done():
				closed = true
			case <-ctx.Done():
			}
		}
	}
}

// change applies the differences between two views to tx. It decodes only the records that differ.
func (p *Pool) change(tx *hashring.Tx, old, v *view) (err error) {
	update := func(id string) {
		if n, ok := p.node(v, id); ok {
			err = errors.Join(err, tx.Set(n))
		} else {
			tx.Remove(id)
		}
	}
	update(p.c.cfg.ID) // a standalone node has no entry
	for was, is := range replica.Diff(old.entries, v.entries) {
		update(cmp.Or(is, was).Key())
	}
	for was, is := range replica.Diff(old.recs, v.recs) {
		update(cmp.Or(is, was).Key())
	}
	return err
}

// node returns a member as a node of the ring, and reports whether it is in the pool.
func (p *Pool) node(v *view, id string) (hashring.Node, bool) {
	key := hostmeta.PoolPrefix + p.name
	rec, heard := v.recs.Get(id)
	hasLeft := id == p.c.cfg.ID && v.hides != nil // its last ring may list it in the pool
	if hasLeft || !heard || v.down(id) || !bytes.Contains(rec.Meta, []byte(key)) {
		return hashring.Node{}, false
	}
	if meta, _ := unmarshalMeta(rec.Meta); meta[key] == "" { // undecodable metadata counts as none
		return hashring.Node{}, false
	}
	if v.alone && id == p.c.cfg.ID {
		return v.nodes(p.c.cfg)[0], true
	}
	e, _ := v.entries.Get(id)
	return v.node(e)
}
