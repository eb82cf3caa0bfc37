package liveness

import (
	"encoding/hex"
	"math/rand/v2"
	"time"

	"github.com/zeebo/xxh3"
)

// A UID names one process identity, whatever its node is called.
type UID [16]byte

// String returns the UID in hexadecimal.
func (u UID) String() string { return hex.EncodeToString(u[:]) }

// A Status says what members hold of a node.
type Status uint8

// Statuses. Of equal incarnations the greater wins.
const (
	Alive   Status = iota // it says so, and nobody objects
	Suspect               // it does not answer some member
	Down                  // it had time to object, or its machine refuses connections
	Left                  // it said that it ends; nothing but a new epoch follows
)

// String returns the status in lower case.
func (s Status) String() string {
	if s > Left {
		return "unknown"
	}
	return [...]string{"alive", "suspect", "down", "left"}[s]
}

// A Rec is what is known of a node. It must not be changed once others have it.
type Rec struct {
	Node   string
	UID    UID
	Born   uint64 // when its process began, in milliseconds since 1970 by its own clock
	Epoch  uint64 // grows whenever the node begins anew
	Inc    uint32 // grows within an epoch, when the node objects or changes what follows
	Status Status
	Addr   string // where it listens
	Zone   string // what it fails together with
	Meta   []byte // for the users of the cluster
}

// Boot returns the record that a node begins a life with, after what it remembers of
// the last one: an empty Rec but for its Node, if nothing. The epoch is the time,
// lest a node without a disk begin below its former self. If it does, because a
// clock was wrong, it hears of that self and goes above it.
func Boot(now time.Time, last Rec, rng *rand.Rand) Rec {
	ms := uint64(max(now.UnixMilli(), 1))
	last.Born, last.Epoch, last.Inc, last.Status = ms, max(last.Epoch+1, ms), 0, Alive
	if last.UID == (UID{}) {
		for i := range last.UID {
			last.UID[i] = byte(rng.Uint32())
		}
	}
	return last
}

// Key returns the node's id.
func (r *Rec) Key() string { return r.Node }

// Hash sums up the record.
func (r *Rec) Hash() uint64 {
	var room [256]byte
	return xxh3.Hash(AppendRec(room[:0], r))
}

// Newer reports whether r wins over o, a record of the same node. The order is
// total: by epoch, by process, by whether the process left, by incarnation, by
// status. Records that are still equal differ only if somebody lies or a disk was
// copied; their hashes then decide, so that all members decide alike.
func (r *Rec) Newer(o *Rec) bool {
	switch {
	case r.Epoch != o.Epoch:
		return r.Epoch > o.Epoch
	case r.UID != o.UID:
		return string(r.UID[:]) > string(o.UID[:])
	case (r.Status == Left) != (o.Status == Left):
		return r.Status == Left
	case r.Inc != o.Inc:
		return r.Inc > o.Inc
	case r.Status != o.Status:
		return r.Status > o.Status
	}
	return r.Hash() > o.Hash()
}

// sameLife reports whether two records are of one process between two beginnings.
func (r *Rec) sameLife(o *Rec) bool { return r.Epoch == o.Epoch && r.UID == o.UID }

// Restates reports whether r differs from o at most in incarnation and status, as a suspicion
// or a refutation does.
func (r *Rec) Restates(o *Rec) bool { return r.sameLife(o) && sameWords(r, o) }

// as returns the record with another status.
func (r *Rec) as(s Status) *Rec {
	c := *r
	c.Status = s
	return &c
}
