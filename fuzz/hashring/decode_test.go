package hashring_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// fuzzLimits keep the decoded rings small, so that fuzzing is fast.
var fuzzLimits = hashring.Limits{Bytes: 1 << 12, Nodes: 1 << 8, Points: 1 << 12}

// The allocation budget of a decoding: bytes per input byte, plus a constant.
const (
	binaryAllocs = 32
	jsonAllocs   = 64
	flatAllocs   = 64 << 10
)

// pointAllocs is the allocation budget per point of an accepted encoding. It covers
// 15 retained bytes, or 44 while the Clusterluck layout computes labels, and the
// pages' spare capacity.
const pointAllocs = 128

// checkDecoded checks the invariants of any decoding, successful or not, that
// allocated cost bytes. Each is the budget per input byte.
func checkDecoded(t *testing.T, data []byte, r *hashring.Ring, err error, cost, each uint64) {
	t.Helper()
	most := each*uint64(len(data)) + flatAllocs
	if err != nil {
		if !documented(err) {
			t.Errorf("error %v wraps no error of the package", err)
		}
		if cost > most {
			t.Errorf("%d bytes are refused (%v) at the cost of %d, want at most %d", len(data), err, cost, most)
		}
		return
	}
	if r.Len() > fuzzLimits.Nodes || r.Points() > fuzzLimits.Points || len(data) > fuzzLimits.Bytes {
		t.Errorf("accepts %d bytes, %d nodes and %d points, beyond the limits %v", len(data), r.Len(), r.Points(), fuzzLimits)
	}
	if most += pointAllocs * uint64(r.Points()); cost > most {
		t.Errorf("%d bytes of %d points are accepted at the cost of %d, want at most %d", len(data), r.Points(), cost, most)
	}
	same, err := hashring.New(r.Options(), slices.Collect(r.Nodes())...)
	if err != nil {
		t.Fatalf("the accepted ring is not valid: %v", err)
	}
	if !same.Equal(r) || !slices.Equal(slices.Collect(same.All()), slices.Collect(r.All())) {
		t.Errorf("the accepted ring is not the ring of its nodes")
	}
}

// FuzzDecode feeds arbitrary bytes to the decoder. Accepted input must be
// canonical, so it must encode to the same bytes. Rejecting input must be cheap, or
// a peer could exhaust memory. Each input is also tried with a corrected
// fingerprint, since nearly all would otherwise fail that check.
func FuzzDecode(f *testing.F) {
	for _, r := range seeds() {
		if data, err := r.MarshalBinary(); err == nil && len(data) <= fuzzLimits.Bytes {
			f.Add(data)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		err := fuzzDecode(t, data)
		if repaired, ok := repair(data, err); ok {
			fuzzDecode(t, repaired)
		}
	})
}

// fuzzDecode checks one input, and returns the error of its decoding.
func fuzzDecode(t *testing.T, data []byte) error {
	t.Helper()
	var r *hashring.Ring
	var err error
	cost := testenv.Allocated(func() { r, err = hashring.Decode(data, fuzzLimits) })
	checkDecoded(t, data, r, err, cost, binaryAllocs)
	if err != nil {
		return err
	}
	if again, err := r.MarshalBinary(); err != nil || !bytes.Equal(again, data) {
		t.Errorf("encodes to %x, error %v, want %x", again, err, data)
	}
	return nil
}

// FuzzDecodeJSON feeds arbitrary text to the JSON decoder, with and without a
// corrected fingerprint. JSON input is not canonical, so an accepted ring must
// encode to JSON that decodes to an equal ring, and is then stable.
func FuzzDecodeJSON(f *testing.F) {
	for _, r := range seeds() {
		if data, err := r.MarshalJSON(); err == nil && len(data) <= fuzzLimits.Bytes {
			f.Add(data)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		err := fuzzDecodeJSON(t, data)
		if repaired, ok := repair(data, err); ok {
			fuzzDecodeJSON(t, repaired)
		}
	})
}

// fuzzDecodeJSON checks one input, and returns the error of its decoding.
func fuzzDecodeJSON(t *testing.T, data []byte) error {
	t.Helper()
	var r *hashring.Ring
	var err error
	cost := testenv.Allocated(func() { r, err = hashring.DecodeJSON(data, fuzzLimits) })
	checkDecoded(t, data, r, err, cost, jsonAllocs)
	if err != nil {
		return err
	}
	text, err := r.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	again, err := hashring.DecodeJSON(text, hashring.Limits{})
	if err != nil || !again.Equal(r) {
		t.Fatalf("encodes to %s, which decodes to another ring, error %v", text, err)
	}
	if twice, err := again.MarshalJSON(); err != nil || !bytes.Equal(twice, text) {
		t.Errorf("encodes to %s, then to %s, error %v", text, twice, err)
	}
	return nil
}

// seedNodes has weights, zones, and text that the encodings must escape.
var seedNodes = []hashring.Node{
	{ID: "a", Zone: "x"},
	{ID: "b", Zone: "x", Weight: 2},
	{ID: "\x00", Zone: "\u2028<\"", Meta: "\xff"},
	{ID: "\u00e9", Zone: "y", Meta: `{"id":"x"}`},
}

func seeds() []*hashring.Ring {
	return []*hashring.Ring{
		new(hashring.Ring),
		testenv.Must(hashring.New(hashring.Options{Points: 200, Probes: 3}, seedNodes...)),
		testenv.Must(hashring.New(hashring.Options{Points: hashring.MaxWeight}, seedNodes[0])),
		testenv.Must(hashring.New(hashring.Options{Points: 3, Layout: hashring.Clusterluck}, seedNodes[:2]...)),
	}
}

// documented reports whether err wraps one of the package's errors.
func documented(err error) bool {
	return slices.ContainsFunc([]error{
		hashring.ErrEncoding, hashring.ErrVersion, hashring.ErrFingerprint, hashring.ErrOptions, hashring.ErrID,
		hashring.ErrWeight, hashring.ErrMeta, hashring.ErrDuplicate, hashring.ErrTooManyNodes, hashring.ErrTooManyPoints,
	}, func(target error) bool { return errors.Is(err, target) })
}

// repair reports whether err rejects the fingerprint of data. If so, it returns data with the
// fingerprint that the decoder computed.
func repair(data []byte, err error) (repaired []byte, ok bool) {
	if !errors.Is(err, hashring.ErrFingerprint) {
		return nil, false
	}
	var computed, stored []byte
	_, text, _ := strings.Cut(err.Error(), "computed fingerprint ")
	testenv.Must(fmt.Sscanf(text, "%x, stored fingerprint %x", &computed, &stored))
	if !bytes.Contains(data, stored) { // JSON has it in hexadecimal
		computed, stored = fmt.Appendf(nil, "%x", computed), fmt.Appendf(nil, "%x", stored)
	}
	return bytes.Replace(data, stored, computed, 1), true
}

// Without a working repair, the targets would hardly ever see an accepted ring.
func TestRepairMakesAChangedRingValid(t *testing.T) {
	r := testenv.Must(hashring.FromIDs("before"))
	for _, tt := range []struct {
		data   []byte
		decode func(*testing.T, []byte) error
	}{
		{testenv.Must(r.MarshalBinary()), fuzzDecode},
		{testenv.Must(r.MarshalJSON()), fuzzDecodeJSON},
	} {
		changed := bytes.Replace(tt.data, []byte("before"), []byte("behind"), 1)
		repaired, _ := repair(changed, tt.decode(t, changed))
		if err := tt.decode(t, repaired); err != nil {
			t.Errorf("%q is rejected after its repair: %v", changed, err)
		}
	}
}
