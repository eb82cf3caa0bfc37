package hashring_test

import (
	"fmt"
	"log"
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
)

// A join changes the replicas of far more keys than it gives a new owner.
func ExampleDelta_ReplicaMoves() {
	ring, err := hashring.FromIDs("a", "b", "c", "d", "e", "f")
	if err != nil {
		log.Fatal(err)
	}
	before := ring.Snapshot()
	if err := ring.Add(hashring.Node{ID: "g"}); err != nil {
		log.Fatal(err)
	}

	delta, err := hashring.Diff(before, ring.Snapshot())
	if err != nil {
		log.Fatal(err)
	}
	moves, err := delta.ReplicaMoves(3, hashring.RuleZone)
	if err != nil {
		log.Fatal(err)
	}

	var positions uint64
	position := ring.Hash("user:1") >> (64 - hashring.PositionBits)
	for m := range moves {
		positions += m.Len()
		if m.Contains(position) {
			fmt.Println("user:1 moves from", m.From, "to", m.To)
		}
	}
	fmt.Printf("%.0f %% of the keys change owner\n", 100*delta.Moved)
	fmt.Printf("%.0f %% change replicas\n", 100*float64(positions)/(1<<hashring.PositionBits))
	// Output:
	// user:1 moves from [a b c] to [a b g]
	// 13 % of the keys change owner
	// 42 % change replicas
}

// The only node of a zone holds a replica of every key, whatever its weight.
func ExampleRing_ReplicaRanges() {
	ring, err := hashring.New(hashring.Options{},
		hashring.Node{ID: "ams-1", Zone: "ams"}, hashring.Node{ID: "ams-2", Zone: "ams"},
		hashring.Node{ID: "fra-1", Zone: "fra"})
	if err != nil {
		log.Fatal(err)
	}
	ranges, err := ring.ReplicaRanges(2, hashring.RuleZone)
	if err != nil {
		log.Fatal(err)
	}

	for node := range ring.Nodes() {
		var positions uint64
		for r, replicas := range ranges {
			if slices.Contains(replicas, node.ID) {
				positions += r.Len()
			}
		}
		fmt.Printf("%s holds %.0f %% of the keys\n", node.ID, 100*float64(positions)/(1<<hashring.PositionBits))
	}
	// Output:
	// ams-1 holds 52 % of the keys
	// ams-2 holds 48 % of the keys
	// fra-1 holds 100 % of the keys
}
