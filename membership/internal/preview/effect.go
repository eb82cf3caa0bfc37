package preview

import (
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
)

// An Effect is the effect of a change on replicas.
type Effect struct {
	// Replicas describes the store with the most copies, or the whole ring if there is none. It may be nil.
	Replicas *Replicas
	// MissingNodes is the number of further members that the stores would need after a removal. A store needs a
	// member for each copy, and cannot finish its handoff with fewer.
	MissingNodes int
	// NoMajority is the largest share of a store's keys that have no running majority, and from which the change
	// removes a replica that is down. Only an accepted loss would bring them back.
	NoMajority float64
	// UnavailableStores lists the results of [Unavailable] from which the change removes a node.
	UnavailableStores []string
}

// OnReplicas returns the effect of the changes x on the replicas of keys. copies is the replication factor that the
// ring's layout records, which applies only if no store has its own.
//
// A store does not use the whole ring. It has the members that run it, and every node that x inserts is assumed to run
// it too.
func (x Changes) OnReplicas(ring *hashring.Snapshot, copies int, stores []Store, members []membership.Member) (e Effect, err error) {
	removed := func(m membership.Member) bool { return slices.Contains(x.Remove, m.ID) }

	// A store whose nodes are all down cannot report, and is known only because their metadata announces it. Note each
	// such store from which x removes a node.
	announcers := Announcers(members)
	for _, name := range Unavailable(members, stores) {
		// The store's replication factor is unknown, and the layout's would mislead. 0 means that none is known.
		copies = 0
		if slices.ContainsFunc(announcers[name], removed) {
			e.UnavailableStores = append(e.UnavailableStores, name)
		}
	}

	// Check every store for the dangers of a removal. Also find the store with the most copies, which e.Replicas
	// describes. Without a store, e.Replicas describes the whole ring.
	down := notRunning(members)
	shownRing, shownRule, mostCopies := ring, hashring.RuleZone, 0
	for _, s := range stores {
		if s.Copies == 0 { // the store was never created
			continue
		}

		// before is the store's part of the ring: its nodes before and after any handoff in progress, and the members
		// that run it. x.within omits the changes to other members.
		before, err := subring(ring, slices.Concat(s.Nodes, s.NextNodes, s.Runners))
		if err != nil {
			return e, err
		}
		if s.copies() > mostCopies { // s.copies is the replication factor after any handoff in progress
			shownRing, shownRule, mostCopies = before, s.rule(), s.copies()
		}
		if err := e.addRemoval(x.within(before, ring), before, s, down); err != nil {
			return e, err
		}
	}

	// Describe the replicas. Copies returns the largest factor of the stores, or copies if no store has one.
	delta, err := x.within(shownRing, ring).Delta(shownRing)
	if err == nil {
		e.Replicas, err = replicasOf(delta, Copies(copies, stores), shownRule, down)
	}
	return e, err
}

// notRunning returns the IDs of the members that are neither alive nor suspect.
func notRunning(members []membership.Member) (ids []string) {
	for _, m := range members {
		if m.Status != membership.StatusAlive && m.Status != membership.StatusSuspect {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// within returns x without its changes to the members of a ring that are not in part.
func (x Changes) within(part, ring *hashring.Snapshot) Changes {
	outside := func(id string) bool { return ring.Has(id) && !part.Has(id) }
	nodeOutside := func(n hashring.Node) bool { return outside(n.ID) }
	x.Insert = slices.DeleteFunc(slices.Clone(x.Insert), nodeOutside)
	x.Update = slices.DeleteFunc(slices.Clone(x.Update), nodeOutside)
	x.Remove = slices.DeleteFunc(slices.Clone(x.Remove), outside)
	return x
}

// addRemoval adds the dangers of the removals in x for the store s to e. before is the ring of the store's members, and
// down lists the members that are not running.
func (e *Effect) addRemoval(x Changes, before *hashring.Snapshot, s Store, down []string) error {
	if len(x.Remove) == 0 {
		return nil
	}
	after, err := x.Apply(before)
	if err != nil {
		return err
	}

	// s.copies is the replication factor after any handoff in progress, which is what the remaining members must hold.
	e.MissingNodes = max(e.MissingNodes, s.copies()-after.Len())

	// Until a handoff in progress ends, the keys are on the store's old nodes, s.Nodes, with the old factor, s.Copies. If
	// none of those nodes is still in the ring, x cannot remove a replica.
	holders, err := subring(before, s.Nodes)
	if err != nil || holders.Len() == 0 {
		return err
	}
	ranges, err := holders.ReplicaRanges(s.Copies, s.rule())
	if err != nil {
		return err
	}

	// Add up the share of the keys that lack a running majority, and lose a replica that could have restored it.
	share := 0.0
	for r, replicas := range ranges {
		if x.abandonsMajority(replicas, s.Copies, down) {
			share += float64(r.Len()) / (1 << hashring.PositionBits)
		}
	}
	e.NoMajority = max(e.NoMajority, share)
	return nil
}

// abandonsMajority reports whether a key with the given replicas has no running majority of its copies, and x removes
// one of its replicas that are down. The return of that replica might have restored the majority.
func (x Changes) abandonsMajority(replicas []string, copies int, down []string) bool {
	running, removesDown := 0, false
	for _, id := range replicas {
		switch {
		case !slices.Contains(down, id):
			running++
		case slices.Contains(x.Remove, id):
			removesDown = true
		}
	}
	return removesDown && running <= copies/2
}
