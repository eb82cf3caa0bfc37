package measure_test

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys/keystest"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/measure"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/stats"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func config(t *testing.T, algos string, set *keys.Set, groups ...measure.Group) measure.Config {
	t.Helper()
	list, err := algo.Parse(algos)
	if err != nil {
		t.Fatal(err)
	}
	return measure.Config{
		Algorithms: list, Nodes: []int{10}, Points: []int{40}, Probes: []int{1}, Keys: set,
		Replicas: 3, Zones: 3, Groups: groups, Passes: 1, Time: time.Millisecond, Seed: 1,
	}
}

func run(t *testing.T, c measure.Config) *measure.Measured {
	t.Helper()
	m, err := measure.Run(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// value returns the row of an algorithm and metric, and fails if there is none.
func value(t *testing.T, m *measure.Measured, name, metric string) *result.Row {
	t.Helper()
	i := slices.IndexFunc(m.Rows, func(r result.Row) bool { return r.Algo == name && r.Metric == metric })
	if i < 0 {
		t.Fatalf("no row %s %s", name, metric)
	}
	return &m.Rows[i]
}

// The test recomputes the balance key by key, including repeated keys.
func TestBalanceCountsEveryKey(t *testing.T) {
	set := keystest.Generate(t, "zipf:n=20000,s=1")
	m := run(t, config(t, "ring", set, measure.Balance))
	r, err := hashring.New(hashring.Options{Points: 40}, topology.Numbered(10)...)
	if err != nil {
		t.Fatal(err)
	}
	load := map[string]float64{}
	for key := range set.All() {
		id, _ := r.Owner(key)
		load[id]++
	}
	var shares []float64
	for _, n := range topology.Numbered(10) {
		shares = append(shares, load[n.ID]/(float64(set.Len())/10))
	}
	if got, want := value(t, m, "ring", "peak").Value, slices.Max(shares); math.Abs(got-want) > 1e-9 {
		t.Errorf("peak = %v, counted %v", got, want)
	}
	if got, want := value(t, m, "ring", "cv").Value, stats.Deviation(shares); math.Abs(got-want) > 1e-9 {
		t.Errorf("cv = %v, counted %v", got, want)
	}
	arc := 0.0
	for _, s := range r.Snapshot().Ownership() {
		arc = max(arc, s.Fraction*10)
	}
	if got := value(t, m, "ring", "arc-peak").Value; math.Abs(got-arc) > 1e-9 {
		t.Errorf("arc-peak = %v, by Ownership %v", got, arc)
	}
}

// Jump hash is uniform by construction, so its reduced chi-squared must be near 1.
// With 99 degrees of freedom the standard deviation is 0.14, so 0.5 to 1.5 allows
// more than three of them.
func TestChiSquaredOfAnEvenPlacementIsOne(t *testing.T) {
	c := config(t, "jump,ring", keystest.Generate(t, "uuid:n=50000"), measure.Balance)
	c.Nodes = []int{100}
	m := run(t, c)
	if r := value(t, m, "jump", "chi2"); r.Value < 0.5 || r.Value > 1.5 || r.Detail["p"] < 1e-4 {
		t.Errorf("chi2 of jump = %v, p %v", r.Value, r.Detail["p"])
	}
	if r := value(t, m, "ring", "chi2"); r.Value < 3 || r.Detail["p"] > 1e-6 {
		t.Errorf("chi2 of a ring of 40 points = %v, p %v: its arcs are uneven", r.Value, r.Detail["p"])
	}
}

func TestWeightsAreFollowed(t *testing.T) {
	c := config(t, "rendezvous,jump", keystest.Generate(t, "uuid:n=50000"), measure.Balance)
	var err error
	if c.Weights, err = topology.ParseWeights("1,3"); err != nil {
		t.Fatal(err)
	}
	m := run(t, c)
	r := value(t, m, "rendezvous", "weight-error")
	if r.Weights != "1,3" || r.Value > 0.1 {
		t.Errorf("rendezvous misses its weights %q by %v", r.Weights, r.Value)
	}
	// Jump ignores weights, so a node of weight 1 gets twice its share.
	if r := value(t, m, "jump", "peak"); r.Value < 1.8 {
		t.Errorf("peak of jump over weights 1 and 3 = %v, want about 2", r.Value)
	}
}

func TestNoNeedlessMovesExceptMaglev(t *testing.T) {
	m := run(t, config(t, "ring,clusterluck,jump,rendezvous,multiprobe,anchor,maglev", keystest.Generate(t, "seq:n=5000"), measure.Moved))
	for _, r := range m.Rows {
		needless, isNeedless := strings.CutPrefix(r.Metric, "needless-")
		switch {
		case isNeedless && r.Algo != "maglev" && r.Value != 0:
			t.Errorf("%s moved %v keys needlessly on %s", r.Algo, r.Value, needless)
		case isNeedless && r.Algo == "maglev" && needless == "remove" && r.Value == 0:
			t.Error("maglev moved no key needlessly: the count does not see them")
		case !isNeedless && (r.Value < 0.5 || r.Value > 2):
			t.Errorf("%s %s = %v optimum", r.Algo, r.Metric, r.Value)
		}
		if d := r.Detail; isNeedless && (d["keys"] != 5000 || d["trials"] < 1 || d["share"] != r.Value/(5000*d["trials"])) {
			t.Errorf("%s: %v keys of %v", r.Name(), r.Value, d)
		}
		if !r.Exact {
			t.Errorf("%s is counted, yet not exact", r.Name())
		}
	}
	if slices.ContainsFunc(m.Rows, func(r result.Row) bool { return r.Algo == "jump" && r.Metric == "moved-weight" }) {
		t.Error("jump has no weights, yet they were changed")
	}
}

// The share that moves when a node joins must be close to its fair share. With 512
// points, one node's share has a standard deviation of 4.4%, and the mean of four
// trials half of that. The tolerance of 10% is over four deviations.
func TestMovedIsMeasuredAgainstTheFairShare(t *testing.T) {
	c := config(t, "ring", keystest.Generate(t, "uuid:n=50000"), measure.Moved)
	c.Nodes, c.Points = []int{16}, []int{512}
	m := run(t, c)
	for metric, optimum := range map[string]float64{"moved-add": 1.0 / 17, "moved-remove": 1.0 / 16, "moved-weight": 2.0/17 - 1.0/16} {
		r := value(t, m, "ring", metric)
		if math.Abs(r.Value-1) > 0.1 {
			t.Errorf("%s = %v, want 1", metric, r.Value)
		}
		if got := r.Detail["moved"] / r.Value; math.Abs(got-optimum) > 1e-9 {
			t.Errorf("%s is measured against %v of the keys, want %v", metric, got, optimum)
		}
	}
}

func TestReplicasHaveNoFaults(t *testing.T) {
	for _, replicas := range []int{3, 20} { // 20 replicas of 10 nodes lists every node
		c := config(t, "ring,clusterluck", keystest.Generate(t, "seq:n=2000"), measure.Replicas)
		c.Replicas = replicas
		m := run(t, c)
		r := value(t, m, "ring", "replica-faults")
		if r.Value != 0 || r.Detail["keys"] != 2000 {
			t.Errorf("%d replicas: %v faults of %v keys: %v", replicas, r.Value, r.Detail["keys"], r.Detail)
		}
	}
}

func TestExactRowsAreTheSameInEveryRun(t *testing.T) {
	set := keystest.Generate(t, testenv.Size("uuid:n=500", "uuid:n=3000", "uuid:n=3000"))
	groups := []measure.Group{measure.Balance, measure.Moved, measure.Memory}
	c := config(t, "all", set, groups...)
	c.Nodes = []int{testenv.Size(3, 10, 10)}
	a, b := run(t, c), run(t, c)
	if len(a.Rows) != len(b.Rows) || len(a.Rows) < 40 {
		t.Fatalf("%d and %d rows", len(a.Rows), len(b.Rows))
	}
	for i := range a.Rows {
		if a.Rows[i].Name() != b.Rows[i].Name() || a.Rows[i].Value != b.Rows[i].Value {
			t.Errorf("%s = %v, then %s = %v", a.Rows[i].Name(), a.Rows[i].Value, b.Rows[i].Name(), b.Rows[i].Value)
		}
	}
}

// A timed run must produce the rows of every algorithm, with two samples per pass
// and every field that compare needs.
func TestTimesHaveSamplesAndSpread(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.SkipUnderRace(t, "slow; smaller tests cover the concurrent counting of keys")
	c := config(t, "all", keystest.Generate(t, "seq:n=1000"), measure.Lookup, measure.Build, measure.Replicas)
	c.Passes, c.Nodes = 2, []int{testenv.Size(3, 10, 10)}
	phase, announced, steps := "", map[string]int64{}, map[string]int64{}
	c.Begin = func(what string, n int64) {
		phase = what
		announced[phase] += n
	}
	c.Step = func(n int64) { steps[phase] += n }
	m := run(t, c)
	for _, a := range algo.All() {
		for _, metric := range []string{"lookup", "build", "add", "remove"} {
			r := value(t, m, a.Name, metric)
			switch {
			case len(r.Samples) < 2 || len(r.Samples) != len(r.Passes) || !r.Timed():
				t.Errorf("%s: samples %v of passes %v", r.Name(), r.Samples, r.Passes)
			case !(r.Low <= r.Value && r.Value <= r.High) || r.Confidence <= 0:
				t.Errorf("%s: %v not in %v to %v at %v", r.Name(), r.Value, r.Low, r.High, r.Confidence)
			case r.Spread == nil || r.Batch == nil || r.Batch.Count == 0 || r.Batch.Ops == 0 || r.Batch.P99 < r.Batch.P50:
				t.Errorf("%s: spread %v, batch %+v", r.Name(), r.Spread, r.Batch)
			}
		}
		if a.Replicas {
			value(t, m, a.Name, "top3")
		}
		if r := value(t, m, a.Name, "lookup-allocs"); r.Value != 0 {
			t.Errorf("%s: a lookup makes %v allocations", a.Name, r.Value)
		}
	}
	if m.Reference.Best <= 0 || m.Reference.Batches == 0 {
		t.Errorf("reference %+v", m.Reference)
	}

	// Counting takes one step for each algorithm, and one for each of its keys.
	want := map[string]int64{"count": int64(len(algo.All()) * (1 + c.Keys.Distinct())), "measure": int64(c.Passes)}
	if !maps.Equal(announced, want) || !maps.Equal(steps, want) {
		t.Errorf("the steps %v were announced and %v reported, want %v", announced, steps, want)
	}
}

// One configuration can take a minute on ten million keys.
func TestCountingReportsProgressAndStopsWithinAConfiguration(t *testing.T) {
	set := keystest.Generate(t, "seq:n=50000")
	for _, name := range []string{"ring", "jump", "bounded"} {
		c := config(t, name, set, measure.Balance)
		reports := 0
		c.Step = func(int64) { reports++ }
		run(t, c)
		if reports < 10 {
			t.Errorf("%s: progress was reported %d times, want at least 10", name, reports)
		}

		ctx, cancel := context.WithCancel(t.Context())
		c.Step = func(int64) { cancel() }
		if _, err := measure.Run(ctx, c); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: Run = %v, want context.Canceled", name, err)
		}
		cancel()
	}
}

// On a busy machine, one pass can take a minute.
func TestTimingRefreshesProgressWithinAPass(t *testing.T) {
	c := config(t, "jump", keystest.Generate(t, "seq:n=100"), measure.Lookup)
	reports := 0
	c.Begin = func(string, int64) { reports = 0 }
	c.Step = func(int64) { reports++ }
	run(t, c)
	if reports <= c.Passes {
		t.Errorf("progress was reported %d times in %d passes, want more", reports, c.Passes)
	}
}

// The load of the owners is a by-product of that of the replicas, if both are counted.
func TestBalanceIsTheSameWithReplicas(t *testing.T) {
	set := keystest.Generate(t, "zipf:n=2000,s=1")
	const algos = "ring,clusterluck,rendezvous,weighted-rendezvous,partition"
	both := run(t, config(t, algos, set, measure.Balance, measure.Replicas))
	for _, want := range run(t, config(t, algos, set, measure.Balance)).Rows {
		if got := value(t, both, want.Algo, want.Metric); got.Value != want.Value {
			t.Errorf("%s is %v with replicas, and %v without", want.Name(), got.Value, want.Value)
		}
	}
}

func TestRunStopsOnCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	c := config(t, "ring", keystest.Generate(t, "seq:n=1000"), measure.Lookup)
	c.Passes, c.Time = 1000, time.Hour
	c.Begin = func(what string, _ int64) {
		if what == "measure" {
			cancel()
		}
	}
	if _, err := measure.Run(ctx, c); !errors.Is(err, context.Canceled) {
		t.Errorf("Run = %v, want context.Canceled", err)
	}
}

// A configuration that cannot be built must not prevent measuring the others.
func TestImpossibleConfigurationsAreLeftOut(t *testing.T) {
	c := config(t, "ring,jump", keystest.Generate(t, "seq:n=100"), measure.Memory)
	c.Points = []int{hashring.MaxPoints}
	m := run(t, c)
	if len(m.Rows) != 1 || len(m.Skipped) != 1 || !strings.Contains(m.Skipped[0], "skipped ring with 10 nodes") {
		t.Errorf("%d rows, skipped %q", len(m.Rows), m.Skipped)
	}
	c = config(t, "ring", c.Keys, measure.Memory)
	c.Points = []int{hashring.MaxPoints}
	if _, err := measure.Run(t.Context(), c); !errors.Is(err, hashring.ErrOptions) {
		t.Errorf("Run with nothing left = %v, want ErrOptions", err)
	}
}

func TestEveryRowHasAMetric(t *testing.T) {
	for _, m := range measure.Metrics() {
		better := "lower"
		if strings.HasPrefix(m.Name, "moved-") {
			better = result.NearOne // moving less than the fair share is not better
		}
		got, ok := measure.Describe(strings.Replace(m.Name, "topN", "top5", 1))
		if !ok || got.Unit != m.Unit || got.Better != better || got.Means == "" {
			t.Errorf("Describe(%s) = %+v, %v", m.Name, got, ok)
		}
		if !slices.Contains(measure.Groups(), m.Group) {
			t.Errorf("%s is of the unknown group %s", m.Name, m.Group)
		}
	}
	if _, ok := measure.Describe("latency"); ok {
		t.Error("Describe accepts the unknown metric latency")
	}
	if _, err := measure.ParseGroups("lookup,latency"); err == nil || !strings.Contains(err.Error(), "balance") {
		t.Errorf("ParseGroups of an unknown group = %v, want the known ones", err)
	}
}

func TestDigestDependsOnKeysAndOrder(t *testing.T) {
	digest := func(spec string) string {
		c := measure.Config{Keys: keystest.Generate(t, spec)}
		return testenv.Must(c.Digest(t.Context()))
	}
	// Results of earlier releases must compare as having the same keys.
	if got, want := digest("zipf:n=10000,s=1"), "e53aac252ade8ad1"; got != want {
		t.Errorf("got the digest %s, want %s", got, want)
	}

	digests := map[string]string{}
	for _, spec := range []string{"seq:n=100", "seq:n=101", "uuid:n=100", "zipf:n=100,s=1"} {
		d := digest(spec)
		if other, ok := digests[d]; ok {
			t.Errorf("%s and %s have the same digest", spec, other)
		}
		digests[d] = spec
		if again := digest(spec); again != d {
			t.Errorf("%s has the digests %s and %s", spec, d, again)
		}
	}
}

// A sample is the median of the quiet batches of one instance; an instance with
// too few of them gives none.
func TestMediansTakeQuietBatchesOnly(t *testing.T) {
	const quiet, busy = 1, 2
	samples, passes := measure.Medians([][4]float64{
		{0, 0, 10, quiet}, {0, 0, 12, quiet}, {0, 0, 99, busy}, {0, 0, 11, quiet},
		{0, 1, 20, quiet}, {0, 1, 21, busy}, // one quiet batch is too few
		{1, 1, 31, quiet}, {1, 1, 30, quiet},
		{1, 0, 41, quiet}, {1, 0, 40, quiet},
	}, 2)
	if !slices.Equal(samples, []float64{11, 40.5, 30.5}) || !slices.Equal(passes, []int{0, 1, 1}) {
		t.Errorf("Medians = %v of passes %v", samples, passes)
	}
}

func TestSpread(t *testing.T) {
	tests := []struct {
		name            string
		samples         []float64
		twins, halves   float64
		errMin, errMost float64
	}{
		{"all alike", []float64{10, 10, 10, 10, 10, 10, 10, 10}, 0, 0, 0, 0},
		{"one twin is 10 % slower", []float64{10, 11, 10, 11, 10, 11, 10, 11}, math.Log(1.1), 0, 0, 0.001},
		// Drift must also increase the error, even though adjacent passes agree.
		{"the second half is 10 % slower", []float64{10, 10, 10, 10, 11, 11, 11, 11}, 0, math.Log(1.1), 0.045, 0.05},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := measure.SpreadOf(tt.samples)
			if math.Abs(s.Twins-tt.twins) > 1e-9 || math.Abs(s.Halves-tt.halves) > 1e-9 {
				t.Errorf("spread %+v, want twins %v and halves %v", s, tt.twins, tt.halves)
			}
			if s.Error < tt.errMin || s.Error > tt.errMost {
				t.Errorf("error %v, want %v to %v", s.Error, tt.errMin, tt.errMost)
			}
		})
	}
}

// The fastest run may be an artifact of timer resolution, so the eighth fastest
// counts as the best.
func TestQuietIsNearTheBest(t *testing.T) {
	times := []float64{0.5, 1, 1, 1, 1, 1, 1, 1, 1.7, 1.7, 1.7, 1.7}
	if !measure.Quiet(times, 1.03) {
		t.Error("3 % above the best is not quiet")
	}
	if measure.Quiet(times, 1.05) {
		t.Error("5 % above the best is quiet")
	}
	all, best := measure.ReferenceRun(20)
	if len(all) != 20 || best <= 0 || best < slices.Min(all) {
		t.Errorf("20 runs were noted as %d, best %v of %v", len(all), best, all)
	}
}

// The other tests measure for so short a time that the timer skips its preparations.
func TestRunWithFullPreparation(t *testing.T) {
	c := config(t, "jump", keystest.Generate(t, "seq:n=1000"), measure.Lookup)
	c.Time = 10 * time.Millisecond
	if r := value(t, run(t, c), "jump", "lookup"); r.Value <= 0 || !r.Timed() {
		t.Errorf("got the row %+v, want a measured time", r)
	}
}
