// Package identity tells the nodes of this node's ring from those of other rings.
//
// A peer states its ring as a [Claim], in the handshake and again in its gossip. A [Table] keeps the
// claim of each link, and asks the kernel to review a link whose [Relation] changes.
// [Process.Outranks] decides between two processes of one ring that have the same node ID.
package identity

import (
	"encoding/binary"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/zeebo/xxh3"
)

// A Relation is how a node relates to this node's ring.
type Relation uint8

// The relations.
const (
	Compatible   Relation = iota // in this ring, standalone, or a plain kernel; or this node is standalone
	Unidentified                 // its HELLO will decide
	OtherID                      // in a ring that has no ID in common with this one; a Meet can merge them
	OtherName                    // has another ring name
)

// Foreign reports whether the node is known to belong to another ring.
func (r Relation) Foreign() bool { return r >= OtherID }

// A Claim is a peer's statement of its ring.
type Claim struct {
	name    uint64 // hash of the ring name; 0 if it has none
	ids     []uint64
	partial bool // the ring has more IDs
}

// ClaimOf returns the claim of a member of ring.
func ClaimOf(ring message.Identity) Claim {
	c := Claim{ids: ring.RingIDs}
	if ring.Name != "" {
		c.name = max(xxh3.HashString(ring.Name), 1)
	}
	return c
}

// WithoutIDs returns a claim of the ring's name alone.
func (c Claim) WithoutIDs() Claim { return Claim{name: c.name} }

// relate returns how a node that claims o relates to one that claims c.
func (c Claim) relate(o Claim) Relation {
	switch {
	case slices.ContainsFunc(o.ids, func(id uint64) bool { return slices.Contains(c.ids, id) }):
		return Compatible
	case c.name != 0 && o.name != 0 && c.name != o.name:
		return OtherName
	case len(c.ids) == 0 || len(o.ids) == 0:
		return Compatible
	case o.partial:
		return Unidentified
	}
	return OtherID
}

// The encoding of a claim in a handshake: see docs/internals/protocol.md.
const (
	claimMagic  = "R"
	claimHead   = len(claimMagic) + 1 + 8
	claimIDsMax = 4
)

// Encode returns c as the application data of a handshake.
func (c Claim) Encode() []byte {
	b := append([]byte(claimMagic), byte(min(len(c.ids), 255)))
	b = binary.BigEndian.AppendUint64(b, c.name)
	for _, id := range c.ids[:min(len(c.ids), claimIDsMax)] {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	return b
}

// parseClaim reports false if b is no claim, as from a plain kernel.
func parseClaim(b []byte) (Claim, bool) {
	if len(b) < claimHead || string(b[:len(claimMagic)]) != claimMagic {
		return Claim{}, false
	}
	count := int(b[len(claimMagic)])
	sent := min(count, claimIDsMax)
	if len(b) < claimHead+8*sent {
		return Claim{}, false
	}
	c := Claim{name: binary.BigEndian.Uint64(b[claimHead-8:]), partial: count > sent}
	for i := range sent {
		c.ids = append(c.ids, binary.BigEndian.Uint64(b[claimHead+8*i:]))
	}
	return c, true
}
