package keys

import (
	"math/rand/v2"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
)

// A host that wrongly concludes that it gained nothing would create keys without settling.
func TestGainsMissesNoKey(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	ring := func() *hashring.Snapshot {
		nodes := []hashring.Node{{ID: "self", Weight: 1 + rng.IntN(2)}}
		for _, id := range []string{"a", "b"} {
			if w := rng.IntN(3); w > 0 {
				nodes = append(nodes, hashring.Node{ID: id, Weight: w})
			}
		}
		r, err := hashring.New(hashring.Options{Points: 8 + rng.IntN(5)/4}, nodes...)
		if err != nil {
			t.Fatal(err)
		}
		return r.Snapshot()
	}
	checked := 0
	for range 500 {
		before, after := ring(), ring()
		if gains("self", before, after) {
			continue
		}
		checked++
		delta, err := hashring.Diff(before, after)
		if err != nil {
			t.Fatal(err)
		}
		for _, flow := range delta.Flows {
			if flow.To == "self" {
				t.Fatalf("gains = false, but keys move: %+v", flow)
			}
		}
	}
	if checked == 0 {
		t.Error("gains was always true")
	}
}
