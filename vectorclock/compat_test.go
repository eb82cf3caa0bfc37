package vectorclock_test

import (
	"encoding/json"
	"maps"
	"os"
	"testing"

	"github.com/clusterluck/clusterluck/vectorclock"
)

// The files in testdata/format1 were written by commit e74b9cd. Never regenerate
// them: a new format gets a new directory.
func readFormat1(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile("testdata/format1/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// format1Entry returns an entry whose times are relative to the fixtures' start.
func format1Entry(count uint64, inserted, updated int64) vectorclock.Entry {
	const start = 1_700_000_000_000_000
	return vectorclock.Entry{Count: count, Inserted: start + inserted, Updated: start + updated}
}

func TestFormat1ClocksOpen(t *testing.T) {
	type entries = map[string]vectorclock.Entry
	b := format1Entry(1<<40, 2, 30)
	tests := []struct {
		name    string
		entries entries
		hash    uint64
		pruned  string // the horizon and the receipt, which only the encodings expose
	}{
		{"plain", entries{"alpha": format1Entry(1, 0, 10), "alpine": format1Entry(300, 1, 20), "b": b}, 0x85d3aa7717b5bfbb, ""},
		{"uuids", entries{
			"00112233-4455-4677-8899-aabbccddeeff": format1Entry(7, 0, 10),
			"fedcba98-7654-4210-8fed-cba987654321": format1Entry(8, 1, 20),
		}, 0x49ed067abae921e5, ""},
		{"trimmed", entries{"b": b}, 0xd4a769ea44532516, `{"horizon":1700000000000020,"receipt":"1e14f0adfe65dc63"}`},
		// Trimmed, then given an event that may be among the pruned ones.
		{"tainted", entries{"alpha": format1Entry(1, 10, 10), "b": b}, 0xe4e5f2814c622a7, `{"horizon":1700000000000020,"receipt":null}`},
	}
	decoders := map[string]func(*vectorclock.Clock, []byte) error{
		".bin":  (*vectorclock.Clock).UnmarshalBinary,
		".cbor": (*vectorclock.Clock).UnmarshalCBOR,
		".json": (*vectorclock.Clock).UnmarshalJSON,
	}
	for _, tt := range tests {
		for ext, decode := range decoders {
			t.Run(tt.name+ext, func(t *testing.T) {
				var c vectorclock.Clock
				if err := decode(&c, readFormat1(t, tt.name+ext)); err != nil {
					t.Fatal(err)
				}
				if got := maps.Collect(c.All()); !maps.Equal(got, tt.entries) {
					t.Errorf("entries %v, want %v", got, tt.entries)
				}
				if got := c.Hash(); got != tt.hash {
					t.Errorf("hash %#x, want %#x", got, tt.hash)
				}
				text, err := c.MarshalJSON()
				if err != nil {
					t.Fatal(err)
				}
				var fields map[string]json.RawMessage
				if err := json.Unmarshal(text, &fields); err != nil {
					t.Fatal(err)
				}
				if got := string(fields[""]); got != tt.pruned {
					t.Errorf("pruned entries %q, want %q", got, tt.pruned)
				}
			})
		}
	}
}

func TestFormat1DeltaApplies(t *testing.T) {
	var c, want vectorclock.Clock
	if err := c.UnmarshalBinary(readFormat1(t, "base.bin")); err != nil {
		t.Fatal(err)
	}
	if err := want.UnmarshalBinary(readFormat1(t, "plain.bin")); err != nil {
		t.Fatal(err)
	}
	if err := c.ApplyDelta(readFormat1(t, "plain.delta")); err != nil {
		t.Fatal(err)
	}
	if !c.Identical(&want) {
		t.Errorf("got %v, want %v", maps.Collect(c.All()), maps.Collect(want.All()))
	}
}

func TestFormat1SiblingsOpen(t *testing.T) {
	s, err := texts.Decode(readFormat1(t, "siblings.bin"))
	if err != nil {
		t.Fatal(err)
	}
	want := map[vectorclock.Dot]string{
		{Actor: "alpha", Count: 1}:  "first",
		{Actor: "alpha", Count: 2}:  "second",
		{Actor: "alpine", Count: 1}: "",
	}
	if got := maps.Collect(s.Values()); !maps.Equal(got, want) {
		t.Errorf("values %v, want %v", got, want)
	}
	// The value of "gone" was superseded, but its write stays in the context.
	if c := s.Context(); c.Len() != 3 || c.Count("alpha") != 2 || c.Count("alpine") != 1 || c.Count("gone") != 1 {
		t.Errorf("context %v, want alpha:2 alpine:1 gone:1", c)
	}
}
