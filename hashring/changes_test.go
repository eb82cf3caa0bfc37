package hashring_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// drawSparseChange returns two rings that differ in a few of their nodes. Some have zones that
// are small, or that appear or vanish.
func drawSparseChange(t *testing.T, rng *rand.Rand, tiedPoints bool) (before, after *hashring.Snapshot) {
	opts := hashring.Options{Points: 1 + rng.IntN(6)}
	if rng.IntN(4) == 0 {
		opts.Layout = hashring.Clusterluck
	}
	if tiedPoints {
		opts = hashring.Truncated(opts, uint8(32+rng.IntN(8)))
	}

	zones := 1 + rng.IntN(6)
	draw := func(i int) hashring.Node {
		zone := rng.IntN(zones)
		if rng.IntN(15) == 0 {
			zone = zones + rng.IntN(3)
		}
		return hashring.Node{ID: fmt.Sprint("n", i), Weight: 1 + rng.IntN(3), Zone: fmt.Sprint(zone)}
	}
	nodes := make([]hashring.Node, 15+rng.IntN(50))
	for i := range nodes {
		nodes[i] = draw(i)
	}

	r := newRing(t, opts, nodes...)
	before = r.Snapshot()
	for range 1 + rng.IntN(3) {
		n := draw(rng.IntN(len(nodes) * 3 / 2))
		if rng.IntN(3) == 0 {
			r.Remove(n.ID)
		} else if err := r.Set(n); err != nil {
			t.Fatal(err)
		}
	}
	return before, r.Snapshot()
}

// A Delta visits only the arcs near the points of changed nodes. That must lose no move, under any
// replica rule.
func TestSkippingArcsLosesNoMove(t *testing.T) {
	seeds, skipping := testenv.Size(150, 3000, 30_000), 0
	for seed := range seeds {
		rng := rand.New(rand.NewPCG(uint64(seed), 3))
		tiedPoints := seed%4 == 0
		before, after := drawSparseChange(t, rng, tiedPoints)
		sparse, full := testenv.Must(hashring.Diff(before, after)), testenv.Must(hashring.Diff(before, after))
		if full.VisitEveryArc() {
			skipping++
		}

		if got, want := testenv.Must(sparse.Moves()), testenv.Must(full.Moves()); !slices.Equal(got, want) {
			t.Fatalf("seed %d: got the moves %v, want %v", seed, got, want)
		}
		if tiedPoints {
			continue // such a ring also truncates the keys, so its lookups do not follow its arcs
		}

		n := 1 + rng.IntN(8)
		for rule := hashring.ReplicaRule(0); ; rule++ { // this includes any new rule
			moves, err := sparse.ReplicaMoves(n, rule)
			if err != nil {
				break
			}
			got, want := slices.Collect(moves), slices.Collect(testenv.Must(full.ReplicaMoves(n, rule)))
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, rule %d: got the replica moves %v, want %v", seed, rule, got, want)
			}
		}
	}
	if skipping < seeds/2 {
		t.Errorf("only %d of %d changes skip arcs", skipping, seeds)
	}
}

func TestReplicaMovesOfAJoinDoNotCopyThePoints(t *testing.T) {
	before, after := snapshotOf(t, hashring.Options{}, numbered(300)...), snapshotOf(t, hashring.Options{}, numbered(301)...)
	got := testenv.Allocated(func() {
		for range testenv.Must(testenv.Must(hashring.Diff(before, after)).ReplicaMoves(3, hashring.RuleZone)) {
		}
	})
	if most := 6 * before.Points(); int(got) > most {
		t.Errorf("got %d allocated bytes for %d points, want at most %d", got, before.Points(), most)
	}
}
