package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// churnPods is the number of nodes that a Churn step replaces.
const churnPods = 4

// drawCollection turns on the collection of tombstones in a third of the plans of timed steps,
// and in half of the deployments, which also get a Churn step. It has a random source of its own.
func drawCollection(p *Plan) {
	d := drawer{rand.New(rand.NewPCG(p.Seed, 0x636875726e))}
	if p.Slots == 0 && !d.chance(33) || p.Slots > 0 && !d.chance(50) {
		return
	}
	p.Core.ForgetAfter = second/4 + d.upTo(4*second)
	if p.Slots > 0 {
		host := d.IntN(p.Slots)
		p.Steps = slices.Insert(p.Steps, d.IntN(len(p.Steps)+1), Step{Do: Churn, Host: host, Other: host, N: d.IntN(16), For: d.upTo(4 * second)})
		for i := range p.Steps {
			p.Steps[i].Number = i
		}
		for i := range churnPods {
			p.Hosts = append(p.Hosts, Host{Node: fmt.Sprintf("p%02d", i), NoDisk: !p.Core.Durable, Skew: d.skew(), Join: p.Hosts[0].Join, Spare: true})
		}
	}
	if d.chance(70) { // a clock that is far ahead postpones collection beyond the run
		for i := range p.Hosts {
			p.Hosts[i].Skew.Offset /= 1000
		}
	}
	if d.chance(10) {
		p.Hosts[d.IntN(len(p.Hosts))].Abstains = true
	}
}

// churn replaces some nodes by nodes with new IDs. Then the node of s.Host, and the first one
// that was replaced, start from the disks that they had at the beginning.
func (r *Run) churn(s Step) {
	kept, first := r.slots[s.Host], r.slots[(s.Host+1)%len(r.slots)]
	keptDisk, _ := kept.Disk.State()
	firstDisk, _ := first.Disk.State()
	for i := range churnPods {
		slot := (s.Host + 1 + i%(len(r.slots)-1)) % len(r.slots)
		old := r.slots[slot]
		c := r.plan.Core
		if evicted := i == 0 && c.RemoveDownAfter > 0 && Manner(s.N)&Graceful != 0; evicted {
			r.stop(Graceful, old)
			r.await(c.RemoveDownAfter+30*second, func() bool { return !r.lists(kept, old) })
		} else {
			r.succeed(old, Step{Do: Leave, Other: old.Index})
			r.stop(Manner(s.N)&PowerLoss, old)
		}
		r.fill(slot, 0)
		r.publish(s.For)
		r.awaitCluster(mergesIn)
		r.pass(r.world.Now() + 3*c.ForgetAfter)
	}
	if kept.Disk.None || r.failure != nil {
		return
	}
	current := slices.DeleteFunc(slices.Clone(r.slots), func(h *world.Host) bool { return h == kept })
	restored := r.world.Now()
	r.stop(0, kept)
	kept.Disk.Put(keptDisk)
	first.Disk.Put(firstDisk)
	r.start(kept)
	r.start(first)
	r.awaitCluster(mergesIn)
	r.pass(r.world.Now() + 5*second)
	r.command(first, Step{Do: Leave, Host: first.Index, Other: first.Index}) // it may have been readmitted
	r.await(15*second, func() bool { return !r.waiting() })
	r.stop(0, first)
	r.awaitCluster(mergesIn)
	for _, h := range current {
		if r.views[h.Index].exited > restored {
			r.fail(Survives, "%s gave up its ring for that of an old disk", h.Node)
		}
	}
}

// watchEpoch checks a node that has entered another epoch. Only the tombstones of nodes that left
// or were evicted may be collected (I4), and nothing that they superseded may remain (I3).
func (r *Run) watchEpoch(h *world.Host, v *view) {
	epoch := v.node.Epoch()
	if epoch == nil || epoch == v.epoch {
		return
	}
	if r.epochs[epoch.ID] == nil {
		r.epochs[epoch.ID] = epoch
		r.epochBegan = r.world.Now()
		r.fork.collections = append(r.fork.collections, r.epochBegan)
		r.Stats.Collections++
		r.world.Logf("          epoch %s begins:%s", sayEpoch(epoch), sayAll(epoch.Tombs, sayEntry))
		for _, t := range epoch.Tombs {
			for _, op := range t.Ops() {
				if op.Reason == placement.Removed || t.Present(placement.AddWins) {
					r.fail(NothingLost, "%s collected %s", h.Node, sayEntry(t))
				}
			}
		}
		for i, o := range r.plan.Hosts {
			if o.Abstains && o.Node != h.Node && r.lists(h, r.world.Hosts()[i]) && !r.hadDuplicate(r.world.Hosts()[i]) && !o.Duplicate && !o.Foreign {
				r.fail(NothingLost, "%s collected without the vote of %s", h.Node, o.Node)
			}
		}
	}
	for e := range v.node.Entries().All() {
		r.checkCollected(h, v, e)
	}
}

// checkCollected checks that an entry holds no operation that a collected tombstone superseded
// (I3).
func (r *Run) checkCollected(h *world.Host, v *view, e *placement.Entry) {
	for epoch := v.node.Epoch(); epoch != nil; epoch = r.epochs[epoch.Parent] {
		if t := tombOf(epoch, e.Key()); t != nil && t.Supersedes(e) {
			r.failFor(e.Key(), NoReturn, "%s has %s, although %s was collected", h.Node, sayEntry(e), sayEntry(t))
		}
	}
}

func tombOf(epoch *message.Epoch, id string) *placement.Entry {
	if i := slices.IndexFunc(epoch.Tombs, func(t *placement.Entry) bool { return t.Key() == id }); i >= 0 {
		return epoch.Tombs[i]
	}
	return nil
}

// collects reports whether the node's last step began an epoch in which all of old is collected.
func (v *view) collects(old *placement.Entry) bool {
	epoch := v.node.Epoch()
	return epoch != nil && epoch != v.epoch && tombOf(epoch, old.Key()).Context().Descends(old.Context())
}

// forgets reports whether the node's last step began an epoch without an entry for id, which deletes its
// record. The rest of the message that brought the epoch may have added an entry, as any later message could.
func (v *view) forgets(id string) bool {
	if entry, ok := v.entries.Get(id); ok {
		return v.collects(entry)
	}
	return v.node.Epoch() != v.epoch
}

// collected reports whether any ring has collected an operation.
func (r *Run) collected(w *written) bool {
	for _, epoch := range r.epochs {
		if tombOf(epoch, w.key).Context().Covers(w.dot) {
			return true
		}
	}
	return false
}

// collectedBefore reports whether one of the collections that led to an epoch has deleted an operation.
func (r *Run) collectedBefore(epoch *message.Epoch, w *written) bool {
	for ; epoch != nil; epoch = r.epochs[epoch.Parent] {
		if tombOf(epoch, w.key).Context().Covers(w.dot) {
			return true
		}
	}
	return false
}

// epochOf returns the epoch that a message invites its receiver into, or nil.
func epochOf(m message.Message) *message.Epoch {
	switch m := m.(type) {
	case *message.Meet:
		return m.Epoch
	case *message.Welcome:
		return m.Epoch
	}
	return nil
}

// awaitCollection waits until no ring holds a tombstone beyond its retention, unless one of its
// members cannot vote (I24).
func (r *Run) awaitCollection() {
	if r.plan.Core.ForgetAfter == 0 {
		return
	}
	if _, in := r.await(healsIn, func() bool { return r.overdue() == "" }); !in {
		r.fail(Collects, "%s", r.overdue())
	}
}

// overdue describes a tombstone that should have been collected. It is empty if there is none.
func (r *Run) overdue() string {
next:
	for _, h := range r.members() {
		n := r.views[h.Index].node
		now := h.Clock()
		for e := range n.Members() {
			i := slices.IndexFunc(r.world.Hosts(), func(o *world.Host) bool { return o.Node == e.Key() && o.Running() && r.sameRing(h, o) })
			if i < 0 || r.plan.Hosts[i].Abstains {
				continue next
			}
			if t := r.world.Hosts()[i].Clock(); t.Before(now) {
				now = t
			}
		}
		for e := range n.Entries().All() {
			if age := now.Sub(placement.Time(e.Latest())); e.Collectable() && age > 2*r.plan.Core.ForgetAfter {
				return fmt.Sprintf("%s still has %s after %v", h.Node, sayEntry(e), age.Round(time.Second))
			}
		}
	}
	return ""
}

// collectionTraffic bounds the messages of some collections, and of the votes that members
// repeat while they wait for one.
func (r *Run) collectionTraffic(collections, rounds int) uint64 {
	if r.plan.Core.ForgetAfter == 0 {
		return 0
	}
	members := len(r.members())
	return uint64(members * members * (rounds/32 + 12*(collections+1)))
}
