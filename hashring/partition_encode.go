package hashring

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
)

const partitionMagic = "CLPT"

// Fingerprint returns a non-cryptographic hash of the table's parameters, nodes and
// assignment. It does not depend on the order of the nodes, so processes can compare
// fingerprints to check that they agree. It takes O(partitions * replicas + n log n) time
// for n nodes.
func (t *PartitionTable) Fingerprint() [16]byte {
	sorted := *t
	sorted.nodes = slices.SortedFunc(slices.Values(t.nodes), func(a, b Node) int { return strings.Compare(a.ID, b.ID) })
	sorted.held = t.renumbered(len(t.nodes), func(i int) string { return sorted.nodes[i].ID })
	return xxh3.Hash128(sorted.appendBody(nil)).Bytes()
}

// AppendBinary appends the binary encoding of the table to dst. The encoding contains
// the whole assignment, so a decoded table does not depend on how it was computed. The
// error is always nil.
func (t PartitionTable) AppendBinary(dst []byte) ([]byte, error) {
	fingerprint := t.Fingerprint()
	dst = append(append(dst, partitionMagic...), binaryVersion)
	return t.appendBody(append(dst, fingerprint[:]...)), nil
}

func (t *PartitionTable) appendBody(dst []byte) []byte {
	for _, n := range []int{t.partitions, t.replicas, len(t.nodes)} {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	for _, n := range t.nodes {
		dst = appendNode(dst, n)
	}
	for _, node := range t.held.nodes {
		dst = binary.AppendUvarint(dst, uint64(node))
	}
	return dst
}

// MarshalBinary returns the binary encoding of the table; see
// [PartitionTable.AppendBinary].
func (t PartitionTable) MarshalBinary() ([]byte, error) { return t.AppendBinary(nil) }

// UnmarshalBinary replaces the table with the one in the binary encoding data. It is
// suitable for untrusted input: its time and memory are proportional to len(data). It
// checks that the replicas of a partition are on distinct nodes, but not that the table
// is balanced. The table is unchanged on error.
//
// The error wraps [ErrEncoding], [ErrVersion], [ErrFingerprint], or one of the errors of
// [NewPartitionTable].
func (t *PartitionTable) UnmarshalBinary(data []byte) error {
	rd, err := newReader(data, partitionMagic)
	if err != nil {
		return decodeError(err)
	}
	var want [16]byte
	copy(want[:], rd.bytes(len(want)))
	in := PartitionTable{partitions: rd.int(), replicas: rd.int()}
	for count := rd.int(); len(in.nodes) < count && rd.err == nil; {
		n := rd.node()
		if err := n.validate(); rd.err == nil && err != nil {
			return decodeError(err)
		}
		in.nodes = append(in.nodes, n)
	}
	if in.held.nodes = rd.rest(); rd.err != nil {
		return decodeError(rd.err)
	}
	return decodeError(t.restore(in, want))
}

// restore checks a decoded table, and then makes t that table.
func (t *PartitionTable) restore(in PartitionTable, want [16]byte) error {
	if zero := in.partitions == 0 && in.replicas == 0 && len(in.nodes) == 0; !zero {
		if _, _, err := newPartitionTable(in.nodes, in.partitions, in.replicas); err != nil {
			return err
		}
	}
	in.held.width = min(in.replicas, len(in.nodes))
	if got, want := len(in.held.nodes), in.partitions*in.held.width; got != want {
		return fmt.Errorf("got %d replicas in total, want %d: %w", got, want, ErrEncoding)
	}
	for i, node := range in.held.nodes {
		p, at := i/in.held.width, i%in.held.width
		if node < 0 || int(node) >= len(in.nodes) || slices.Contains(in.held.row(p)[:at], node) {
			return fmt.Errorf("partition %d: node %d is unknown or listed twice: %w", p, node, ErrEncoding)
		}
	}
	if got := in.Fingerprint(); got != want {
		return fmt.Errorf("computed fingerprint %x, stored fingerprint %x: %w", got, want, ErrFingerprint)
	}
	*t = in
	return nil
}

// partitionsJSON is the JSON encoding of a partition table.
type partitionsJSON struct {
	Version     int        `json:"version"`
	Partitions  int        `json:"partitions"`
	Replicas    int        `json:"replicas"`
	Fingerprint string     `json:"fingerprint"`
	Nodes       []nodeJSON `json:"nodes"`
	Assignment  [][]int32  `json:"assignment"`
}

// MarshalJSON encodes the table as JSON. The assignment lists the replicas of each
// partition, owner first, as indexes into the nodes.
//
//	{"version":1,"partitions":2,"replicas":2,"fingerprint":"...",
//	 "nodes":[{"id":"a","weight":1},{"id":"b","weight":1}],"assignment":[[1,0],[0,1]]}
func (t PartitionTable) MarshalJSON() ([]byte, error) {
	fingerprint := t.Fingerprint()
	out := partitionsJSON{
		Version: jsonVersion, Partitions: t.partitions, Replicas: t.replicas, Fingerprint: hex.EncodeToString(fingerprint[:]),
		Nodes: make([]nodeJSON, len(t.nodes)), Assignment: [][]int32{},
	}
	for i, n := range t.nodes {
		out.Nodes[i] = newNodeJSON(n)
	}
	out.Assignment = slices.AppendSeq(out.Assignment, slices.Chunk(t.held.nodes, max(t.held.width, 1)))
	return json.Marshal(out)
}

// UnmarshalJSON is like [PartitionTable.UnmarshalBinary] for the JSON encoding. It is as
// strict about fields as [DecodeJSON]. The JSON value null leaves the table unchanged.
func (t *PartitionTable) UnmarshalJSON(data []byte) error {
	if isNull(data) {
		return nil
	}
	r, err := newJSONReader(data, "table", Limits{}.withDefaults())
	if err != nil {
		return decodeError(err)
	}
	var j partitionsJSON
	if err := r.object([]jsonField{
		{name: "version", into: &j.Version},
		{name: "partitions", into: &j.Partitions},
		{name: "replicas", into: &j.Replicas},
		{name: "fingerprint", into: &j.Fingerprint},
		{name: "nodes", read: r.list},
		{name: "assignment", into: &j.Assignment},
	}); err != nil {
		return decodeError(err)
	}
	want, err := parseFingerprint(j.Fingerprint)
	if err != nil {
		return decodeError(err)
	}
	in := PartitionTable{nodes: r.nodes, partitions: j.Partitions, replicas: j.Replicas}
	for p, row := range j.Assignment {
		if want := min(j.Replicas, len(r.nodes)); len(row) != want || want == 0 {
			return decodeError(fmt.Errorf("partition %d: invalid list of %d replicas, with %d nodes: %w", p, len(row), len(r.nodes), ErrEncoding))
		}
		in.held.nodes = append(in.held.nodes, row...)
	}
	return decodeError(t.restore(in, want))
}
