package hashring_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestOwnersFollowsZones(t *testing.T) {
	ring := testenv.Must(hashring.New(hashring.Options{},
		hashring.Node{ID: "a", Zone: "x"}, hashring.Node{ID: "b", Zone: "x"}, hashring.Node{ID: "c", Zone: "y"}))
	for i := range 200 {
		key := fmt.Sprint("user:", i)
		for _, n := range []int{-1, 0, 1, 2, 3, math.MaxInt} {
			got, want := ring.Owners(key, n), ring.AppendZoneOwners(nil, key, n)
			if !slices.Equal(got, want) || n == 2 && !slices.Contains(got, "c") {
				t.Fatalf("Owners(%q, %d) = %v, want %v", key, n, got, want)
			}
		}
	}
	if got := new(hashring.Ring).Owners("k", 2); got != nil {
		t.Errorf("an empty ring has the owners %q", got)
	}
}
