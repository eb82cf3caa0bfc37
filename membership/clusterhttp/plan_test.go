package clusterhttp_test

import (
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
)

func TestPlansCountReplicas(t *testing.T) {
	type plan struct {
		Moved    float64
		Replicas *struct {
			Copies       int
			Changed      float64
			NoSurvivor   float64 `json:"no_survivor"`
			Gains, Loses map[string]float64
		}
		WithoutZone []string `json:"without_zone"`
	}
	a := cluster(t, "a")[0]
	_, url := serve(t, a, "")
	var nodes []membership.Node
	for i, id := range []string{"a", "b", "c", "d", "e", "f"} {
		nodes = append(nodes, membership.Node{ID: id, Addr: a.Addr(), Weight: 3, Zone: []string{"east", "north", "west"}[i%3]})
	}
	if p := decode[plan](t, url+"/api/v1/plan?insert=x"); p.Replicas != nil || p.WithoutZone != nil {
		t.Errorf("without zones and a replication factor, got %+v", p)
	}
	if err := a.Update(t.Context(), nodes...); err != nil {
		t.Fatal(err)
	}
	if err := a.Configure(t.Context(), membership.Settings{Layout: membership.Layout{Copies: 3}}); err != nil {
		t.Fatal(err)
	}

	// The shares are those of ringbench plan --rf 3.
	for _, tt := range []struct {
		query               string
		changed, noSurvivor float64
		gainers, zoneless   []string
	}{
		{"remove=d", 0.503, 0, []string{"a"}, nil},
		{"remove=d&remove=e&remove=f", 0.894, 0.130, []string{"a", "b", "c"}, nil},
		{"insert=x&zone=east", -1, 0, []string{"x"}, nil},
		{"insert=x", -1, 0, []string{"x"}, []string{"x"}},
		{"update=d&zone=east", 0, 0, nil, nil},
	} {
		p := decode[plan](t, url+"/api/v1/plan?"+tt.query)
		r := p.Replicas
		if r == nil {
			t.Fatalf("%s: the reply has no replicas", tt.query)
		}
		sharesMatch := (tt.changed < 0 || math.Abs(r.Changed-tt.changed) < 0.001) && math.Abs(r.NoSurvivor-tt.noSurvivor) < 0.001
		if r.Copies != 3 || !sharesMatch || !slices.Equal(slices.Sorted(maps.Keys(r.Gains)), tt.gainers) || !slices.Equal(p.WithoutZone, tt.zoneless) {
			t.Errorf("got %+v and %v, want %+v", *r, p.WithoutZone, tt)
		}
	}

	// A new node relieves only its own zone.
	if r := decode[plan](t, url+"/api/v1/plan?insert=x&zone=east").Replicas; !slices.Equal(slices.Sorted(maps.Keys(r.Loses)), []string{"a", "d"}) {
		t.Errorf("a new node in the zone east takes replicas from %v", r.Loses)
	}
	// A change of zone keeps the weight, and with it every first owner.
	if err := a.Update(t.Context(), membership.Node{ID: "d", Weight: 7}); err != nil {
		t.Fatal(err)
	}
	if p := decode[plan](t, url+"/api/v1/plan?update=d&zone=west"); p.Moved != 0 || p.Replicas.Changed == 0 {
		t.Errorf("a change of zone moves %v of the keys, and the replicas of %v", p.Moved, p.Replicas.Changed)
	}

	for _, zone := range []string{"%ff", strings.Repeat("z", 256)} {
		if code, body, _ := get(t, url+"/api/v1/plan?update=d&zone="+zone); code != http.StatusBadRequest || !strings.Contains(body, "255 bytes") {
			t.Errorf("a zone that the cluster rejects: got %d %s", code, body)
		}
	}

	// A program that keeps every key on every node may record any factor. Counting would take minutes in a large ring.
	for copies, counted := range map[int]bool{16: true, 17: false} {
		if err := a.Configure(t.Context(), membership.Settings{Layout: membership.Layout{Copies: copies}}); err != nil {
			t.Fatal(err)
		}
		if p := decode[plan](t, url+"/api/v1/plan?remove=d"); (p.Replicas != nil) != counted || p.Moved == 0 {
			t.Errorf("with the replication factor %d, got %+v", copies, p)
		}
	}
}
