package hashring_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/zeebo/xxh3"
)

// The lookup index (the lines) can represent 65,535 nodes. A ring of that size must
// use it, without mistaking the marker of an overfull bucket for a node. With three
// more nodes, their slots no longer fit.
func TestLargestRingWithLines(t *testing.T) {
	r := newRing(t, hashring.Options{Points: 1}, numbered(65_535)...)
	if s := r.Snapshot(); !s.ByLines(s.Hash("key0")) {
		t.Errorf("a ring of %d nodes has no lines", r.Len())
	}
	check := func() {
		t.Helper()
		for i := range 300 {
			key := "key" + strconv.Itoa(i)
			got, _ := r.Owner(key)
			if want := r.AppendOwners(nil, key, 17)[0]; got != want { // a long walk bypasses the index
				t.Fatalf("%d nodes: %s belongs to %q, by its points to %q", r.Len(), key, got, want)
			}
		}
	}
	check()
	err := r.Update(func(tx *hashring.Tx) error {
		return errors.Join(tx.Add(hashring.Node{ID: "x", Weight: 3000}), tx.Add(hashring.Node{ID: "y", Weight: 3000}),
			tx.Add(hashring.Node{ID: "z", Weight: 3000}))
	})
	if err != nil {
		t.Fatal(err)
	}
	check()
}

// A page of up to 511 points uses a counting sort, and a larger one a fallback.
// Pages on both sides of that limit must be sorted correctly.
func TestPagesOfAnySizeAreSorted(t *testing.T) {
	for points := 510; points < 515; points++ {
		opts := hashring.Truncated(hashring.Options{Points: points}, hashring.PositionBits)
		if owner, ok := newRing(t, opts, hashring.Node{ID: "a"}).Owner("key"); owner != "a" || !ok {
			t.Errorf("%d points at one position: the owner is %q, %v", points, owner, ok)
		}
	}
}

// With one-bit positions, all points of a page share one position. Removing all of
// them, or the first, must also update the owners in the preceding buckets.
func TestPageLosesItsPoints(t *testing.T) {
	opts := hashring.Truncated(hashring.Options{Points: 1}, hashring.PositionBits-1)
	var halves [2][]hashring.Node
	for i := 0; len(halves[0]) < 2 || len(halves[1]) < 100; i++ {
		n := hashring.Node{ID: fmt.Sprintf("n%04d", i)}
		half := splitMix(xxh3.HashString(n.ID), 0) >> 63
		if half == 1 || len(halves[0]) < 2 {
			halves[half] = append(halves[half], n)
		}
	}
	for name, gone := range map[string][]hashring.Node{
		"all of a page":       halves[0],
		"the first of a page": halves[1][:1],
	} {
		r := newRing(t, opts, slices.Concat(halves[0], halves[1])...)
		err := r.Update(func(tx *hashring.Tx) error {
			for _, n := range gone {
				tx.Remove(n.ID)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		fresh := newRing(t, opts, slices.Collect(r.Nodes())...)
		checkEqualReads(t, name, r.Snapshot(), fresh.Snapshot(), rand.New(rand.NewPCG(1, 0)))
	}
}

// In the Clusterluck layout, a node may have two points at one position, with other
// nodes' points between them. Lowering its weight must remove the right one, which
// need not be the first.
func TestLighterNodeLosesItsLastPoint(t *testing.T) {
	opts := hashring.Truncated(hashring.Options{Layout: hashring.Clusterluck}, hashring.PositionBits)
	for i := range 50 {
		id := "a" + strconv.Itoa(i)
		r := newRing(t, opts, append(numbered(7)[3:], hashring.Node{ID: id, Weight: 2})...)
		if err := r.SetWeight(id, 1); err != nil {
			t.Fatal(err)
		}
		fresh := newRing(t, opts, slices.Collect(r.Nodes())...)
		if got, want := r.AppendOwners(nil, "key", 5), fresh.AppendOwners(nil, "key", 5); !slices.Equal(got, want) {
			t.Fatalf("once %s has lost a point the owners are %v, want %v", id, got, want)
		}
	}
}

// If two rings each have one point, at the same position but of different nodes,
// every key moves, with any number of probes.
func TestDiffOfOnePosition(t *testing.T) {
	opts := hashring.Truncated(hashring.Options{Points: 1, Probes: 2}, hashring.PositionBits)
	d := delta(t, snapshotOf(t, opts, hashring.Node{ID: "a"}), snapshotOf(t, opts, hashring.Node{ID: "b"}))
	if d.Moved != 1 {
		t.Errorf("of all keys %v move, want 1", d.Moved)
	}
}

// MemoryBytes counts the points, the page headers, the lines and their stale bits,
// and each node's ID, weight and sort position. Removing a node frees its points,
// and adds a 4-byte entry for its free slot.
func TestMemoryBytesCountsEveryPart(t *testing.T) {
	const nodes, pages, word = 10, 100, strconv.IntSize / 8
	r := newRing(t, hashring.Options{Points: pages * 88 / nodes}, numbered(nodes)...)
	want := pages*(88*8+3*word+8*64) + (pages*8/32+1)*4 + nodes*(2*word+4+4) + 4 // the last term is the node count of the only zone
	if got := r.MemoryBytes(); got != want {
		t.Errorf("a new ring has %d bytes, want %d", got, want)
	}
	r.Remove("n3")
	want -= pages * 88 / nodes * 8
	if got := r.MemoryBytes(); got < want+4 || got > want+16 { // append may allocate spare capacity
		t.Errorf("without one node it has %d bytes, want %d and a few", got, want)
	}
}

// A long walk tracks the visited nodes in a bitset.
func TestLongWalkTakesLittleMemory(t *testing.T) {
	r, dst := ring(t, 1000, 1), make([]string, 0, 20)
	// The bitset takes 128 bytes; the rest allows for allocations by the runtime.
	if got := testenv.Allocated(func() { r.AppendOwners(dst, "key", 20) }); got > 1<<16 {
		t.Errorf("20 owners of 1000 allocate %d bytes", got)
	}
}
