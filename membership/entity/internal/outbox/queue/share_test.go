package queue

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func TestArcsHoldThePositionsOfTheOwnKeys(t *testing.T) {
	nodes := []hashring.Node{{ID: "a", Weight: 1}, {ID: "b", Weight: 1}, {ID: "c", Weight: 2}}
	for size := 1; size <= len(nodes); size++ {
		ring, err := hashring.New(hashring.Options{Points: 4}, nodes[:size]...) // so that keys fall into the arc that wraps
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			share := &Share{Ring: ring.Snapshot(), Self: n.ID}
			arcs := share.arcs()
			for i := range 2000 {
				key := strconv.Itoa(i / 2)
				pos := store.Position(key, i%2 == 0)
				if got := slices.ContainsFunc(arcs, func(a store.Arc) bool { return a.First <= pos && pos <= a.Last }); got != share.Has(key) {
					t.Fatalf("the arcs of %s among %d nodes hold the key %s: %t", n.ID, size, key, got)
				}
			}
		}
	}
}

func TestRemainingArcs(t *testing.T) {
	arcs := []store.Arc{{First: 0, Last: 9}, {First: 20, Last: 29}}
	for _, tt := range []struct {
		cursor  int64
		skipped []int64
		want    string
	}{
		{0, nil, "[{0 9} {20 29}]"},
		{9, nil, "[{9 9} {20 29}]"},
		{30, nil, "[]"},
		{0, []int64{0, 5, 6, 15, 29}, "[{1 4} {7 9} {20 28}]"},
		{25, []int64{5, 22, 25, 25}, "[{26 29}]"},
	} {
		if got := fmt.Sprint(remainingArcs(arcs, tt.cursor, tt.skipped)); got != tt.want {
			t.Errorf("from %d without %v: got %s, want %s", tt.cursor, tt.skipped, got, tt.want)
		}
	}
}
