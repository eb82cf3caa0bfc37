package hashring_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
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

// With two-bit positions, the points are too clustered for the counting sort.
func TestManyPointsAtOnePosition(t *testing.T) {
	opts := hashring.Options{Points: 40, Probes: 1}
	r := newRing(t, hashring.Truncated(opts, hashring.PositionBits-2))
	w := newReferenceRing(opts, hashring.PositionBits-2)
	err := r.Update(func(tx *hashring.Tx) error {
		for i := range 60 {
			n := hashring.Node{ID: "n" + strconv.Itoa(i), Weight: 1}
			w.nodes[n.ID] = n
			if err := tx.Set(n); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	w.lay()
	w.checkAll(t, r)
	for i := range 50 {
		w.check(t, r, strconv.Itoa(i))
	}
}

// Two new points at a previously empty position, the first of a page, must be
// ordered by node ID, even if their slots are in the opposite order.
func TestNewPointsShareTheFirstPosition(t *testing.T) {
	opts := hashring.Truncated(hashring.Options{Points: 1}, hashring.PositionBits-6)
	var first, others []hashring.Node // at position 0, and elsewhere
	for i := 0; len(first) < 2 || len(others) < 100; i++ {
		n := hashring.Node{ID: fmt.Sprintf("n%04d", i)}
		for p := range newRing(t, opts, n).All() {
			if p.Position == 0 {
				first = append(first, n)
			} else {
				others = append(others, n)
			}
		}
	}
	r := newRing(t, opts, others...)
	r.Remove(others[3].ID) // new nodes reuse the freed slots in reverse order
	r.Remove(others[7].ID)
	err := r.Update(func(tx *hashring.Tx) error { return errors.Join(tx.Add(first[0]), tx.Add(first[1])) })
	if err != nil {
		t.Fatal(err)
	}
	i := 0
	for p := range r.All() {
		if i < 2 && p.Node != first[i].ID {
			t.Errorf("point %d is of %s, want %s", i, p.Node, first[i].ID)
		}
		i++
	}
}

// MemoryBytes must match the ring's live heap, except for the allocator's rounding
// of 1 to 2%. The ID strings belong to the test, and are not counted.
func TestMemoryBytesMatchesHeap(t *testing.T) {
	nodes := numbered(60_000) // large enough that the allocator's rounding is small
	for i := range nodes {
		nodes[i].Zone = "z"
	}
	before := testenv.Heap()
	r := newRing(t, hashring.Options{Points: 1}, nodes...)
	check := func(what string) {
		t.Helper()
		held, said := testenv.Heap()-before, r.MemoryBytes()
		if off := math.Abs(float64(held-said)) / float64(held); off > 0.025 {
			t.Errorf("%s: the heap holds %d bytes, but MemoryBytes = %d", what, held, said)
		}
	}
	check("new")
	err := r.Update(func(tx *hashring.Tx) error {
		for _, n := range nodes[:4000] {
			tx.Remove(n.ID)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	check("with places that are free")
	runtime.KeepAlive(nodes)
}

// A new node must reuse the slot of a removed one if there is any, and allocate no
// more than it needs, or a ring would grow without bound under churn.
func TestChurnDoesNotGrowMemory(t *testing.T) {
	const each = 160*8 + 64 // the points, and the per-node overhead
	r := newRing(t, hashring.Options{}, numbered(200)...)
	for i, id := range []string{"new", "newer", "newest"} {
		before := r.MemoryBytes()
		if err := r.Add(hashring.Node{ID: id}); err != nil {
			t.Fatal(err)
		}
		if got := r.MemoryBytes() - before; got > each {
			t.Errorf("node %q takes %d bytes, want at most %d", id, got, each)
		}
		before = r.MemoryBytes()
		r.Remove("n" + strconv.Itoa(i))
		if err := r.Add(hashring.Node{ID: id + "'"}); err != nil {
			t.Fatal(err)
		}
		if got := r.MemoryBytes() - before; got > 8 {
			t.Errorf("a node in place of another takes %d bytes", got)
		}
	}
}

// Lookups are fast because one line of the index resolves nearly every key. The
// exceptions are keys in an overfull bucket or very close to a point. That is about
// one key in 50, per probe.
func TestLinesAnswerNearlyAllKeys(t *testing.T) {
	const keys = 20_000
	for probes, most := range map[int]int{1: keys / 40, 2: keys / 16} {
		s := newRing(t, hashring.Options{Probes: probes}, numbered(100)...).Snapshot()
		rnd, slow := rand.New(rand.NewPCG(7, 0)), 0
		for range keys {
			if !s.ByLines(rnd.Uint64()) {
				slow++
			}
		}
		if slow > most {
			t.Errorf("%d probes: the lines do not answer %d of %d keys, want at most %d", probes, slow, keys, most)
		}
	}
}

// Changing a node's metadata must not copy its points.
func TestMetadataCopiesNoPoints(t *testing.T) {
	perUpdate := func(points int) uint64 {
		r := newRing(t, hashring.Options{Points: points}, numbered(100)...)
		return testenv.Allocated(func() {
			for i := range 50 {
				if err := r.Set(hashring.Node{ID: "n7", Meta: fmt.Sprint(i)}); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
	if few, many := perUpdate(1), perUpdate(1000); many > few*5/4 {
		t.Errorf("50 updates of metadata allocate %d bytes on few points and %d on many", few, many)
	}
}
