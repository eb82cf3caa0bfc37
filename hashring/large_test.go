package hashring_test

import (
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// The lookup index can represent slots below 65,535. Rings near that size, and
// rings that cross it, must agree with their points in every lookup method.
func TestRingsAroundTheIndexLimit(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	skipShort(t)
	added := testenv.Size(2, 5, 5)
	for _, probes := range []int{1, 2}[:testenv.Size(1, 2, 2)] {
		nodes := make([]hashring.Node, 65_534)
		for i := range nodes {
			nodes[i] = hashring.Node{ID: "n" + strconv.Itoa(i)}
		}
		r := newRing(t, hashring.Options{Points: 1, Probes: probes}, nodes...)
		checkWays(t, r)
		for i := len(nodes); i < len(nodes)+added; i++ { // cross the limit one node at a time
			if err := r.Add(hashring.Node{ID: "n" + strconv.Itoa(i)}); err != nil {
				t.Fatal(err)
			}
			checkWays(t, r)
		}
		for i := range added + 1 { // shrink below it again, leaving free slots
			r.Remove("n" + strconv.Itoa(len(nodes)+added-1-i))
			r.Remove("n" + strconv.Itoa(i))
			checkWays(t, r)
		}
	}
}

// checkWays compares the owners from the lookup index, if the ring has one, with
// those from the points. A walk of more than 16 nodes always uses the points.
func checkWays(t *testing.T, r *hashring.Ring) {
	t.Helper()
	b, err := hashring.NewBounded(r, 1e6)
	if err != nil {
		t.Fatal(err)
	}
	dst := make([]string, 0, 17)
	for i := range 300 {
		key := "key" + strconv.Itoa(i)
		dst = r.AppendOwners(dst[:0], key, 17)
		byBytes, _ := r.OwnerBytes([]byte(key))
		byHash, _ := r.OwnerHash(r.Hash(key))
		lease, _ := b.Acquire(key)
		first := r.AppendOwners(nil, key, 1)[0]
		owner, ok := r.Owner(key)
		if want := dst[0]; !ok || owner != want || byBytes != want || byHash != want || first != want || lease.Node != want {
			t.Fatalf("%d nodes: %q belongs to %q by its points, Owner %q, OwnerBytes %q, OwnerHash %q, AppendOwners %q, Acquire %q",
				r.Len(), key, want, owner, byBytes, byHash, first, lease.Node)
		}
		lease.Release()
	}
}
