package hashring_test

import (
	"strconv"
	"sync"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
)

func boundedOver(t *testing.T, r *hashring.Ring, c float64) *hashring.Bounded {
	t.Helper()
	b, err := hashring.NewBounded(r, c)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Marking nodes unhealthy must route as removing them does, with the same capacities.
func TestUnhealthyNodesAreSkippedAsIfRemoved(t *testing.T) {
	nodes := placementNodes(8, 1, 2, 3)
	for _, opts := range []hashring.Options{{}, {Layout: hashring.Clusterluck}} {
		for down := 1; down < len(nodes); down++ {
			for _, c := range []float64{1, 1.25, 1e308} {
				marked := boundedOver(t, newRing(t, opts, nodes...), c)
				removed := boundedOver(t, newRing(t, opts, nodes[down:]...), c)
				for _, n := range nodes[:down] {
					marked.SetHealthy(n.ID, false)
				}
				for i := range 200 {
					got, ok := marked.Acquire(strconv.Itoa(i))
					if want, _ := removed.Acquire(strconv.Itoa(i)); !ok || got.Node != want.Node {
						t.Fatalf("%v, %d down, c=%v: key %d went to %q, want %q", opts, down, c, i, got.Node, want.Node)
					}
					if l := marked.Overflow(strconv.Itoa(i)); !marked.Healthy(l.Node) {
						t.Fatalf("after a lost race, key %d went to unhealthy node %q", i, l.Node)
					} else {
						l.Release()
					}
				}
				for _, n := range nodes {
					if got, want := marked.Capacity(n.ID), removed.Capacity(n.ID); got != want {
						t.Errorf("%v, %d down, c=%v: Capacity(%q) = %d, want %d", opts, down, c, n.ID, got, want)
					}
				}
			}
		}
	}
}

func TestKeysOfHealthyNodesStay(t *testing.T) {
	for _, probes := range []int{1, 2} {
		r := newRing(t, hashring.Options{Probes: probes}, numbered(5)...)
		b, before := boundedOver(t, r, 1.25), r.Snapshot()
		b.SetHealthy("n3", false)
		for i := range 1000 {
			owner, _ := r.Owner(strconv.Itoa(i))
			l, ok := b.Acquire(strconv.Itoa(i))
			if !ok || l.Node == "n3" || owner != "n3" && l.Node != owner {
				t.Fatalf("%d probes: key %d of %s went to %q", probes, i, owner, l.Node)
			}
			l.Release()
		}
		if r.Snapshot() != before {
			t.Error("SetHealthy changed the ring")
		}
	}
}

func TestHealthOutlivesRingChanges(t *testing.T) {
	r := ring(t, 1, 1)
	b := boundedOver(t, r, 1)
	held, _ := b.Acquire("key")
	b.SetHealthy("n0", false)
	b.SetHealthy("n1", false)
	for _, ids := range [][]string{{"n0"}, {"n1"}, {"n0", "n1"}} {
		if err := r.Replace(hashring.NodesOf(ids...)...); err != nil {
			t.Fatal(err)
		}
		if l, ok := b.Acquire("key"); ok || l != (hashring.Lease{}) || b.Total() != 1 || b.Load("n0") != 1 {
			t.Fatalf("%v, none healthy: Acquire = %v, %v with total %d", ids, l, ok, b.Total())
		}
	}
	held.Release()
	b.SetHealthy("n1", true)
	if l, _ := b.Acquire("key"); l.Node != "n1" || b.Load("n0") != 0 || b.Healthy("n0") || b.Healthy("absent") {
		t.Errorf("after n1 recovered: got node %q, load %d on n0", l.Node, b.Load("n0"))
	}
}

func TestAcquireSucceedsWhileHealthChanges(t *testing.T) {
	b := boundedOver(t, ring(t, 5, 1), 1)
	b.SetHealthy("n4", false)
	var wg sync.WaitGroup
	for g := range 3 { // n3 stays healthy
		wg.Go(func() {
			for i := range 2000 {
				l, ok := b.Acquire(strconv.Itoa(i))
				if !ok || l.Node == "n4" {
					t.Errorf("Acquire = %q, %v", l.Node, ok)
					return
				}
				b.SetHealthy("n"+strconv.Itoa(g), i%2 == 0)
				l.Release()
			}
		})
	}
	wg.Wait()
	for _, n := range numbered(5) {
		if got := b.Load(n.ID); got != 0 {
			t.Errorf("Load(%q) = %d after all releases", n.ID, got)
		}
	}
}
