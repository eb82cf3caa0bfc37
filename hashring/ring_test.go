package hashring_test

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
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
