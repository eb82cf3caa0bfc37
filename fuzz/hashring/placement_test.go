package hashring_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// FuzzNumbered feeds arbitrary bytes to the decoders of Anchor and Jump. An
// accepted value must map keys only to present nodes, and have a stable encoding.
func FuzzNumbered(f *testing.F) {
	f.Add([]byte(`{"version":1,"nodes":7}`))
	for _, removed := range []string{"", "1,3", "1,1", "7", "-1", "null", "4,3,2,1,0"} {
		f.Add([]byte(`{"version":1,"capacity":8,"nodes":5,"removed":[` + removed + `]}`))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, p := range []interface {
			hashring.Placement
			json.Marshaler
			json.Unmarshaler
		}{new(hashring.Anchor), new(hashring.Jump)} {
			if err := p.UnmarshalJSON(data); err != nil && (!documented(err) || p.Len() != 0) {
				t.Fatalf("%T: error %v wraps no error of the package, or changed the value", p, err)
			}
			node, encoded := p.Locate(1<<63), testenv.Must(p.MarshalJSON())
			if a, ok := p.(*hashring.Anchor); (node < 0) != (p.Len() == 0) || ok && node >= 0 && !a.Has(node) {
				t.Fatalf("%s locates a key at node %d", encoded, node)
			}
			if err := p.UnmarshalJSON(encoded); err != nil || p.Locate(1<<63) != node || !bytes.Equal(testenv.Must(p.MarshalJSON()), encoded) {
				t.Fatalf("%s does not decode to itself: %v", encoded, err)
			}
		}
	})
}

// FuzzPartitionTable feeds arbitrary bytes to both decoders. An accepted table must
// encode to the same binary form, and be usable. A rejected fingerprint is replaced by
// the computed one, or nearly every input would fail for that.
func FuzzPartitionTable(f *testing.F) {
	for _, table := range []*hashring.PartitionTable{
		{},
		testenv.Must(hashring.NewPartitionTable(nil, 3, 2)),
		testenv.Must(hashring.NewPartitionTable(seedNodes, 5, 3)),
		testenv.Must(hashring.NewSeededPartitionTable(seedNodes, 5, 2, 7)),
	} {
		f.Add(testenv.Must(table.MarshalBinary()))
		f.Add(testenv.Must(table.MarshalJSON()))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var table, again hashring.PartitionTable
		decode, isBinary := table.UnmarshalJSON, bytes.HasPrefix(data, []byte("CLPT"))
		if isBinary {
			decode = table.UnmarshalBinary
		}
		err := decode(data)
		if repaired, ok := repair(data, err); ok {
			data = repaired
			err = decode(data)
		}
		if err != nil {
			if !documented(err) {
				t.Fatalf("error %v wraps no error of the package", err)
			}
			return
		}
		encoded := testenv.Must(table.MarshalBinary())
		if isBinary && !bytes.Equal(encoded, data) {
			t.Fatalf("encodes to %x, want %x", encoded, data)
		}
		if err := json.Unmarshal(testenv.Must(json.Marshal(table)), &again); err != nil || !bytes.Equal(testenv.Must(again.MarshalBinary()), encoded) {
			t.Fatalf("JSON changes the table: %v", err)
		}
		if n := table.Partitions(); n > 0 && n < 1000 {
			next, _, err := table.Reassign(table.Nodes())
			if _, moves, _ := testenv.Must(next, err).Reassign(table.Nodes()); len(moves) > 0 || table.Locate(1<<64-1) >= table.Len() {
				t.Fatalf("a reassigned table needs the moves %v, or Locate is out of range", moves)
			}
		}
	})
}
