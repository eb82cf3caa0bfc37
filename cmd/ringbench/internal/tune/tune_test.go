package tune_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys/keystest"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/tune"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func search(t *testing.T, c tune.Config) *tune.Result {
	t.Helper()
	res, err := tune.Search(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

// worst recomputes the highest peak over all sets of names, key by key.
func worst(t *testing.T, c tune.Config, points, probes int) float64 {
	t.Helper()
	weights := 0
	for _, n := range c.Nodes {
		weights += n.Weight
	}
	peak := 0.0
	for set := range tune.Names {
		nodes := tune.Rename(c.Nodes, set)
		r, err := hashring.New(hashring.Options{Points: points, Probes: probes}, nodes...)
		if err != nil {
			t.Fatal(err)
		}
		load := map[string]int{}
		for key := range c.Keys.All() {
			id, _ := r.Owner(key)
			load[id]++
		}
		for _, n := range nodes {
			fair := float64(c.Keys.Len()) * float64(n.Weight) / float64(weights)
			peak = max(peak, float64(load[n.ID])/fair)
		}
	}
	return peak
}

func TestSearchFindsSettingsThatReachTheTarget(t *testing.T) {
	testenv.SkipUnderRace(t, "slow; TestTune of the command runs a smaller search")
	weights, err := topology.ParseWeights("1,2")
	if err != nil {
		t.Fatal(err)
	}
	weighted, err := weights.Apply(topology.Numbered(6), 1)
	if err != nil {
		t.Fatal(err)
	}
	for name, nodes := range map[string][]hashring.Node{"equal": topology.Numbered(8), "weighted": weighted} {
		t.Run(name, func(t *testing.T) {
			c := tune.Config{Nodes: nodes, Peak: 1.2, Keys: keystest.Generate(t, "uuid:n=20000"), Probes: []int{1, 2}, Points: 2048}
			steps := int64(0)
			c.Step = func(n int64) { steps += n }
			res := search(t, c)
			if len(res.Candidates) != 2 || steps != c.Rings() {
				t.Fatalf("candidates %+v after %d steps, want %d", res.Candidates, steps, c.Rings())
			}
			for _, cand := range res.Candidates {
				got := worst(t, c, cand.Setting.Points, cand.Setting.Probes)
				if !cand.Reached || got > 1.2+1e-9 || math.Abs(got-cand.Worst) > 1e-9 || cand.Median > cand.Worst {
					t.Errorf("%+v: the peak is %v", cand, got)
				}
			}
			one, two := res.Candidates[0].Setting.Points, res.Candidates[1].Setting.Points
			if two >= one {
				t.Errorf("two probes need %d points, one needs %d", two, one)
			}
			// Half of the points must be too few, or the search stopped early.
			if got := worst(t, c, one/2, 1); got <= 1.2 {
				t.Errorf("%d points were found, yet %d give %v", one, one/2, got)
			}
		})
	}
}

// The time remaining is estimated from Config.Rings, so no search may try more
// rings than that, for any maximum number of points.
func TestSearchStaysWithinRingEstimate(t *testing.T) {
	testenv.SkipUnderRace(t, "slow; TestTune of the command runs a smaller search")
	set := keystest.Generate(t, "uuid:n=3000")
	for _, points := range []int{1, 2, 3, 64, 100, 1000}[:testenv.Size(4, 6, 6)] {
		for _, peak := range []float64{1.01, 1.1, 1.3, 1.6, 3, 9} {
			c := tune.Config{Nodes: topology.Numbered(5), Peak: peak, Keys: set, Probes: []int{1, 3}, Points: points}
			steps := int64(0)
			c.Step = func(n int64) {
				if steps += n; n < 0 {
					t.Errorf("at most %d points, peak %v: %d rings more than estimated", points, peak, -n)
				}
			}
			search(t, c)
			if steps != c.Rings() {
				t.Errorf("at most %d points, peak %v: %d rings, want %d", points, peak, steps, c.Rings())
			}
		}
	}
}

func TestSearchReportsUnreachableTarget(t *testing.T) {
	c := tune.Config{Nodes: topology.Numbered(8), Peak: 1.01, Keys: keystest.Generate(t, "uuid:n=2000"), Probes: []int{1}, Points: 64}
	res := search(t, c)
	if cand := res.Candidates[0]; cand.Reached || cand.Setting.Points != 64 {
		t.Errorf("candidate %+v, want the most points, not reached", cand)
	}
	// With 250 keys per node, chance alone overloads the busiest node by several
	// percent.
	if res.Chance < 1.03 || res.Chance > 1.3 {
		t.Errorf("the keys alone give a peak of %v", res.Chance)
	}
	hot := search(t, tune.Config{Nodes: topology.Numbered(8), Peak: 1.5, Keys: keystest.Generate(t, "zipf:n=1000,s=2"), Probes: []int{1}, Points: 64})
	if hot.Hottest < 3 || hot.Candidates[0].Reached {
		t.Errorf("the hottest key is %v of a share, candidate %+v", hot.Hottest, hot.Candidates[0])
	}
}

// A ring's total weight may exceed MaxNodes, and the search must allow that too.
func TestSearchTakesHeavyNodes(t *testing.T) {
	nodes := topology.Numbered(hashring.MaxNodes/hashring.MaxWeight + 1)
	for i := range nodes {
		nodes[i].Weight = hashring.MaxWeight
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // such rings take long to build
	_, err := tune.Search(ctx, tune.Config{Nodes: nodes, Peak: 1.5, Keys: keystest.Generate(t, "uuid:n=100"), Probes: []int{1}, Points: 1})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want the search to start and to be cancelled", err)
	}
}

func TestSearchStopsOnCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	c := tune.Config{Nodes: topology.Numbered(8), Peak: 1.0001, Keys: keystest.Generate(t, "uuid:n=100"), Probes: []int{1}, Points: 1 << 12}
	c.Step = func(int64) { cancel() }
	if _, err := tune.Search(ctx, c); !errors.Is(err, context.Canceled) {
		t.Errorf("Search = %v, want context.Canceled", err)
	}
}

func TestRename(t *testing.T) {
	nodes := topology.Numbered(3)
	if got := tune.Rename(nodes, 0); !slices.Equal(got, nodes) {
		t.Errorf("set 0 is %v, want the names there are", got)
	}
	other := tune.Rename(nodes, 1)
	if other[0].ID == nodes[0].ID || nodes[0].ID != "node-1" || other[0].Weight != nodes[0].Weight {
		t.Errorf("set 1 of %v is %v", nodes, other)
	}
}

func TestOnlySlowWeightsAreRefused(t *testing.T) {
	// An accepted search then ends before its first ring.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	for _, tt := range []struct {
		nodes, weight int
		probes        []int
		want          error
	}{
		{4, 65536, []int{1, 2, 3, 4}, context.Canceled},
		{30, 50000, []int{1, 2, 3, 4}, context.Canceled},
		{30, 50001, []int{1, 2, 3, 4}, topology.ErrPoints},
		{30, 65536, []int{4}, context.Canceled},
	} {
		nodes := topology.Numbered(tt.nodes)
		for i := range nodes {
			nodes[i].Weight = tt.weight
		}
		c := tune.Config{Nodes: nodes, Peak: 2, Keys: keystest.Generate(t, "seq:n=99"), Probes: tt.probes, Points: 1}
		if _, err := tune.Search(ctx, c); !errors.Is(err, tt.want) {
			t.Errorf("%d nodes of weight %d, probes %v: got %v, want %v", tt.nodes, tt.weight, tt.probes, err, tt.want)
		}
	}
}
