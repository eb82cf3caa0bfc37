package ring

import (
	"math"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/bench/internal/keys"
	"github.com/clusterluck/clusterluck/bench/internal/peer"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/hashring"
)

// HotBytes sizes the lower bound's table, so an error would distort every ratio to it. A 64-byte line holds about ten points, and
// never more than fifteen.
func TestHotBytesIsPlausible(t *testing.T) {
	h, err := peer.NewHashring(keys.Nodes(1000), hashring.Options{Points: points})
	if err != nil {
		t.Fatal(err)
	}
	s := h.R.Snapshot()
	hot, err := HotBytes(s)
	if err != nil {
		t.Fatal(err)
	}
	if a := float64(hot) / float64(s.Points()); a < 64.0/15 || a > 8 {
		t.Errorf("%.2f hot bytes a point, want 4.3 to 8", a)
	}
	if hot >= s.MemoryBytes() {
		t.Errorf("%d hot bytes of %d in all", hot, s.MemoryBytes())
	}
}

// A stopped build must be reported with its extrapolated time, not with the time that it ran.
func TestStoppedBuildsAreExtrapolated(t *testing.T) {
	m := member{err: &peer.SlowError{Done: 250, All: 1000, Took: 2 * time.Second}, took: 2 * time.Second}
	if took, stopped := m.nodewise(); took != 8*time.Second || !stopped {
		t.Errorf("took %v, stopped %v, want 8s and true", took, stopped)
	}
	m = member{took: 3 * time.Second}
	if took, stopped := m.nodewise(); took != 3*time.Second || stopped {
		t.Errorf("took %v, stopped %v, want 3s and false", took, stopped)
	}
}

// Updates must leave the rings with the nodes that they had.
func TestUpdatesAreUndone(t *testing.T) {
	h, err := peer.NewHashring(keys.Nodes(10), hashring.Options{Points: points})
	if err != nil {
		t.Fatal(err)
	}
	m := &member{Name: "hashring", Kind: peer.Ours, pl: h}
	for _, what := range []string{"add", "remove"} {
		a, undo, ok := change(m, what)
		if !ok {
			t.Fatalf("%s: not offered", what)
		}
		for range 3 {
			if err := a.Prepare(); err != nil {
				t.Fatal(err)
			}
			before := h.R.Len()
			for range a.Again {
				if err := a.Run(); err != nil {
					t.Fatal(err)
				}
			}
			if got := h.R.Len() - before; math.Abs(float64(got)) != batch {
				t.Errorf("%s: %d runs changed the number of nodes by %d", what, a.Again, got)
			}
		}
		if err := undo(); err != nil {
			t.Fatal(err)
		}
		if h.R.Len() != 10 {
			t.Errorf("%s: %d nodes are left, want 10", what, h.R.Len())
		}
	}
}

// Both sides of the batch row must look up every key, including a last, short batch.
func TestBatchLoopsLookEveryKeyUp(t *testing.T) {
	h, err := peer.NewHashring([]string{"a", "bbbb", "cccccccccccccccc"}, hashring.Options{Points: points})
	if err != nil {
		t.Fatal(err)
	}
	ks := keys.Mixed(2*batchKeys+7, 1)
	for _, c := range batchContenders(h.R) {
		if got, want := c.Run(ks), h.Owners(ks); got != want {
			t.Errorf("%s adds up to %d, want %d", c.Name, got, want)
		}
	}
}

// The goal for a vector extension applies only to a CPU that has it, and only from 100 nodes.
func TestRendezvousGoalFollowsTheCPU(t *testing.T) {
	got := [...]float64{rendezvousGoal(100, "AVX-512"), rendezvousGoal(100, "AVX2"), rendezvousGoal(100, ""), rendezvousGoal(10, "AVX-512")}
	if want := [...]float64{2.5, 1.8, 1.2, 1.2}; got != want {
		t.Errorf("goals are %v, want %v", got, want)
	}
}

// All sides of a zone row must find the same number of replicas.
func TestZoneLoopsFindEveryReplica(t *testing.T) {
	s, err := zoned(9)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range append(zoneLookups(s), zoneLookup{"AppendOwners", s.AppendOwners}) {
		if got := replicaLoop(l.call, 5)(keys.Mixed(10, 1)); got != 10*5 {
			t.Errorf("%s finds %d replicas for 10 keys, want 50", l.name, got)
		}
	}
}

// Finding each of three equal zones takes 3 * (1 + 1/2 + 1/3) = 5.5 nodes on average.
func TestMeanVisited(t *testing.T) {
	s, err := zoned(300)
	if err != nil {
		t.Fatal(err)
	}
	ks := keys.Mixed(1000, 1)
	if got := meanVisited(s, s.AppendOwners, ks, 3); got != 3 {
		t.Errorf("AppendOwners visits %d nodes, want 3", got)
	}
	if got := meanVisited(s, s.AppendZoneOwners, ks, 3); got != 6 {
		t.Errorf("AppendZoneOwners visits %d nodes, want 6", got)
	}
}

// Every benchmark must have a unique name and at least one goal.
func TestWorksAreListed(t *testing.T) {
	seen := make(map[string]bool)
	for _, w := range Group().Works(report.Env{}) {
		if w.Name == "" || len(w.Goals) == 0 || seen[w.Name] {
			t.Errorf("work %q has no name of its own or no goal", w.Name)
		}
		seen[w.Name] = true
	}
}
