package message

import (
	"cmp"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// An Epoch is the part of a ring's history between two collections of tombstones. Deleting a
// tombstone is safe if nothing that it superseded can return, so a node merges only the data
// of its own epoch, and enters the next only by merging the tombstones that were deleted.
//
// An Epoch is immutable. The nil Epoch is the first of every ring, and has the ID 0.
type Epoch struct {
	ID     uint64             `cbor:"1,keyasint,omitempty"` // the number of collections, and 32 random bits
	Parent uint64             `cbor:"2,keyasint,omitempty"` // the ID of the epoch before
	Tombs  []*placement.Entry `cbor:"3,keyasint,omitempty"` // deleted when the epoch began

	// Horizon is the latest hybrid time that the tombstones of earlier collections had seen. Of the
	// deleted entries, only Tombs can have superseded a later operation. Earlier releases leave it
	// 0, for unknown.
	Horizon uint64 `cbor:"4,keyasint,omitempty"`
}

// NextHorizon returns the Horizon of a child of the epoch that begins now.
func (e *Epoch) NextHorizon(now time.Time) uint64 {
	if e == nil {
		return 1 // nothing has been deleted
	}
	horizon := cmp.Or(e.Horizon, placement.Hybrid(now))
	for _, t := range e.Tombs {
		horizon = max(horizon, t.LatestSeen())
	}
	return horizon
}

// Number returns the ID of the epoch, which may be nil.
func (e *Epoch) Number() uint64 {
	if e == nil {
		return 0
	}
	return e.ID
}

// Tomb returns the entry of id that was deleted when the epoch began, or nil.
func (e *Epoch) Tomb(id string) *placement.Entry {
	if e != nil {
		for _, t := range e.Tombs {
			if t.Key() == id {
				return t
			}
		}
	}
	return nil
}

// Collections returns the number of collections that preceded the epoch with the given ID.
func Collections(epoch uint64) uint64 { return epoch >> 32 }
