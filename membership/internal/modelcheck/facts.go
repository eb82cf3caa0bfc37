package modelcheck

import (
	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// factsOf returns the input of the real rules at node i.
func (w *world) factsOf(i uint8) *admission.Facts {
	n := &w.s.node[i]
	// A node that has left stays out until it restarts. The model does not record restarts, and lets
	// the node return at once, except in a scope that has none and depends on that.
	staysOut := w.scope.Apart && w.scope.Crash == 0 && w.alone(i) && n.past != 0
	past := w.realPast(exit{n.past, n.left, n.pastEpoch})
	past.Arrival = n.arrival
	return &admission.Facts{
		View: vantage{w, n}, ID: keyName(i), Ring: w.identity(n.ringIDs, n.epoch), Epoch: w.realEpoch(n.epoch), Policy: w.policy,
		Past: past, Alone: w.alone(i), Leaving: n.leaving, Full: w.full(i), Readmit: true,
		StaysOut: staysOut || w.staysOut(i),
	}
}

// A vantage implements [admission.View] for one node.
type vantage struct {
	*world
	node *node
}

func (v vantage) Entry(id string) *placement.Entry {
	if id == placement.Config {
		return v.settings
	}
	return v.entries[v.node.table[keyOf(id)]]
}

func (v vantage) Known(id string) *placement.Entry                { return v.Entry(id) }
func (v vantage) Authorized(*placement.Entry) bool                { return true }
func (v vantage) Census(string, admission.Homes) admission.Census { return admission.Census{} }

func (v vantage) Peer(id string) admission.Peer {
	bit := uint8(1) << keyOf(id)
	return admission.Peer{Unrelated: v.node.ringIDs&v.senderIDs == 0, Seen: v.node.met&bit != 0, Requested: v.node.asks&bit != 0}
}

// invitation returns the invitation in a message.
func (w *world) invitation(e envelope, meeting, explicit bool) admission.Invitation {
	return admission.Invitation{
		From: keyName(e.from), Ring: w.identity(e.ringIDs, 0), Epoch: w.realEpoch(e.epoch), Reserved: w.reserved(lineage{e.ringIDs, w.s.adoptions}),
		Self: w.entries[e.self], Peer: w.entries[e.entry], Standalone: e.self == 0, Meeting: meeting, Explicit: explicit,
	}
}

// memo returns compute(), and remembers it under k.
func memo[K comparable, V any](known *map[K]V, k K, compute func() V) V {
	v, ok := (*known)[k]
	if !ok {
		if *known == nil {
			*known = make(map[K]V)
		}
		v = compute()
		(*known)[k] = v
	}
	return v
}

func (b *book) identity(ringIDs, epoch uint16) message.Identity {
	ids := memo(&b.identities, ringIDs, func() (ids []uint64) {
		for id := range uint64(ringsMax) {
			if ringIDs&(1<<id) != 0 {
				ids = append(ids, id)
			}
		}
		return ids
	})
	return message.Identity{RingIDs: ids, Epoch: b.epochID(epoch)}
}

func (b *book) epochID(number uint16) uint64 {
	e := b.epochs[number]
	return uint64(e.count)<<32 | uint64(e.by)<<16 | uint64(number)
}

func (b *book) realEpoch(number uint16) *message.Epoch {
	if number == 0 {
		return nil
	}
	return memo(&b.realEpochs, number, func() *message.Epoch {
		e := b.epochs[number]
		return &message.Epoch{ID: b.epochID(number), Parent: b.epochID(e.parent), Tombs: []*placement.Entry{b.entries[e.tomb]}}
	})
}

// An exit holds the fields of a [memory] that make up an [admission.Past].
type exit struct {
	own            eid
	ringIDs, epoch uint16
}

func (b *book) realPast(x exit) admission.Past {
	if x == (exit{}) {
		return admission.Past{}
	}
	return memo(&b.pasts, x, func() admission.Past {
		return admission.Past{Own: b.entries[x.own], RingIDs: b.reserved(lineage{ringIDs: x.ringIDs}), Epoch: b.epochID(x.epoch)}.Restored()
	})
}

// A lineage holds what the entries of some ring IDs show.
type lineage struct {
	ringIDs   uint16
	adoptions [2]adoption
}

// reserved returns the entries of ring IDs.
func (b *book) reserved(l lineage) []*placement.Entry {
	return memo(&b.lineages, l, func() (entries []*placement.Entry) {
		for _, id := range b.identity(l.ringIDs, 0).RingIDs {
			key := message.RingIDKey(id)
			e := b.reserve(key, placement.Op{Reason: placement.Founded})
			for _, a := range l.adoptions {
				if a.ringIDs&(1<<id) != 0 {
					e = placement.Merge(e, b.reserve(key, admission.Adoption{From: b.epochID(a.from), To: b.epochID(a.to)}.Op("")))
				}
			}
			entries = append(entries, e)
		}
		return entries
	})
}

// reserve returns an entry with one operation, by a new author.
func (b *book) reserve(key string, op placement.Op) *placement.Entry {
	author := placement.NewAuthor(b.rng)
	return author.Write(start, nil, key, op)
}
