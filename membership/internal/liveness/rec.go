package liveness

import (
	"encoding/hex"
	"math/rand/v2"
	"time"

	"github.com/zeebo/xxh3"
)

// A UID is a random identity that distinguishes nodes with the same ID.
type UID [16]byte

// String returns the UID in hexadecimal.
func (u UID) String() string { return hex.EncodeToString(u[:]) }

// A Status is a node's liveness, as gossiped among members.
type Status uint8

// The statuses. For equal incarnations, the greater one wins.
const (
	Alive   Status = iota // not suspected
	Suspect               // unresponsive to some member
	Down                  // did not refute in time, or its host refuses connections
	Left                  // shut down gracefully; only a new epoch supersedes this
)

// String returns the status in lower case.
func (s Status) String() string {
	if s > Left {
		return "unknown"
	}
	return [...]string{"alive", "suspect", "down", "left"}[s]
}

// A Rec is a node's liveness record. It must not be modified once it is shared.
type Rec struct {
	Node   string
	UID    UID
	Born   uint64 // when its process started, in Unix milliseconds; after any predecessor that it found; see also [Detector.Admit]
	Epoch  uint64 // increases at every restart or reset
	Inc    uint32 // incarnation number; increases when the node refutes, or changes Addr, Zone or Meta
	Status Status
	Addr   string // advertised address
	Zone   string // failure domain
	Meta   []byte // application metadata
}

// Boot returns the first record of a new run. last is the saved record, or has only Node set
// if there is none. The epoch is based on the time, so that a node without a disk still
// supersedes its previous run. If a wrong clock prevents that, the node raises its epoch when
// it receives the older run's record.
func Boot(now time.Time, last Rec, rng *rand.Rand) Rec {
	ms := unixMilli(now)
	last.Born = max(last.Born+1, ms) // a clone with a slow clock must not precede its original
	last.Epoch, last.Inc, last.Status = nextEpoch(last.Epoch, ms), 0, Alive
	if last.UID == (UID{}) {
		for i := range last.UID {
			last.UID[i] = byte(rng.Uint32())
		}
	}
	return last
}

// unixMilli returns t in the unit of birth times and epochs, which are positive.
func unixMilli(t time.Time) uint64 { return uint64(max(t.UnixMilli(), 1)) }

// nextEpoch returns the epoch of a run that starts at ms, in Unix milliseconds, after the saved one.
func nextEpoch(saved, ms uint64) uint64 {
	if ms >= saved {
		return max(saved+1, ms)
	}
	// The clock is behind. With a fixed step, every run from the same backup would get the same
	// epoch, and with it the broadcast IDs that members have already seen.
	const spread = 1000
	return saved + 1 + ms%spread
}

// Key returns the node's id.
func (r *Rec) Key() string { return r.Node }

// Hash returns the hash of the record's encoding.
func (r *Rec) Hash() uint64 {
	var room [256]byte
	return xxh3.Hash(AppendRec(room[:0], r))
}

// Newer reports whether r wins over o, a record of the same node. The order is total: by
// epoch, UID, whether the process left, incarnation, and status. Records that tie on all of
// these differ only if one was forged or a disk was copied. Their hashes then decide, so that
// all members agree.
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

// sameRun reports whether two records belong to the same run of a node.
func (r *Rec) sameRun(o *Rec) bool { return r.Epoch == o.Epoch && r.UID == o.UID }

// Restates reports whether r differs from o at most in incarnation and status, as a suspicion
// or a refutation does.
func (r *Rec) Restates(o *Rec) bool { return r.sameRun(o) && sameAttributes(r, o) }

// as returns a copy of the record with another status.
func (r *Rec) as(s Status) *Rec {
	c := *r
	c.Status = s
	return &c
}
