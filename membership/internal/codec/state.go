package codec

import (
	"cmp"
	"errors"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/admission"
	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A savedState is an [effect.State] as it is written to disk.
type savedState struct {
	Ring    string             `cbor:"1,keyasint,omitempty"`
	Rec     *liveness.Rec      `cbor:"2,keyasint,omitempty"`
	Entries []*placement.Entry `cbor:"3,keyasint,omitempty"`
	Recs    []*liveness.Rec    `cbor:"4,keyasint,omitempty"`

	PastOwn     *placement.Entry   `cbor:"5,keyasint,omitempty"`
	PastRingIDs []*placement.Entry `cbor:"6,keyasint,omitempty"`

	Epoch     *message.Epoch `cbor:"7,keyasint,omitempty"` // only in files of version 2
	PastEpoch uint64         `cbor:"8,keyasint,omitempty"`

	PastExits []admission.Exit `cbor:"9,keyasint,omitempty"` // only if there are several

	JoinedAsSeed bool              `cbor:"10,keyasint,omitempty"` // the only arrival that earlier releases know
	Arrival      admission.Arrival `cbor:"11,keyasint,omitempty"`
}

// StateVersion returns the oldest file version that can hold s. A release without eras would
// drop the era, so it must refuse the file.
func StateVersion(s effect.State) uint32 {
	if s.Epoch != nil {
		return 2
	}
	return 1
}

// MarshalState returns the encoding of s.
func MarshalState(s effect.State) ([]byte, error) {
	saved := &savedState{
		Ring: s.Ring, Rec: &s.Rec, Entries: slices.Collect(s.Entries.All()), Recs: slices.Collect(s.Recs.All()),
		PastOwn: s.Past.Own, PastRingIDs: s.Past.RingIDs, PastEpoch: s.Past.Epoch, Epoch: s.Epoch,
		JoinedAsSeed: s.Past.Arrival == admission.AsSeed, Arrival: s.Past.Arrival,
	}
	if len(s.Past.Exits) > 1 {
		saved.PastExits = s.Past.Exits
	}
	return wire.Marshal(saved)
}

// UnmarshalState decodes the output of [MarshalState].
func UnmarshalState(data []byte) (s effect.State, err error) {
	saved := new(savedState)
	err = wire.UnmarshalOwn(data, saved) // a saved table may exceed the limit on the items of a message

	// Reject list elements that are null or have no ID. The checks run even if decoding has failed, and cmp.Or keeps
	// the first error.
	err = cmp.Or(err, checkEpoch(saved.Epoch), checkList(saved.Recs), checkList(saved.Entries), checkList(saved.PastRingIDs))
	for _, x := range saved.PastExits {
		err = cmp.Or(err, checkList([]*placement.Entry{x.Own}))
	}
	if err != nil {
		return effect.State{}, err
	}
	if saved.Rec == nil {
		return effect.State{}, errors.New("the node's own record is missing")
	}

	// s.Past is the node's memory of its former rings, and of how it arrived in the current one.
	s.Ring, s.Rec, s.Epoch = saved.Ring, *saved.Rec, saved.Epoch
	s.Past.Own, s.Past.RingIDs, s.Past.Epoch = saved.PastOwn, saved.PastRingIDs, saved.PastEpoch
	s.Past.Exits = saved.PastExits
	s.Past.Arrival = saved.Arrival

	// An earlier release saved only JoinedAsSeed, and no Arrival.
	if saved.JoinedAsSeed {
		s.Past.Arrival = admission.AsSeed
	}
	for _, e := range saved.Entries {
		s.Entries.Set(e)
	}
	for _, r := range saved.Recs {
		s.Recs.Set(r)
	}
	return s, nil
}
