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

// The largest ring whose nodes all have room in a line must use its lines, and a
// bucket with more points than a line has room for must not be taken for a node.
// With three nodes more there is no room for their numbers.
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
			if want := r.AppendOwners(nil, key, 17)[0]; got != want { // a long walk goes by points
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

// A page of up to 511 points is sorted in parts. One that has as many as there are
// parts, or more, must be sorted too.
func TestPagesOfAnySizeAreSorted(t *testing.T) {
	for points := 510; points < 515; points++ {
		opts := hashring.Truncated(hashring.Options{Points: points}, hashring.PositionBits)
		if owner, ok := newRing(t, opts, hashring.Node{ID: "a"}).Owner("key"); owner != "a" || !ok {
			t.Errorf("%d points at one position: the owner is %q, %v", points, owner, ok)
		}
	}
}

// Positions of one bit: a page has all points at one position, and loses them or
// the first of them. The keys of the buckets before must follow.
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

// Under clusterluck a node may have two points at one position with others between
// them. Of these the one must go that it has no more, not the first.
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

// Two rings of one point each, at the same position but of different nodes, agree
// about no key, however many probes it has.
func TestDiffOfOnePosition(t *testing.T) {
	opts := hashring.Truncated(hashring.Options{Points: 1, Probes: 2}, hashring.PositionBits)
	d := delta(t, snapshotOf(t, opts, hashring.Node{ID: "a"}), snapshotOf(t, opts, hashring.Node{ID: "b"}))
	if d.Moved != 1 {
		t.Errorf("of all keys %v move, want 1", d.Moved)
	}
}

// Every part of a ring counts: points, heads of pages, lines, the bits that say
// which are stale, and of a node its id, weight and place in the order. A node that
// leaves takes its points along, and leaves a number of 4 bytes.
func TestMemoryBytesCountsEveryPart(t *testing.T) {
	const nodes, pages, word = 10, 100, strconv.IntSize / 8
	r := newRing(t, hashring.Options{Points: pages * 88 / nodes}, numbered(nodes)...)
	want := pages*(88*8+3*word+8*64) + (pages*8/32+1)*4 + nodes*(2*word+4+4) + 4 // and the size of its one zone
	if got := r.MemoryBytes(); got != want {
		t.Errorf("a new ring has %d bytes, want %d", got, want)
	}
	r.Remove("n3")
	want -= pages * 88 / nodes * 8
	if got := r.MemoryBytes(); got < want+4 || got > want+16 { // what is appended to has room to spare
		t.Errorf("without one node it has %d bytes, want %d and a few", got, want)
	}
}

// A walk remembers the nodes that it saw in a bit each, once there are many.
func TestLongWalkTakesLittleMemory(t *testing.T) {
	r, dst := ring(t, 1000, 1), make([]string, 0, 20)
	// It takes 128 bytes; the rest is for what the runtime may do meanwhile.
	if got := testenv.Allocated(func() { r.AppendOwners(dst, "key", 20) }); got > 1<<16 {
		t.Errorf("20 owners of 1000 allocate %d bytes", got)
	}
}
