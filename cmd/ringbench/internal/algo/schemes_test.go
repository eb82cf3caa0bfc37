package algo_test

import (
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

func TestEverySchemeIsMeasuredOnlyByName(t *testing.T) {
	all, err := algo.Parse("all")
	if err != nil || slices.ContainsFunc(all, func(a *algo.Algorithm) bool { return a.Scheme != 0 }) {
		t.Errorf("Parse(all) includes a scheme, or fails: %v", err)
	}
	for _, s := range compat.Schemes() {
		list, err := algo.Parse(s.String())
		if err != nil || list[0].Scheme != s {
			t.Fatalf("Parse(%q) = %v, %v", s, list, err)
		}
		// A run with --weights passes them to algorithms without weights too.
		a, weighted := list[0], nodes(100)
		weighted[0].Weight = 300
		p, err := a.New(weighted, algo.Setting{})
		if err != nil {
			t.Fatal(err)
		}
		if estimate := a.Estimate(100, 399, algo.Setting{}); estimate < float64(p.Bytes()) {
			t.Errorf("%v: the estimate is %v bytes, but the table uses %d", s, estimate, p.Bytes())
		}
		owned := 0
		for _, key := range keys(1000) {
			owned += btoi(p.Owner(key) == "n0")
		}
		if a.Weights != (owned > 500) {
			t.Errorf("%v: Weights is %v, and the node with 75%% of the weight owns %d of 1000 keys", s, a.Weights, owned)
		}
	}
}
