package pages_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/zeebo/xxh3"
)

// owners returns the owner of each partition of a table with one replica, as an
// index into nodes, which are in node order.
func owners(nodes []hashring.Node, partitions int, salt uint64) []int {
	type pair struct{ score, partition, node uint64 }
	var pairs []pair
	total, ceils := 0, partitions
	for i, n := range nodes {
		total += n.Weight
		for p := range uint64(partitions) {
			draw := mix(mix((p+1)*golden)^mix(xxh3.HashString(n.ID)^salt)) >> 20
			pairs = append(pairs, pair{draw / uint64(n.Weight), p, uint64(i)})
		}
	}
	for _, n := range nodes {
		ceils -= partitions * n.Weight / total
	}
	slices.SortFunc(pairs, func(a, b pair) int {
		return cmp.Or(cmp.Compare(a.score, b.score), cmp.Compare(a.partition, b.partition), cmp.Compare(a.node, b.node))
	})
	owners, loads := slices.Repeat([]int{-1}, partitions), make([]int, len(nodes))
	for _, p := range pairs {
		share, load := partitions*nodes[p.node].Weight, loads[p.node] // share/total is exact
		roundsUp := load == share/total
		if owners[p.partition] >= 0 || load*total >= share || roundsUp && ceils == 0 {
			continue
		}
		if roundsUp {
			ceils--
		}
		owners[p.partition] = int(p.node)
		loads[p.node]++
	}
	return owners
}

// Following the rules and the encoding in docs/internals/ring-format.md must give the same
// bytes as the package.
func TestFormatPartitions(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		nodes, partitions, weights := make([]hashring.Node, 1+rng.IntN(20)), 1+rng.IntN(200), 1+rng.IntN(3)
		for i := range nodes {
			nodes[i] = hashring.Node{ID: fmt.Sprintf("%02d-%d", i, rng.Uint32()), Weight: 1 + rng.IntN(weights)}
		}
		seed := rng.Uint64N(2) * rng.Uint64()
		salt := mix(seed)
		header, ordered := []byte("CLPT\x01"), slices.Clone(nodes)
		var body []byte
		if seed != 0 {
			header = []byte("CLPT\x02")
			body = binary.BigEndian.AppendUint64(body, seed)
			slices.SortStableFunc(ordered, func(a, b hashring.Node) int {
				return cmp.Compare(mix(xxh3.HashString(a.ID)^salt), mix(xxh3.HashString(b.ID)^salt))
			})
		}
		body = binary.AppendUvarint(body, uint64(partitions))
		body = append(body, 1, byte(len(nodes)))
		for _, n := range nodes {
			body = append(body, node(n.ID, n.Weight, "", "")...)
		}
		for _, owner := range owners(ordered, partitions, salt) {
			body = binary.AppendUvarint(body, uint64(slices.Index(nodes, ordered[owner])))
		}
		sum := xxh3.Hash128(body).Bytes()
		table, err := hashring.NewSeededPartitionTable(nodes, partitions, 1, seed)
		if err != nil {
			t.Fatal(err)
		}
		got, _ := table.MarshalBinary()
		if want := slices.Concat(header, sum[:], body); !bytes.Equal(got, want) {
			t.Fatalf("%v encodes as %x, want %x", table, got, want)
		}
		want, _ := bits.Mul64(xxh3.HashString("key")*(salt|1), uint64(partitions))
		if got := table.Partition("key"); got != int(want) {
			t.Fatalf("%v has the key in partition %d, want %d", table, got, want)
		}
	}
}
