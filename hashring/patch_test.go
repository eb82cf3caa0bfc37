package hashring_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// Snapshots share pages and lines with earlier and later snapshots, and with those
// of clones. Each must keep matching a ring that is built from scratch with its
// nodes.
func TestHeldSnapshotsKeepTheirOwners(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	tests := []struct {
		name  string
		nodes int
		opts  hashring.Options
	}{
		{"one probe", 200, hashring.Options{}},
		{"two probes", 200, hashring.Options{Probes: 2}},
		{"mostly empty buckets", 8, hashring.Options{Points: 1}},
	}
	for _, tt := range tests {
		if !testenv.Long() {
			tt.nodes = max(tt.nodes/5, 8)
		}
		t.Run(tt.name, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(1, 1))
			main := newRing(t, tt.opts, weighted(tt.nodes)...)
			rings := []*hashring.Ring{main}
			var held []*hashring.Snapshot
			for range max(rounds(40), 16) {
				r := rings[rnd.IntN(len(rings))]
				if len(rings) < 4 && rnd.IntN(8) == 0 {
					rings = append(rings, r.Clone())
				}
				changeOne(t, r, tt.nodes, rnd)
				held = append(held, r.Snapshot())
			}
			for i, s := range held {
				fresh := newRing(t, s.Options(), slices.Collect(s.Nodes())...)
				checkEqualReads(t, fmt.Sprintf("snapshot %d", i), s, fresh.Snapshot(), rnd)
			}
		})
	}
}

// weighted returns n nodes of weights 1 to 3.
func weighted(n int) []hashring.Node {
	nodes := make([]hashring.Node, n)
	for i := range nodes {
		nodes[i] = hashring.Node{ID: fmt.Sprintf("w%d", i), Weight: 1 + i%3}
	}
	return nodes
}

// changeOne adds, removes or reweights one of about n nodes. The change is small
// enough that the update patches the table instead of rebuilding it.
func changeOne(t *testing.T, r *hashring.Ring, n int, rnd *rand.Rand) {
	t.Helper()
	id := fmt.Sprintf("w%d", rnd.IntN(n+n/4))
	if rnd.IntN(3) == 0 && r.Remove(id) {
		return
	}
	if err := r.Set(hashring.Node{ID: id, Weight: 1 + rnd.IntN(3)}); err != nil {
		t.Fatal(err)
	}
}

// checkEqualReads compares the lookups of two snapshots with the same nodes.
func checkEqualReads(t *testing.T, name string, got, want *hashring.Snapshot, rnd *rand.Rand) {
	t.Helper()
	for range rounds(2000) {
		h := rnd.Uint64()
		key := strconv.FormatUint(h, 36)
		if g, _ := got.Owner(key); g != want.AppendOwners(nil, key, 17)[0] {
			t.Fatalf("%s: %s belongs to %q, want %q", name, key, g, want.AppendOwners(nil, key, 17)[0])
		}
		g, _ := got.OwnerHash(h)
		w, _ := want.OwnerHash(h)
		if g != w {
			t.Fatalf("%s: hash %016x belongs to %q, want %q", name, h, g, w)
		}
		if g, w := got.AppendOwnersHash(nil, h, 3), want.AppendOwnersHash(nil, h, 3); !slices.Equal(g, w) {
			t.Fatalf("%s: the owners of hash %016x are %q, want %q", name, h, g, w)
		}
	}
	if !slices.Equal(slices.Collect(got.All()), slices.Collect(want.All())) {
		t.Fatalf("%s: its points differ from those of a new ring", name)
	}
}

// Readers run concurrently with patching updates, so that the race detector can
// verify that shared memory is never written.
func TestReadsDuringPatches(t *testing.T) {
	r := newRing(t, hashring.Options{}, weighted(200)...)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for g := range 3 {
		wg.Go(func() {
			rnd := rand.New(rand.NewPCG(2, uint64(g)))
			for {
				select {
				case <-stop:
					return
				default:
				}
				s, h := r.Snapshot(), rnd.Uint64()
				owner, ok := s.OwnerHash(h)
				owners := s.AppendOwnersHash(nil, h, 20) // bypasses the lookup index
				if !ok || owners[0] != owner || s.AppendOwnersHash(nil, h, 3)[2] != owners[2] {
					t.Errorf("hash %016x belongs to %q by lines and to %q by points", h, owner, owners[0])
					return
				}
			}
		})
	}
	rnd := rand.New(rand.NewPCG(3, 0))
	for range max(rounds(300), 100) {
		changeOne(t, r, 200, rnd)
	}
	close(stop)
	wg.Wait()
}

// At most one line in twelve may be stale, or lookups would stay slow. All other
// lines must match those of a new table.
func TestFewLinesAreStale(t *testing.T) {
	nodes := max(rounds(300), 100)
	for _, opts := range []hashring.Options{{}, {Points: 1}, {Probes: 2, Points: 20}} {
		r := newRing(t, opts, weighted(nodes)...)
		rnd, most := rand.New(rand.NewPCG(4, 0)), 0
		for range max(rounds(150), 50) {
			changeOne(t, r, nodes, rnd)
			stales, lines, set := r.Snapshot().Stale()
			if stales != set || stales > lines/12 {
				t.Fatalf("%v: %d lines are stale, %d marked so, of %d", opts, stales, set, lines)
			}
			most = max(most, stales)
		}
		if most == 0 && opts.Points == 0 {
			t.Errorf("%v: no line was ever stale: every update copies all", opts)
		}
	}
}

// A batch that is large enough to rebuild the table must give the same ring as its
// changes applied one by one.
func TestLargeBatches(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 0))
	for range max(rounds(40), 15) {
		r := newRing(t, hashring.Options{Points: 3}, weighted(rnd.IntN(60))...)
		single := r.Clone()
		err := r.Update(func(tx *hashring.Tx) error {
			for range 1 + rnd.IntN(80) {
				id := fmt.Sprintf("w%d", rnd.IntN(90))
				if rnd.IntN(2) == 0 {
					tx.Remove(id)
					single.Remove(id)
					continue
				}
				n := hashring.Node{ID: id, Weight: 1 + rnd.IntN(4)}
				if err := tx.Set(n); err != nil {
					return err
				}
				if err := single.Set(n); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if !r.Equal(single) {
			t.Fatal("a batch and its changes one by one give different rings")
		}
		checkEqualReads(t, "the batch", r.Snapshot(), single.Snapshot(), rnd)
	}
}

// If all points are in one of eight buckets, walking backward from the first wraps
// around the circle.
func TestOneBucketHasAllPoints(t *testing.T) {
	var nodes []hashring.Node
	for i := 0; len(nodes) < 6; i++ {
		id := fmt.Sprintf("w%d", i)
		alone := newRing(t, hashring.Options{Points: 1}, hashring.Node{ID: id})
		for p := range alone.All() {
			if p.Position>>(hashring.PositionBits-3) == 5 {
				nodes = append(nodes, hashring.Node{ID: id})
			}
		}
	}
	r := newRing(t, hashring.Options{Points: 1}, nodes[:5]...)
	rnd := rand.New(rand.NewPCG(6, 0))
	for _, n := range nodes {
		before := r.Clone()
		r.Remove(n.ID)
		for _, changed := range []*hashring.Ring{r, before} {
			if err := changed.Set(hashring.Node{ID: nodes[5].ID, Meta: "m"}); err != nil {
				t.Fatal(err)
			}
			fresh := newRing(t, changed.Options(), slices.Collect(changed.Nodes())...)
			checkEqualReads(t, "without "+n.ID, changed.Snapshot(), fresh.Snapshot(), rnd)
		}
		if err := r.Set(n); err != nil {
			t.Fatal(err)
		}
	}
}
