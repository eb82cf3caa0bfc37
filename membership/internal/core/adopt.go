package core

import (
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// An adoption records that a ring took over the later epoch of an unrelated ring, in order to
// merge with it. The collections that it skipped deleted none of its entries, so its other
// members follow with their tables.
//
// It is an operation on the entry of each of the ring's IDs. Every Meet or Welcome that shows
// a member a common ring ID therefore shows it the adoption too.
type adoption struct{ from, to uint64 } // epoch IDs

const adoptionLen = 16

func (a adoption) encode() string {
	return string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, a.from), a.to))
}

// adoptions returns the adoptions in the entry of a ring ID.
func adoptions(e *placement.Entry) (all []adoption) {
	for _, op := range e.Ops() {
		if field := []byte(op.More.Get(placement.FieldAdoption)); len(field) == adoptionLen {
			all = append(all, adoption{binary.BigEndian.Uint64(field), binary.BigEndian.Uint64(field[8:])})
		}
	}
	return all
}

// covers reports whether a member in the given epoch can follow the adoption. It may be one
// collection behind, because the adopter has restored the tombstones of that one.
func (a adoption) covers(epoch uint64) bool {
	return a.to > epoch && Collections(a.from) <= Collections(epoch)+1
}

// reach returns the latest epoch to which the adoptions in the entry of a ring ID lead from another.
func reach(e *placement.Entry, epoch uint64) uint64 {
	all := adoptions(e)
	for {
		i := slices.IndexFunc(all, func(a adoption) bool { return a.covers(epoch) })
		if i < 0 {
			return epoch
		}
		epoch = all[i].to
	}
}

// adopted reports whether adoptions lead to the epoch of an invitation, or to the epoch before it.
// That must hold for every common ring ID: the history of any other may include real collections.
func (n *Node) adopted(in invitation) bool {
	common := false
	for _, e := range in.ringIDs {
		if !n.ring.sharesID(Identity{}.with([]*placement.Entry{e})) {
			continue
		}
		to := reach(e, n.ring.Era)
		if to == n.ring.Era || Collections(in.epoch.id()) > Collections(to)+1 {
			return false
		}
		common = true
	}
	return common
}

// adoptEpoch enters the later epoch of a ring that this one is merging with, and keeps the tables.
func (n *Node) adoptEpoch(now time.Time, in invitation, out *Output) {
	own := ringIDsOf(&n.table)
	if n.ring.sharesID(in.ring) {
		n.mergeRingIDs(now, in.ringIDs, out) // they hold the adoption, which this node must pass on
	}
	for _, e := range own {
		n.recordAdoption(now, e.Key(), adoption{n.ring.Era, in.epoch.ID}, out)
	}
	n.undoCollection(now, out)

	// A node that the other ring has forgotten may be a member of this one.
	shared := slices.DeleteFunc(slices.Clone(in.epoch.Tombs), func(t *placement.Entry) bool {
		e := n.entry(t.Key())
		return t.Hash() != e.Hash() && !t.Supersedes(e)
	})
	n.advance(now, in.epoch, shared, out)
}

// recordAdoption adds a to the entry of a ring ID, unless that already leads out of the epoch.
// The operation need not be saved first, because its author is never used again.
func (n *Node) recordAdoption(now time.Time, key string, a adoption, out *Output) {
	recorded := slices.ContainsFunc(adoptions(n.entry(key)), func(o adoption) bool { return o.covers(a.from) })
	if recorded || !strings.HasPrefix(key, ringIDPrefix) {
		return
	}
	author := placement.NewAuthor(n.rng) // so that it supersedes no other operation
	op := placement.Op{Reason: placement.Founded, By: n.id}
	op.More = op.More.With(placement.FieldAdoption, a.encode())
	n.take(now, author.Write(now, nil, key, op), PassAll, "", out)
}
