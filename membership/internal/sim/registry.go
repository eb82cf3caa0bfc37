package sim

import (
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/sim/world"
)

// The pace of the registry, as in package service.
const (
	beatEvery   = 5 * second
	strikeAfter = 6 // consecutive beats of one observer
)

// A registry is the record through which the pods of the [Database] platform find and evict each
// other. It lists them in order of arrival.
type registry []*registration

type registration struct {
	host   *world.Host
	missed map[*world.Host]int // by observer: its consecutive beats since this pod's last
}

func (l registry) index(node string) int {
	return slices.IndexFunc(l, func(e *registration) bool { return e.host.Node == node })
}

// reachesDatabase reports whether no outage affects a host now.
func (r *Run) reachesDatabase(h *world.Host) bool {
	now := r.world.Now()
	return !slices.ContainsFunc(r.plan.Steps, func(s Step) bool {
		return s.Do == Outage && s.N>>h.Index&1 == 1 && s.At <= now && now < s.At+s.For
	})
}

// beat runs one round of a pod, and schedules the next.
func (r *Run) beat(h *world.Host) {
	if !slices.Contains(r.slots, h) {
		return
	}
	drift := time.Duration(h.Index%8) * second / 16 // varies the order of the pods' beats
	r.world.Wake(r.world.Now()+beatEvery+drift, alarm(h.Index, beats))
	switch {
	case h.Stalled():
	case !r.reachesDatabase(h):
		for _, e := range r.registry {
			delete(e.missed, h) // an outage proves nothing about the others
		}
	default:
		listed := r.registry.index(h.Node) >= 0
		r.renew(h)
		if listed {
			r.evictStruck(h)
		}
		r.meetEarlier(h)
	}
}

// renew registers a pod, and strikes those that are silent in the database and on the network.
func (r *Run) renew(h *world.Host) {
	if r.registry.index(h.Node) < 0 {
		r.registry = append(r.registry, &registration{h, make(map[*world.Host]int)})
	}
	for _, e := range r.registry {
		e.missed[h]++
	}
	clear(r.registry[r.registry.index(h.Node)].missed)
	r.registry = slices.DeleteFunc(r.registry, func(e *registration) bool { return e.missed[h] > strikeAfter && !r.seesAlive(h, e.host) })
}

func (r *Run) unregister(h *world.Host) {
	if i := r.registry.index(h.Node); i >= 0 && r.reachesDatabase(h) {
		r.registry = slices.Delete(r.registry, i, i+1)
	}
}

// evictStruck makes a pod evict the members that are not registered.
func (r *Run) evictStruck(h *world.Host) {
	v := &r.views[h.Index]
	var struck []string
	for e := range v.node.Members() {
		if r.registry.index(e.Key()) < 0 {
			struck = append(struck, e.Key())
		}
	}
	if len(struck) > 0 {
		r.world.Do(h, func(_ world.Process, now time.Time, out *effect.Output) {
			v.waiting[v.node.Evict(now, struck, out)] = Step{Do: Remove, Host: h.Index, Other: h.Index}
		})
	}
}

// meetEarlier makes a pod meet the first one that registered before it, answers, and is not alive in
// its ring. An evicted pod also tries the later ones, and otherwise founds a ring.
func (r *Run) meetEarlier(h *world.Host) {
	v := &r.views[h.Index]
	if len(v.waiting) > 0 {
		return
	}
	candidates := r.registry
	if !v.node.Evicted() {
		candidates = candidates[:candidates.index(h.Node)]
	}
	for _, e := range candidates {
		if to, _ := r.world.At(h, e.host.Addr); to != nil && to != h && !r.seesAlive(h, to) {
			r.command(h, Step{Do: Meet, Host: h.Index, Other: to.Index})
			return
		}
	}
	if v.node.Evicted() {
		r.command(h, Step{Do: Insert, Host: h.Index, Other: h.Index})
	}
}

// seesAlive reports whether h lists o, and has a record of it that is not down.
func (r *Run) seesAlive(h, o *world.Host) bool {
	rec, ok := r.views[h.Index].node.Records().Get(o.Node)
	return ok && rec.Status < liveness.Down && r.lists(h, o)
}
