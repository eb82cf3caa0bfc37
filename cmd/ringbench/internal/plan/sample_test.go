package plan_test

import (
	"context"
	"errors"
	"math"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys/keystest"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/plan"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

// For two rings, the exact plan is known. The standard error of a share of 40,000 keys
// is at most 0.0025, and the tolerance is four times that.
func TestSampleAgreesWithTheExactPlan(t *testing.T) {
	side := func(nodes ...hashring.Node) (*hashring.Snapshot, plan.Placement) {
		s := snapshot(t, hashring.Options{}, nodes...)
		return s, plan.Placement{Nodes: nodes, Picker: s}
	}
	oldRing, from := side(node("c", 1), node("a", 2), node("b", 1))
	newRing, to := side(node("d", 1), node("b", 1), node("a", 4))
	set := keystest.Generate(t, "seq:n=40000")
	want := mustMake(t, oldRing, newRing, set)
	got, err := plan.Sample(t.Context(), from, to, keystest.Tally(t, set), 10, nil)
	if err != nil {
		t.Fatal(err)
	}
	near := func(a, b float64) bool { return math.Abs(a-b) < 0.01 }
	if !got.Sampled || got.Exact || !near(got.Moved, want.Moved) || got.Optimum != want.Optimum || *got.Needless != 0 ||
		got.Keys.Moved != want.Keys.Moved || len(got.Nodes) != len(want.Nodes) || len(got.Flows) != len(want.Flows) {
		t.Fatalf("Sample = %+v, want about %+v", got, want)
	}
	for i, w := range want.Nodes {
		if g := got.Nodes[i]; g.ID != w.ID || g.WeightFrom != w.WeightFrom || g.WeightTo != w.WeightTo ||
			!near(g.ShareFrom, w.ShareFrom) || !near(g.ShareTo, w.ShareTo) {
			t.Errorf("node %+v, want about %+v", g, w)
		}
	}
	for i, w := range want.Flows {
		if g := got.Flows[i]; !near(g.Share, w.Share) || i == 0 && (g.From != w.From || g.To != w.To) {
			t.Errorf("flow %d is %+v, want about %+v", i, g, w)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := plan.Sample(ctx, from, to, keystest.Tally(t, set), 10, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("Sample with a canceled context = %v", err)
	}
}

var schemeSpecs = map[string]compat.Options{
	"ring":                                 {},
	"nginx":                                {Scheme: compat.Nginx},
	"twemproxy:hash=md5,tag=::":            {Scheme: compat.Twemproxy, Hash: compat.MD5, Tag: "::"},
	"spymemcached:weighted":                {Scheme: compat.Spymemcached, Weighted: true},
	"spymemcached:weighted=false":          {Scheme: compat.Spymemcached},
	"groupcache:points=3":                  {Scheme: compat.Groupcache, Points: 3},
	"buraksezer-v1:partitions=71,load=1.5": {Scheme: compat.BuraksezerV1, Partitions: 71, Load: 1.5},
	"stathat:points=4":                     {Scheme: compat.Stathat, Points: 4},
	"ringhash:max-size=20,min-size=5":      {Scheme: compat.RingHash, MinSize: 5, MaxSize: 20},
}

func TestParseScheme(t *testing.T) {
	for spec, want := range schemeSpecs {
		if got, err := plan.ParseScheme(spec); got != want || err != nil {
			t.Errorf("ParseScheme(%q) = %+v, %v; want %+v", spec, got, err, want)
		}
	}
	for _, spec := range []string{
		"", "ring:", "nginx:", "nginx:hash=fnv1a_64", "twemproxy:points=3", "twemproxy:tag=", "twemproxy:hash",
		"spymemcached:weighted=maybe", "stathat:points=0", "stathat:points=65537", "stathat:points=1,points=2",
	} {
		if got, err := plan.ParseScheme(spec); err == nil {
			t.Errorf("ParseScheme(%q) = %+v, want an error", spec, got)
		}
	}
}

// FuzzParseScheme checks that whatever parses is the ring or builds a table.
func FuzzParseScheme(f *testing.F) {
	for spec := range schemeSpecs {
		f.Add(spec)
	}
	f.Fuzz(func(t *testing.T, spec string) {
		o, err := plan.ParseScheme(spec)
		if err != nil || spec == "ring" {
			return
		}
		if _, err := compat.New(o); err != nil {
			t.Errorf("ParseScheme = %+v, which is invalid: %v", o, err)
		}
	})
}
