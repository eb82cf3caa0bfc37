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
)

// Replicas of a ring must converge when merged in any order. The test merges all
// pairs of rings with at most one node. For a node in both rings, Merge keeps the
// larger by (Weight, Zone, Meta), and Intersect the smaller.
func TestMergeIsAJoin(t *testing.T) {
	rings := []*hashring.Ring{newRing(t, hashring.Options{Points: 1})}
	for i := range 27 { // from the smallest to the largest
		rings = append(rings, newRing(t, hashring.Options{Points: 1}, hashring.Node{
			ID: "a", Weight: 1 + i/9, Zone: "xyz"[:i/3%3], Meta: "xyz"[:i%3],
		}))
	}
	for i, a := range rings {
		for j, b := range rings {
			merged, err := a.Merge(b)
			if err != nil || !merged.Equal(rings[max(i, j)]) {
				t.Errorf("%v merged with %v is %v, %v", slices.Collect(a.Nodes()), slices.Collect(b.Nodes()), slices.Collect(merged.Nodes()), err)
			}
			common, err := a.Intersect(b)
			if err != nil || !common.Equal(rings[min(i, j)]) {
				t.Errorf("%v and %v have %v in common, %v", slices.Collect(a.Nodes()), slices.Collect(b.Nodes()), slices.Collect(common.Nodes()), err)
			}
		}
	}
}

func TestLayoutsHaveNames(t *testing.T) {
	for want, name := range map[hashring.Layout]string{hashring.V1: "v1", hashring.Clusterluck: "clusterluck"} {
		text, err := want.MarshalText()
		if err != nil || string(text) != name || want.String() != name {
			t.Errorf("layout %d is %q, %v, and %v", want, text, err, want)
		}
		got := hashring.Layout(9)
		if err := got.UnmarshalText(text); err != nil || got != want {
			t.Errorf("%q is layout %d, %v", text, got, err)
		}
	}
}

// Values exactly at a limit are accepted. The nodes have no IDs, so a list of
// MaxNodes passes the size check and then fails with ErrID, before it allocates a
// large ring.
func TestLimitsAreInclusive(t *testing.T) {
	most := make([]hashring.Node, hashring.MaxNodes)
	_, ring := hashring.New(hashring.Options{}, most...)
	_, maglev := hashring.NewMaglev(most, 0)
	for name, err := range map[string]error{"New": ring, "NewMaglev": maglev} {
		if !errors.Is(err, hashring.ErrID) {
			t.Errorf("%s of %d nodes without ids: %v, want ErrID", name, len(most), err)
		}
	}
	if j, err := hashring.NewJump(hashring.MaxNodes); err != nil || j.Len() != hashring.MaxNodes {
		t.Errorf("NewJump with MaxNodes: %v", err)
	}
	if a, err := hashring.NewAnchor(hashring.MaxNodes, hashring.MaxNodes); err != nil || a.Len() != hashring.MaxNodes {
		t.Errorf("NewAnchor with MaxNodes: %v", err)
	}
	// The update returns an error, so its points are never built.
	enough, r := errors.New("enough"), newRing(t, hashring.Options{Points: hashring.MaxWeight})
	const heaviest = hashring.MaxPoints / hashring.MaxWeight
	err := r.Update(func(tx *hashring.Tx) error {
		for i := range 3 { // removing each node frees the points for the next
			if err := tx.Set(hashring.Node{ID: strconv.Itoa(i), Weight: heaviest}); err != nil {
				return err
			}
			if err := tx.Set(hashring.Node{ID: "more"}); !errors.Is(err, hashring.ErrTooManyPoints) {
				t.Errorf("exceeding MaxPoints: %v, want ErrTooManyPoints", err)
			}
			tx.Remove(strconv.Itoa(i))
		}
		return enough
	})
	if err != enough {
		t.Errorf("at the point limit: %v", err)
	}
	one, err := hashring.NewBounded(newRing(t, hashring.Options{}, hashring.Node{ID: "a"}), 0x1p63)
	if err != nil {
		t.Fatal(err)
	}
	if got := one.Capacity("a"); got != math.MaxInt64 {
		t.Errorf("a capacity of 2^63 is %d, want the largest number", got)
	}
}

// The Append methods must preserve the existing elements of dst.
func TestAppendPreservesDestination(t *testing.T) {
	nodes := numbered(9)
	for i := range nodes {
		nodes[i].Zone = strconv.Itoa(i % 3)
	}
	for _, opts := range []hashring.Options{{}, {Probes: 2}, clusterluckOptions} {
		r := newRing(t, opts, nodes...)
		for name, f := range map[string]func(dst []string, key string, n int) []string{
			"AppendOwners": r.AppendOwners, "AppendZoneOwners": r.AppendZoneOwners, "AppendPreceding": r.AppendPreceding,
			"AppendOwnersHash": func(dst []string, key string, n int) []string { return r.AppendOwnersHash(dst, r.Hash(key), n) },
		} {
			for n := -1; n <= 10; n++ {
				got, want := f([]string{"x", "y"}, "key", n), append([]string{"x", "y"}, f(nil, "key", n)...)
				if !slices.Equal(got, want) || len(got) != 2+min(max(n, 0), 9) || !distinct(got) {
					t.Errorf("%v: %s of %d behind two others = %q, want %q", opts, name, n, got, want)
				}
			}
		}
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
