package core

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/merkle"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// ringIDPrefix starts the key of a table entry that holds a ring ID. The founder of a
// ring writes one random ID. When rings merge, the result has the IDs of all of them;
// an ID is never deleted.
const ringIDPrefix = "$ring:"

// An Identity names the ring that a node is in. Nodes exchange entries only if they
// share a ring ID, so nothing but an explicit Meet merges a node's current ring with
// one that it, or another member, was in before.
type Identity struct {
	Name    string   `cbor:"1,keyasint,omitempty"` // chosen by the operator; rings with different names cannot merge
	RingIDs []uint64 `cbor:"2,keyasint,omitempty"` // ascending; empty if the node is alone
	Era     uint64   `cbor:"3,keyasint,omitempty"` // the ID of the node's [Era]
}

// sharesID reports whether two rings have an ID in common: they are the same ring, or
// have merged.
func (i Identity) sharesID(o Identity) bool {
	return slices.ContainsFunc(i.RingIDs, func(m uint64) bool { return slices.Contains(o.RingIDs, m) })
}

// Identity returns the ring that the node is in. The caller must not modify it.
func (n *Node) Identity() Identity { return n.ring }

// RingOf returns the ring that the sender of m is in, if m states it.
func RingOf(m Message) (Identity, bool) {
	switch m := m.(type) {
	case *Hello:
		return m.Ring, true
	case *Rumor:
		return m.Ring, !m.Out
	case *Items:
		return m.Ring, true
	case *Welcome:
		return Identity{Name: m.Ring}.with(m.RingIDs), true
	}
	return Identity{}, false
}

// CrossesRings reports whether m may pass between nodes of different rings. The other
// messages name no ring, so the driver must discard them on such a link, in both
// directions: a probe would keep a member alive whose ID the foreign node has.
func CrossesRings(m Message) bool {
	switch m.(type) {
	case *Probe, *Sync, *Branches, *Broadcast, *Have, *Want:
		return false
	}
	return true
}

// OtherRing reports that a node of another ring answered at the address of a member.
func (n *Node) OtherRing(now time.Time, node string, out *Output) {
	if n.peers.get(node) != nil {
		n.noteForeign(now, node, "its ID and address are in use by a node of another ring", out)
	}
}

// Greet repeats this node's Hello, which makes the receiver repeat its own.
func (n *Node) Greet(to string, out *Output) { n.greet(to, out) }

// foreign reports whether a ring has another name than this node's.
func (n *Node) foreign(name string) bool {
	return n.ring.Name != "" && name != "" && name != n.ring.Name
}

// foundation returns the first operations of a new ring: its ring ID and its settings.
func (n *Node) foundation() []operation {
	return []operation{
		{id: fmt.Sprintf("%s%016x", ringIDPrefix, n.rng.Uint64()), op: placement.Op{Reason: placement.Founded}},
		{id: placement.Config, op: placement.Op{Reason: placement.Founded, Settings: &n.cfg.Settings}},
	}
}

// ringIDsOf returns the entries of t that are not nodes: the ring IDs, and the settings
// that determine how the other entries are read.
func ringIDsOf(t *placement.Table) (ringIDs []*placement.Entry) {
	for e := range t.All() {
		if !placement.IsNode(e.Key()) {
			ringIDs = append(ringIDs, e)
		}
	}
	return ringIDs
}

// Founded returns the time of the oldest ring ID among the entries, or the zero time if there is none.
func Founded(entries iter.Seq[*placement.Entry]) (founded time.Time) {
	for e := range entries {
		if !strings.HasPrefix(e.Key(), ringIDPrefix) {
			continue
		}
		for _, op := range e.Ops() {
			if op.More.Get(placement.FieldAdoption) == "" {
				founded = earlier(founded, placement.Time(op.At))
			}
		}
	}
	return founded
}

// with returns the identity with further ring IDs.
func (i Identity) with(ringIDs []*placement.Entry) Identity {
	known := slices.Clone(i.RingIDs)
	for _, e := range ringIDs {
		text, ok := strings.CutPrefix(e.Key(), ringIDPrefix)
		ringID, err := strconv.ParseUint(text, 16, 64)
		if ok && err == nil && !slices.Contains(known, ringID) {
			known = append(known, ringID)
		}
	}
	slices.Sort(known)
	return Identity{i.Name, known, i.Era}
}

// moreIDs returns the node's ring IDs that are not among the given entries. It includes those that
// are being saved: the node may already be in their ring's epoch, and must not look unrelated to it.
func (n *Node) moreIDs(ringIDs []*placement.Entry) (more []uint64) {
	if n.Alone() {
		return nil
	}
	all, known := n.ring, Identity{}.with(ringIDs)
	for _, s := range n.writes.staged {
		all = all.with(s.entries)
	}
	for _, id := range all.RingIDs {
		if !slices.Contains(known.RingIDs, id) {
			more = append(more, id)
		}
	}
	return more
}

// noteRingIDs adds ring IDs from the table to the node's identity.
func (n *Node) noteRingIDs(ringIDs []*placement.Entry) {
	before := len(n.ring.RingIDs)
	n.ring = n.ring.with(ringIDs)
	n.moved = n.moved || len(n.ring.RingIDs) > before
}

// addRingIDs adds a member's ring IDs to the node's identity. Their entries may arrive later.
func (n *Node) addRingIDs(o Identity) {
	for _, m := range o.RingIDs {
		if i, ok := slices.BinarySearch(n.ring.RingIDs, m); !ok {
			n.ring.RingIDs = slices.Insert(slices.Clone(n.ring.RingIDs), i, m)
			n.moved = true
		}
	}
}

// greetUnidentified runs after the node has gained ring IDs. It greets the unidentified peers
// again, because they may now share a ring with it.
func (n *Node) greetUnidentified(now time.Time, out *Output) {
	if !n.moved {
		return
	}
	n.moved = false
	n.mergeExit(now, out)
	for _, p := range n.peers.list {
		if p.up && p.unidentified {
			n.greet(p.id, out)
		}
	}
}

// A Roster is a sample of a ring's members: the low 32 bits of the hashes of their IDs.
// Where rings have no names, it distinguishes members that lost their state and formed a
// ring of their own from a separate cluster that reuses a member's ID and address.
type Roster []uint32

const sampleMax = 16

func (n *Node) memberSample() (r Roster) {
	if n.ring.Name != DefaultRing {
		return nil
	}
	for e := range n.Members() {
		if r = append(r, uint32(merkle.Place(e.Key()))); len(r) == sampleMax {
			break
		}
	}
	return r
}

// sampleOf returns the member sample of a Hello, unless it comes from the very process that this node
// lists, which has moved to a ring of a later epoch. The other members are to follow it.
func (n *Node) sampleOf(from string, m *Hello) Roster {
	if r, ok := n.det.Records().Get(from); ok && m.Rec != nil && m.Rec.UID == r.UID && m.Ring.Era > n.ring.Era {
		return nil
	}
	return m.Roster
}

// knowsAll reports whether every node of r is, or was, in this ring.
func (n *Node) knowsAll(r Roster) bool {
	unknown := slices.Clone(r[:min(len(r), sampleMax)])
	for e := range n.table.All() {
		hash := uint32(merkle.Place(e.Key()))
		unknown = slices.DeleteFunc(unknown, func(h uint32) bool { return h == hash })
	}
	return len(unknown) == 0
}
