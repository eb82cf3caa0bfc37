package hashring_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
)

func TestAppendOwnerBatchMatchesOwner(t *testing.T) {
	stale := ring(t, 400, 1)
	stale.Remove("n7")
	if err := stale.Add(hashring.Node{ID: "new"}); err != nil {
		t.Fatal(err)
	}
	if stales, _, _ := stale.Snapshot().Stale(); stales == 0 {
		t.Fatal("the updates left no stale line")
	}
	keys := make([]string, 20_000)
	for i := range keys {
		keys[i] = strconv.Itoa(i)
	}
	for name, r := range map[string]*hashring.Ring{
		"zero":        new(hashring.Ring),
		"small":       ring(t, 3, 1),
		"large":       ring(t, 400, 1),
		"stale lines": stale,
		"many ties":   newRing(t, hashring.Truncated(hashring.Options{}, 26), numbered(400)...),
		"two probes":  newRing(t, hashring.Options{Probes: 2}, numbered(400)...),
		"clusterluck": newRing(t, hashring.Options{Layout: hashring.Clusterluck}, numbered(5)...),
	} {
		t.Run(name, func(t *testing.T) {
			want := []string{"kept"}
			for _, key := range keys {
				id, _ := r.Owner(key)
				want = append(want, id)
			}
			for _, n := range []int{0, 1, 7, 8, 127, 128, 129, 136, 256, len(keys)} {
				if got := r.AppendOwnerBatch([]string{"kept"}, keys[:n]); !slices.Equal(got, want[:1+n]) {
					t.Errorf("a batch of %d keys differs from Owner", n)
				}
			}
			dst := slices.Clone(keys[:300])
			if got := testing.AllocsPerRun(3, func() { r.AppendOwnerBatch(dst[:0], keys[:300]) }); got != 0 {
				t.Errorf("got %v allocations, want 0", got)
			}
			if !slices.Equal(dst, want[1:301]) {
				t.Error("a batch into a used slice differs from Owner")
			}
		})
	}
}
