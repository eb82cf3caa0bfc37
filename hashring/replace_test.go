package hashring_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
)

func TestFromIDs(t *testing.T) {
	r, err := hashring.FromIDs("n2", "n0", "n1")
	if err != nil || !r.Equal(ring(t, 3, 1)) {
		t.Errorf("FromIDs differs from New; error %v", err)
	}
	if _, err := hashring.FromIDs("a", "a"); !errors.Is(err, hashring.ErrDuplicate) {
		t.Errorf("duplicate ID: got %v, want ErrDuplicate", err)
	}
}

// Small changes patch the ring and large ones rebuild it. Both must give the ring that
// New builds.
func TestReplaceMatchesNew(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for _, opts := range []hashring.Options{{Points: 8}, {Layout: hashring.Clusterluck}} {
		r, pool := newRing(t, opts), numbered(40)
		for round := range 100 {
			for range []int{1, 3, 60}[round%3] {
				n := &pool[rnd.IntN(len(pool))]
				n.Weight, n.Zone, n.Meta = rnd.IntN(4)-1, "ab"[rnd.IntN(2):], "ab"[rnd.IntN(2):]
			}
			nodes := slices.DeleteFunc(slices.Clone(pool), func(n hashring.Node) bool { return n.Weight < 0 || round == 50 })
			if err := r.Replace(nodes...); err != nil {
				t.Fatal(err)
			}
			want := newRing(t, opts, nodes...)
			if !r.Equal(want) || !slices.Equal(slices.Collect(r.All()), slices.Collect(want.All())) {
				t.Fatalf("%v, round %d: Replace differs from New", opts, round)
			}
			before := r.Snapshot()
			slices.Reverse(nodes)
			if err := r.Replace(nodes...); err != nil || r.Snapshot() != before {
				t.Fatalf("%v, round %d: the same list gave a new snapshot; error %v", opts, round, err)
			}
		}
	}
}

func TestReplaceRejectsInvalidLists(t *testing.T) {
	r := newRing(t, hashring.Options{Points: 1 << 13}, numbered(1)...)
	before := r.Snapshot()
	for want, bad := range map[error]hashring.Node{
		hashring.ErrID:            {},
		hashring.ErrDuplicate:     {ID: "a"},
		hashring.ErrWeight:        {ID: "b", Weight: -1},
		hashring.ErrTooManyPoints: {ID: "b", Weight: hashring.MaxWeight},
	} {
		if err := r.Replace(hashring.Node{ID: "a"}, bad); !errors.Is(err, want) || r.Snapshot() != before {
			t.Errorf("Replace with %+v: got %v, want %v and an unchanged ring", bad, err, want)
		}
	}
}
