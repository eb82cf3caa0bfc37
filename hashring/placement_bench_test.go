package hashring_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func BenchmarkPlacementLocate(b *testing.B) {
	hashes := make([]uint64, 1<<16)
	for i := range hashes {
		hashes[i] = splitMix(60, uint64(i))
	}
	for _, nodes := range []int{10, 100, 1000, 10_000} {
		all := allPlacements(b, nodes)
		for _, algo := range slices.Sorted(maps.Keys(all)) {
			p := all[algo]
			b.Run(fmt.Sprintf("algo=%s/nodes=%d", algo, nodes), func(b *testing.B) {
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					p.Locate(hashes[i%len(hashes)])
				}
			})
		}
	}
}

func BenchmarkRendezvousAppendTop(b *testing.B) {
	for _, nodes := range []int{10, 100, 1000} {
		r := testenv.Must(hashring.NewRendezvous(numbered(nodes)))
		b.Run(fmt.Sprintf("nodes=%d/replicas=3", nodes), func(b *testing.B) {
			b.ReportAllocs()
			top := make([]int, 0, 3)
			for i := uint64(0); b.Loop(); i++ {
				r.AppendTop(top, splitMix(61, i), 3)
			}
		})
	}
}

func BenchmarkShuffleShard(b *testing.B) {
	tenants := make([]string, 1<<12)
	for i := range tenants {
		tenants[i] = fmt.Sprint("tenant-", i)
	}
	for _, nodes := range []int{10, 100, 1000} {
		r := newRing(b, hashring.Options{}, zoned(nodes, 3, 1)...)
		b.Run(fmt.Sprintf("nodes=%d/zones=3/shard=6", nodes), func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				r.ShuffleShard(tenants[i%len(tenants)], 6)
			}
		})
	}
}

func BenchmarkPlacementNew(b *testing.B) {
	for _, nodes := range []int{10, 100, 1000, 10_000} {
		for _, weights := range [][]int{nil, {1, 2, 3, 4}} {
			list, suffix := placementNodes(nodes, weights...), ""
			if weights != nil {
				suffix = "-weighted"
			}
			for _, p := range namedPlacements() {
				build := p.make
				if p.name == "maglev" {
					build = func(nodes []hashring.Node) (hashring.Placement, error) { return hashring.NewMaglev(nodes, 0) }
				}
				b.Run(fmt.Sprintf("algo=%s%s/nodes=%d", p.name, suffix, nodes), func(b *testing.B) {
					b.ReportAllocs()
					for b.Loop() {
						if _, err := build(list); err != nil {
							b.Fatal(err)
						}
					}
				})
			}
		}
	}
}

// BenchmarkPartitionTable builds a table of 16,384 partitions on 100 nodes in four zones,
// and adapts a table to 101 nodes.
func BenchmarkPartitionTable(b *testing.B) {
	nodes := numbered(101)
	for i := range nodes {
		nodes[i].Zone = fmt.Sprint(i % 4)
	}
	for _, replicas := range []int{1, 3} {
		b.Run(fmt.Sprintf("op=new/replicas=%d", replicas), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				partitionTable(b, nodes[:100], 16384, replicas)
			}
		})
		for _, from := range []int{100, 70} {
			was := partitionTable(b, nodes[:from], 16384, replicas)
			b.Run(fmt.Sprintf("op=reassign/replicas=%d/added=%d", replicas, len(nodes)-from), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					reassigned(b, was, nodes)
				}
			})
		}
	}
}

// BenchmarkPartitionMovement reports how many replicas NewPartitionTable moves when a node
// is added or removed, as a multiple of that node's replicas. Each iteration has new IDs.
func BenchmarkPartitionMovement(b *testing.B) {
	for _, size := range [][2]int{{32, 8}, {271, 10}, {1024, 16}, {16384, 100}, {256, 32}, {271, 50}, {1024, 100}} {
		for _, c := range [][2]int{{1, 1}, {3, 3}, {3, 4}} {
			b.Run(fmt.Sprintf("partitions=%d/nodes=%d/replicas=%d/zones=%d", size[0], size[1], c[0], c[1]), func(b *testing.B) {
				moved, least := 0, 0
				for i := 0; b.Loop(); i++ {
					nodes := zoned(size[1]+1, c[1], 1)
					for j := range nodes {
						nodes[j].ID += fmt.Sprint("-", i)
					}
					with := partitionTable(b, nodes, size[0], c[0])
					moved += len(testenv.Must(partitionTable(b, nodes[:size[1]], size[0], c[0]).Moves(with)))
					least += len(with.PartitionsOf(nodes[size[1]].ID))
				}
				b.ReportMetric(float64(moved)/float64(least), "x-minimum")
			})
		}
	}
}
