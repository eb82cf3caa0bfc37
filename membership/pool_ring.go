package membership

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
	"github.com/clusterluck/clusterluck/membership/internal/replica"
)

// Ring returns the ring of the pool's members, with the weights, zones and layout of [Cluster.Ring]. It
// omits those that are down or stopped, and is empty on a node that is [Cluster.Out].
//
// Ring returns the same snapshot, without allocating, until the ring changes. To follow the changes,
// wait on [Cluster.Updated], and compare the pointers.
func (p *Pool) Ring() *hashring.Snapshot {
	r := &p.ring
	if last := r.last.Load(); last != nil && last.of == p.c.view.Load() {
		return last.ring
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	v, old := p.c.view.Load(), new(view)
	if last := r.last.Load(); last != nil && !last.late && last.of.settings == v.settings {
		old = last.of
	} else {
		r.ring, _ = hashring.New(ringOptions(v.settings)) // members validate the settings
	}

	err := r.ring.Update(func(tx *hashring.Tx) error { return p.change(tx, old, v) })
	if err != nil { // unexpected, as in ringCache.follow
		p.c.log.Error("failed to apply membership change to the ring", "pool", p.name, "err", err)
	}
	next := &placed{of: v, ring: r.ring.Snapshot(), late: err != nil}
	r.last.Store(next)
	return next.ring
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
	if v.out || !heard || v.down(id) || !bytes.Contains(rec.Meta, []byte(key)) {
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
