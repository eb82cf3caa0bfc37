package placement_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// golden is the encoding of one entry. Later releases must be able to read what this one
// sends and stores.
const golden = "0162" + // the id b
	"530101" + // siblings, version 1, one writer
	"0024" + "39663630363763342d636161372d343139612d396338392d333930323438393265333234" + // its actor ID
	"01" + "01" + "15" + // counter 1, with one value of 21 bytes
	"02" + "019ca9450a000000" + "0161" + // met, at 2026-03-01 12:00 UTC, by a
	"03" + "08686f73743a313233" // weight 3, at host:123

func TestGoldenEntry(t *testing.T) {
	author := placement.NewAuthor(rand.New(rand.NewPCG(1, 1)))
	e := author.Write(start, nil, "b", placement.Op{Reason: placement.Met, Weight: 3, Addr: "host:123", By: "a"})
	if got := hex.EncodeToString(placement.AppendEntry(nil, e)); got != golden {
		t.Errorf("encoded to\n%s, want\n%s", got, golden)
	}
}

// An entry must survive encoding unchanged, or members would never converge.
func TestEntryRoundTrip(t *testing.T) {
	settings := placement.Settings{Weight: 3, Copies: 2, Layout: "v1", PointsPerWeight: 54, Policy: placement.AddWins}
	for seed := range seeds(100) {
		h := newHistory(seed, 3)
		for range 40 {
			h.step()
		}
		author := placement.NewAuthor(h.rng)
		h.seen = append(h.seen,
			author.Write(start, nil, placement.Config, placement.Op{Reason: placement.Updated, Settings: &settings}),
			author.Write(start, nil, placement.Config, placement.Op{Reason: placement.Updated}),
			author.Write(start, nil, placement.Config, placement.Op{Reason: placement.Removed, Settings: &settings}),
			author.Write(start, nil, "b", placement.Op{Reason: placement.Updated, Settings: &settings, Epoch: 3}),
			author.Write(start, nil, "b", placement.Op{Kind: placement.Tomb, Weight: 3, Addr: "x"}),
			author.Write(start, nil, "b", placement.Op{}),
		)
		for _, e := range h.seen {
			data := placement.AppendEntry(nil, e)
			again, err := placement.ParseEntry(data)
			if err != nil {
				t.Fatalf("%v: %v", show(e), err)
			}
			if again.Key() != e.Key() || again.Hash() != e.Hash() || show(again) != show(e) {
				t.Fatalf("%v came back as %v", show(e), show(again))
			}
			for cut := range data {
				if _, err := placement.ParseEntry(data[:cut]); err == nil {
					t.Fatalf("%d of %d bytes are an entry", cut, len(data))
				}
			}
		}
	}
}

// An entry must have exactly one encoding, or members with equal entries would have
// different hashes.
func TestParseEntryRejectsNonCanonicalEncodings(t *testing.T) {
	tests := []struct{ name, old, new string }{
		{"a byte behind the operation", "1502019ca9450a00000001610308686f73743a313233", "1602019ca9450a00000001610308686f73743a31323300"},
		{"a byte behind the entry", "686f73743a313233", "686f73743a31323300"},
		{"a number in two bytes", "1502019ca9450a000000016103", "1602019ca9450a00000001618300"},
		{"a number in three bytes", "1502019ca9450a000000016103", "1702019ca9450a0000000161c88100"},
		{"an operation that ends early", "1502019ca9450a00000001610308686f73743a313233", "0b02019ca9450a0000000161"},
		{"an unknown reason", "1502019c", "1508019c"},
		{"no reason", "1502019c", "1500019c"},
		{"a removal with an invalid extra field", "1502019ca9450a00000001610308", "1505019ca9450a00000001610309"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			altered := strings.Replace(golden, tt.old, tt.new, 1)
			data, err := hex.DecodeString(altered)
			if err != nil || altered == golden {
				t.Fatalf("bad case: %v", err)
			}
			if e, err := placement.ParseEntry(data); err == nil {
				t.Errorf("accepted as %v", show(e))
			}
		})
	}
}

// The settings and the cookies are also stored as entries, on which members must agree.
func TestParseSettingsAndCookieEntries(t *testing.T) {
	settings, later := &placement.Settings{Weight: 3}, placement.More("").With(9, "later")
	cookies := func(n, more int) placement.Op {
		return placement.Op{More: placement.More("").With(placement.FieldCookies, strings.Repeat("c", 9*n+more))}
	}
	tests := []struct {
		name, id string
		op       placement.Op
		ok       bool
	}{
		{"settings", placement.Config, placement.Op{Settings: settings}, true},
		{"settings with an unknown field", placement.Config, placement.Op{Settings: settings, More: later}, true},
		{"an unknown field without settings", placement.Config, placement.Op{Reason: placement.Removed, More: later}, true},
		{"all cookies that there can be", placement.Keys, cookies(64, 0), true},
		{"a cookie more", placement.Keys, cookies(65, 0), false},
		{"half a cookie", placement.Keys, cookies(1, 4), false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			author := placement.NewAuthor(rand.New(rand.NewPCG(1, 1)))
			e := author.Write(start, nil, tt.id, tt.op)
			again, err := placement.ParseEntry(placement.AppendEntry(nil, e))
			if (err == nil) != tt.ok {
				t.Fatalf("ParseEntry: %v", err)
			}
			if _, op := e.Winner(placement.Latest); op.More != tt.op.More || tt.ok && show(again) != show(e) {
				t.Errorf("%+v was written as %v, and came back as %v", tt.op, show(e), show(again))
			}
		})
	}
}

// The message codec encodes entries through MarshalBinary and UnmarshalBinary.
func TestEntryBinary(t *testing.T) {
	author := placement.NewAuthor(rand.New(rand.NewPCG(1, 1)))
	e := author.Write(start, nil, "b", placement.Op{})
	data, err := e.MarshalBinary()
	var again placement.Entry
	if err == nil {
		err = again.UnmarshalBinary(data)
	}
	if err != nil || again.Hash() != e.Hash() {
		t.Errorf("%v came back as %v, %v", show(e), show(&again), err)
	}
	if err := again.UnmarshalBinary(data[1:]); err == nil || again.Hash() != e.Hash() {
		t.Errorf("a bad encoding gives %v, %v", show(&again), err)
	}
}

// Every member may write the same entry concurrently, and all those operations must
// survive encoding.
func TestParseEntryWithManyConflicts(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var e *placement.Entry
	for range 500 {
		author := placement.NewAuthor(rng)
		e = placement.Merge(e, author.Write(start, nil, "b", placement.Op{Reason: placement.Removed}))
	}
	again, err := placement.ParseEntry(placement.AppendEntry(nil, e))
	if err != nil || again.Len() != 500 || again.Hash() != e.Hash() {
		t.Errorf("%d operations came back as %d: %v", e.Len(), again.Len(), err)
	}
}

// The parser must not allocate for an operation count that the input merely claims. A 16
// MiB message could otherwise take more than 1 GiB.
func TestParseEntryBoundsAllocation(t *testing.T) {
	const size = 1 << 18
	data := binary.AppendUvarint([]byte("\x01bS\x01\x01\x00\x01a"), size)
	data = append(binary.AppendUvarint(data, size), make([]byte, size)...)
	var err error
	got := testenv.Allocated(func() { _, err = placement.ParseEntry(data) })
	if err == nil || got > 20*size {
		t.Errorf("allocates %d bytes for %d: %v", got, len(data), err)
	}
}

// Check must accept exactly the operations that all members accept.
func TestCheck(t *testing.T) {
	long, far := strings.Repeat("a", placement.MaxIDLen), strings.Repeat("a", placement.MaxAddrLen)
	tests := []struct {
		name string
		id   string
		op   placement.Op
		want error
	}{
		{"at the limits", long, placement.Op{By: long, Addr: far}, nil},
		{"settings at the limits", placement.Config, placement.Op{Settings: &placement.Settings{Weight: 1<<31 - 1, Layout: long, Policy: placement.RemoveWins}}, nil},
		{"no id", "", placement.Op{}, placement.ErrID},
		{"a long id", long + "a", placement.Op{}, placement.ErrID},
		{"an id that is no text", "\xff", placement.Op{}, placement.ErrID},
		{"a long author", "b", placement.Op{By: long + "a"}, placement.ErrID},
		{"a long address", "b", placement.Op{Addr: far + "a"}, placement.ErrAddr},
		{"a negative number", placement.Config, placement.Op{Settings: &placement.Settings{Copies: -1}}, placement.ErrSettings},
		{"an unknown policy", placement.Config, placement.Op{Settings: &placement.Settings{Policy: 3}}, placement.ErrSettings},
		{"a long layout", placement.Config, placement.Op{Settings: &placement.Settings{Layout: long + "a"}}, placement.ErrSettings},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if err := placement.Check(tt.id, tt.op); !errors.Is(err, tt.want) {
				t.Errorf("Check: %v, want %v", err, tt.want)
			}
			author := placement.NewAuthor(rand.New(rand.NewPCG(1, 1)))
			_, err := placement.ParseEntry(placement.AppendEntry(nil, author.Write(start, nil, tt.id, tt.op)))
			if (err == nil) != (tt.want == nil) {
				t.Errorf("ParseEntry: %v, but Check: %v", err, tt.want)
			}
		})
	}
}

// FuzzParseEntry parses arbitrary bytes as two entries. An accepted entry must encode to
// its original bytes, and the two must merge to the same result in either order, even if
// no correct member could have written them.
func FuzzParseEntry(f *testing.F) {
	whole, err := hex.DecodeString(golden)
	if err != nil {
		f.Fatal(err)
	}
	h := newHistory(3, 3)
	for range 60 {
		h.step()
	}
	other := placement.AppendEntry(nil, h.seen[len(h.seen)-1])
	f.Add(whole, other)
	f.Add(other, bytes.Replace(whole, []byte("host"), []byte("tsoh"), 1)) // one dot, two operations
	f.Add(whole, bytes.Replace(whole, []byte("host"), []byte("tsoh"), 1))
	f.Add([]byte("\x01bS\x01\x00"), []byte("\x04$cfgS\x01\x00")) // an empty causal context
	f.Add([]byte("\x01bS\x01\x01\x00\x01a\x02\x00"), whole)      // every operation is superseded

	f.Fuzz(func(t *testing.T, one, two []byte) {
		var entries [2]*placement.Entry
		for i, data := range [][]byte{one, two} {
			e, err := placement.ParseEntry(data)
			if err != nil {
				continue
			}
			if again := placement.AppendEntry(nil, e); !bytes.Equal(again, data) {
				t.Fatalf("appended %x, parsed from %x", again, data)
			}
			entries[i] = e
		}
		a, b := entries[0], entries[1]
		if a == nil || b == nil || a.Key() != b.Key() {
			return
		}
		ab, ba := placement.Merge(a, b), placement.Merge(b, a)
		if ab.Hash() != ba.Hash() || placement.Merge(ab, a) != ab || placement.Merge(ab, b) != ab {
			t.Fatalf("%v and %v merge to %v or to %v", show(a), show(b), show(ab), show(ba))
		}
		if _, err := placement.ParseEntry(placement.AppendEntry(nil, ab)); err != nil {
			t.Fatalf("the merged entry does not parse: %v", err)
		}
	})
}
