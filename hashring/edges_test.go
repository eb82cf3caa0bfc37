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

// Replicas of a ring that are merged in any order must end as one. These are all
// rings of one node or none, with each other: of a node that both have, Merge
// keeps the larger by (Weight, Zone, Meta), Intersect the smaller.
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

// What is just at a limit is accepted. Nodes without an id are refused for that,
// before a ring of the most nodes takes its memory.
func TestTheMostIsAllowed(t *testing.T) {
	most := make([]hashring.Node, hashring.MaxNodes)
	_, ring := hashring.New(hashring.Options{}, most...)
	_, maglev := hashring.NewMaglev(most, 0)
	for name, err := range map[string]error{"New": ring, "NewMaglev": maglev} {
		if !errors.Is(err, hashring.ErrID) {
			t.Errorf("%s of %d nodes without ids: %v, want ErrID", name, len(most), err)
		}
	}
	if j, err := hashring.NewJump(hashring.MaxNodes); err != nil || j.Len() != hashring.MaxNodes {
		t.Errorf("NewJump of the most nodes: %v", err)
	}
	if a, err := hashring.NewAnchor(hashring.MaxNodes, hashring.MaxNodes); err != nil || a.Len() != hashring.MaxNodes {
		t.Errorf("NewAnchor of the most nodes: %v", err)
	}
	// An update that ends with an error lays nothing out.
	enough, r := errors.New("enough"), newRing(t, hashring.Options{Points: hashring.MaxWeight})
	const heaviest = hashring.MaxPoints / hashring.MaxWeight
	err := r.Update(func(tx *hashring.Tx) error {
		for i := range 3 { // each makes room for the next
			if err := tx.Set(hashring.Node{ID: strconv.Itoa(i), Weight: heaviest}); err != nil {
				return err
			}
			if err := tx.Set(hashring.Node{ID: "more"}); !errors.Is(err, hashring.ErrTooManyPoints) {
				t.Errorf("a point more than the most: %v", err)
			}
			tx.Remove(strconv.Itoa(i))
		}
		return enough
	})
	if err != enough {
		t.Errorf("as many points as there may be: %v", err)
	}
	one, err := hashring.NewBounded(newRing(t, hashring.Options{}, hashring.Node{ID: "a"}), 0x1p63)
	if err != nil {
		t.Fatal(err)
	}
	if got := one.Capacity("a"); got != math.MaxInt64 {
		t.Errorf("a capacity of 2^63 is %d, want the largest number", got)
	}
}

// The methods that append leave alone what is there.
func TestAppendingKeepsWhatIsThere(t *testing.T) {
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

// A bucket may have more points than the sort by parts has room for, where
// positions have two bits.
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

// Two points that come to a position where there was none, the first of a page,
// are in the order of their ids, though their places in memory are not.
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
	r.Remove(others[3].ID) // new nodes take these places, the last first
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

// Bytes must say what the collector frees when the ring goes, but for what the
// allocator rounds up: 1 to 2 %. IDs are not counted, and are the test's.
func TestBytesAreWhatIsHeld(t *testing.T) {
	nodes := numbered(60_000) // for so many, what an allocator rounds up is little
	for i := range nodes {
		nodes[i].Zone = "z"
	}
	before := testenv.Heap()
	r := newRing(t, hashring.Options{Points: 1}, nodes...)
	check := func(what string) {
		t.Helper()
		held, said := testenv.Heap()-before, r.MemoryBytes()
		if off := math.Abs(float64(held-said)) / float64(held); off > 0.025 {
			t.Errorf("%s: it holds %d bytes and says %d", what, held, said)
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

// A node that comes takes the place of one that left, and no more room than it
// needs if none left, or a ring whose nodes come and go would grow without end.
func TestNodesTakeTheRoomTheyNeed(t *testing.T) {
	const each = 160*8 + 64 // points, and what is kept of a node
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

// Lookups are fast as nearly all keys are answered by one line. The others are in
// buckets of more points than a line has room for, or just at a point: one key in
// 50, and each probe of several may be one.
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

// News of a node's metadata must not cost a copy of its points.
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
