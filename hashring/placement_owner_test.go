package hashring_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

type keyedPlacement[N any] interface {
	hashring.Placement
	Owner(key string) (N, bool)
}

// checkOwner compares Owner with Locate, whose results index nodes.
func checkOwner[N comparable](t *testing.T, p, empty keyedPlacement[N], nodes []N) {
	t.Helper()
	for i := range 100 {
		key := strconv.Itoa(i)
		want := nodes[p.Locate(xxh3.HashString(key))]
		if got, ok := p.Owner(key); got != want || !ok {
			t.Fatalf("%T: Owner(%q) = %v, %v; want %v", p, key, got, ok, want)
		}
	}
	if allocs := testing.AllocsPerRun(10, func() { p.Owner("key") }); allocs != 0 {
		t.Errorf("%T: Owner allocates %v times, want 0", p, allocs)
	}
	if got, ok := empty.Owner("key"); ok {
		t.Errorf("%T without nodes has the owner %v", empty, got)
	}
}

func TestPlacementsLookUpKeys(t *testing.T) {
	ids, numbers := []string{"c", "a", "b"}, []int{0, 1, 2}
	nodes := hashring.NodesOf(ids...)
	checkOwner(t, testenv.Must(hashring.NewRendezvous(nodes)), new(hashring.Rendezvous), ids)
	checkOwner(t, testenv.Must(hashring.NewMaglev(nodes, 0)), new(hashring.Maglev), ids)
	checkOwner(t, testenv.Must(hashring.NewMultiProbe(nodes, 0)), new(hashring.MultiProbe), ids)
	checkOwner(t, testenv.Must(hashring.NewJump(3)), new(hashring.Jump), numbers)
	checkOwner(t, testenv.Must(hashring.NewAnchor(8, 3)), new(hashring.Anchor), numbers)
}

func TestRendezvousAppendOwnersNamesTheTopNodes(t *testing.T) {
	nodes := hashring.NodesOf("c", "a", "b")
	r := testenv.Must(hashring.NewRendezvous(nodes))
	for n := -1; n < 5; n++ {
		want := []string{"kept"}
		for _, i := range r.AppendTop(nil, xxh3.HashString("key"), n) {
			want = append(want, nodes[i].ID)
		}
		got := r.AppendOwners([]string{"kept"}, "key", n)
		if !slices.Equal(got, want) {
			t.Errorf("%d owners: got %q, want %q", n, got, want)
		}
		if allocs := testing.AllocsPerRun(10, func() { r.AppendOwners(got[:0], "key", n) }); allocs != 0 {
			t.Errorf("%d owners take %v allocations, want 0", n, allocs)
		}
	}
}
