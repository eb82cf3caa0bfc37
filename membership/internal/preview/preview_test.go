package preview_test

import (
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/preview"
)

func TestEffectCountsTheKeysThatKeepOnlyReplicasThatAreDown(t *testing.T) {
	ring, err := hashring.New(hashring.Options{}, hashring.NodesOf("a", "b", "c")...)
	if err != nil {
		t.Fatal(err)
	}
	onlyDown := func(down ...string) float64 {
		var members []membership.Member
		for _, id := range down {
			members = append(members, membership.Member{ID: id, Status: membership.StatusDown})
		}
		e, err := preview.Changes{Remove: []string{"b"}}.OnReplicas(ring.Snapshot(), 2, nil, members)
		if err != nil {
			t.Fatal(err)
		}
		return e.Replicas.OnlyDown / e.Replicas.Changed
	}

	if got := onlyDown() + onlyDown("b") + onlyDown("b", "c"); got != 0 {
		t.Errorf("got a share of %v, although no key loses its last running replica", got)
	}
	if a, c := onlyDown("a"), onlyDown("c"); a == 0 || c == 0 || math.Abs(a+c-1) > 1e-9 {
		t.Errorf("got the shares %v and %v, although each key of b has its other replica on a or c", a, c)
	}
}

func TestChangesFillInWhatIsNotGiven(t *testing.T) {
	ring, err := hashring.New(hashring.Options{}, hashring.Node{ID: "a", Weight: 2, Zone: "east"}, hashring.Node{ID: "b", Weight: 2}, hashring.Node{ID: "c"})
	if err != nil {
		t.Fatal(err)
	}
	x := preview.Changes{
		Insert: []hashring.Node{{ID: "a", Weight: 9}, {ID: "x"}}, Update: []hashring.Node{{ID: "b", Zone: "west"}}, Remove: []string{"c"},
		DefaultWeight: 6,
	}

	after, err := x.Apply(ring.Snapshot())
	if got, want := maps.Collect(after.Weights()), map[string]int{"a": 2, "b": 2, "x": 6}; err != nil || !maps.Equal(got, want) {
		t.Errorf("got the weights %v, %v; want %v", got, err, want)
	}
	if got := x.WithoutZone(ring.Snapshot()); !slices.Equal(got, []string{"x"}) {
		t.Errorf("WithoutZone = %v, want [x]", got)
	}
	if own, affected := x.InPool(ring.Snapshot()); !affected || len(own.Insert)+len(own.Update) > 0 || !slices.Equal(own.Remove, x.Remove) {
		t.Errorf("InPool = %+v, %t; want only the removal", own, affected)
	}
}
