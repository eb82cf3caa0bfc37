package report_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// measured returns the lookup time and the peak load of one configuration.
func measured(algo string, nodes int, ns, peak float64) []result.Row {
	return []result.Row{timed(algo, nodes, "lookup", ns), exact(algo, nodes, "peak", "x mean", peak)}
}

func run(rows ...[]result.Row) *result.File { return file(slices.Concat(rows...)...) }

// with applies change to every row of f.
func with(f *result.File, change func(r *result.Row)) *result.File {
	for i := range f.Rows {
		change(&f.Rows[i])
	}
	return f
}

func busy(r *result.Row) { r.Busy = r.Timed() }
func few(r *result.Row)  { r.Few = r.Timed() }

type summaryCase struct {
	name string
	f    *result.File
	want string
}

// checkSummaries checks the text of each case, and the shape of every summary.
func checkSummaries(t *testing.T, tests []summaryCase) {
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			lines := report.Words(tt.f)
			got := strings.Join(lines, "\n")
			if !strings.Contains(got, tt.want) {
				t.Errorf("summary lacks %q:\n%s", tt.want, got)
			}
			if warned := strings.HasPrefix(got, "Warning: "); warned && len(lines) > 6 || !warned && len(lines) > 5 {
				t.Errorf("summary has more than five lines:\n%s", got)
			}
			if !strings.HasPrefix(lines[len(lines)-1], "Recommendation: ") {
				t.Errorf("summary does not end with a recommendation:\n%s", got)
			}
			for _, line := range lines {
				if len(line) > 100 {
					t.Errorf("%q is longer than 100 columns", line)
				}
			}
		})
	}
}

func TestSummary(t *testing.T) {
	pair := func(ring, jump float64) *result.File {
		return run(measured("ring", 10, ring, 1.2), measured("jump", 10, jump, 1.2))
	}
	detail := func(key string, v float64) *result.File {
		return with(sample(), func(r *result.Row) { r.Detail = map[string]float64{key: v} })
	}
	disturbed := sample()
	disturbed.Reference.Quiet = 60
	checkSummaries(t, []summaryCase{
		{"fastest", sample(), "Summary for 100 nodes\nFastest lookup: maglev at 12.0 ns, 1.83x faster than ring."},
		{"within noise", pair(20, 20.1), "ring at 20.0 ns, within noise of jump."},
		{"unreliable and close", with(pair(20, 30), busy), "ring at ~20.0 ns, within noise of jump."},
		{"unreliable and far apart", with(pair(20, 200), busy), "10.0x faster than jump."},
		{"lowest peak", sample(), "Lowest owner peak: jump at 1.10x the fair share."},
		{"tied peak", pair(20, 40), "ring at 1.20x the fair share, tied with jump."},
		{"few keys", detail("effective", 1000), "chance alone gives 1.96x"},
		{"hot key", detail("hottest_key", 0.02), "the hottest key alone is 2.00x"},
		{"limits", sample(), "Limits: jump can remove only its last node; maglev moves keys needlessly."},
		{"busy", with(sample(), busy), "Warning: 6 of 6 timings (marked ~) are unreliable: the machine was busy."},
		{"few samples", with(sample(), few), "are unreliable: too few samples."},
		{"disturbed batches", disturbed, "Warning: the machine was busy: 70 % of the batches"},
		{"large spread", with(pair(20, 40), func(r *result.Row) { r.Spread = &result.Spread{Halves: 0.2} }), "identical code varied by 20 %"},
	})
	if got := report.Words(sample()); strings.HasPrefix(got[0], "Warning") {
		t.Errorf("a quiet run has the warning %q", got[0])
	}
}

func TestRecommendation(t *testing.T) {
	ring := measured("ring", 10, 20, 1.2)
	weighted := func(rule string) *result.File {
		return with(run(ring, measured("jump", 10, 5, 1)), func(r *result.Row) { r.Weights = rule })
	}
	checkSummaries(t, []summaryCase{
		{
			"scheme of another system", run(measured("ring", 10, 20, 1.2), measured("nginx", 10, 10, 1.1)),
			"Limits: nginx is for compatibility only.\nRecommendation: ring",
		},
		{"winners with limits are skipped", sample(), "Recommendation: ring, the only one without such limits."},
		{"bounded", run(ring, measured("bounded", 10, 5, 1)), "bounded cannot locate stored data.\nRecommendation: ring,"},
		{"anchor", run(ring, measured("anchor", 10, 5, 1)), "anchor depends on the order of changes.\nRecommendation: ring,"},
		{"weights", weighted("1,2"), "jump ignores weights"},
		{"weights by ID", weighted("a=2"), "jump ignores weights"},
		{"equal weights", weighted("2,2"), "jump can remove only"},
		{
			"measured faults", run(ring, measured("rendezvous", 10, 90, 1.3), []result.Row{exact("ring", 10, "replica-faults", "keys", 3)}),
			"ring returns faulty replica lists.\nRecommendation: rendezvous,",
		},
		{
			"measured needless moves", run(ring, measured("rendezvous", 10, 90, 1.3), []result.Row{exact("ring", 10, "needless-add", "keys", 3)}),
			"ring moves keys needlessly.\nRecommendation: rendezvous,",
		},
		{"best at both", run(ring, measured("rendezvous", 10, 10, 1)), "Recommendation: rendezvous, fastest and most even."},
		{"no replicas", run(ring, measured("multiprobe", 10, 10, 1)), "Recommendation: multiprobe (no replicas),"},
		{"even load is worth some time", run(ring, measured("rendezvous", 10, 40, 1.1)), "Recommendation: rendezvous, most even."},
		{"but not any time", run(ring, measured("rendezvous", 10, 2000, 1.1)), "Recommendation: ring, fastest."},
		{
			"the choice depends on the size",
			run(ring, measured("rendezvous", 10, 40, 1), measured("ring", 1000, 30, 1.2), measured("rendezvous", 1000, 3000, 1.1)),
			"Recommendation: ring, fastest; at 10 nodes, rendezvous.",
		},
		{"all have limits", run(measured("jump", 10, 40, 1), measured("maglev", 10, 10, 1)), "maglev if its limit is acceptable; otherwise measure --algo ring."},
		{"one configuration", run(ring), "only one configuration was measured"},
		{"no balance", file(timed("ring", 10, "lookup", 20), timed("rendezvous", 10, "lookup", 40)), "ring, fastest; balance was not measured."},
		{"neither metric", file(exact("ring", 10, "bytes", "B", 8)), "measure lookup and balance"},
	})
}

func TestClockSummary(t *testing.T) {
	checkSummaries(t, []summaryCase{
		{"slowest", sampleClocks(), "Summary for 1,200 entries\nSlowest operation: merge-others at 200 us, 40.0x slower than encode."},
		{"within noise", clocksOf(clocked(10, "encode", 50), clocked(10, "decode", 50.1)), "decode at 50.1 ns, within noise of encode."},
		{"growth", sampleClocks(), "Growth from 3 entries: up to 667x the time (merge-others) for 400x the entries."},
		{"growth within noise", clocksOf(loose(1, 10), loose(10, 11)), "no operation is significantly slower"},
		{"size", sampleClocks(), "Encoded size: 31.9 KiB, or 27.2 bytes per entry."},
		{"trim", sampleClocks(), "trim clocks to 3 entries"},
		{"fast enough", clocksOf(clocked(10, "encode", 50)), "up to 10 entries, these operations take under 10 us"},
		{"too slow at every size", clocksOf(clocked(10, "encode", 50_000)), "encode exceeds 10 us at 10 entries"},
		{"busy", with(sampleClocks(), busy), "Warning: 8 of 8 timings"},
	})
}

func TestSummaryDescribesTheLargestSizeThatTheKeysCanRank(t *testing.T) {
	onKeys := func(keys float64) *result.File {
		f := run(measured("ring", 10, 20, 1.2), measured("rendezvous", 10, 40, 1.01),
			measured("ring", 50, 20, 1.25), measured("rendezvous", 50, 80, 1.05),
			measured("ring", 2000, 20, 1.5), measured("rendezvous", 2000, 900, 1.4))
		return with(f, func(r *result.Row) { r.Detail = map[string]float64{"effective": keys} })
	}
	checkSummaries(t, []summaryCase{
		{"every size", onKeys(1e8), "Summary for 2,000 nodes\n"},
		{"all but the largest", onKeys(1e5), "Summary for 50 nodes (2,000 nodes need more keys)\n"},
		{"only the smallest", onKeys(5000), "Summary for 10 nodes (50 nodes need more keys)\n"},
		{"no size", onKeys(100), "too few keys to rank"},
	})
	overview, _, _ := strings.Cut(write(t, "html", onKeys(1e5)), "</table>")
	if !strings.Contains(overview, "80.0 ns") || strings.Contains(overview, "900 ns") {
		t.Errorf("the first table is not that of 50 nodes:\n%s", overview)
	}
}
