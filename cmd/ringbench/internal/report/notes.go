package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/stats"
)

const (
	spreadNoisy = 0.05 // median spread above which a run is noisy
	busyNoisy   = 0.25 // share of disturbed batches above which a run is noisy
)

// noise counts the timings of a result by reliability.
type noise struct {
	timings, busy, few int
	spreads            []float64   // of the reliable timings
	worst              *result.Row // the reliable timing with the largest spread
}

func noiseOf(f *result.File) noise {
	var n noise
	for i := range f.Rows {
		r := &f.Rows[i]
		if !r.Timed() {
			continue
		}
		n.timings++
		switch {
		case r.Few:
			n.few++
		case r.Busy:
			n.busy++
		default:
			n.spreads = append(n.spreads, r.Spread.Max())
			if n.worst == nil || r.Spread.Max() > n.worst.Spread.Max() {
				n.worst = r
			}
		}
	}
	return n
}

// warning returns one line about the worst problem with the timings, or "".
func warning(f *result.File) string {
	n := noiseOf(f)
	rough := fmt.Sprintf("Warning: %d of %d timings (marked ~) are unreliable: ", n.busy+n.few, n.timings)
	switch {
	case n.timings == 0:
		return ""
	case n.busy > 0 && n.few > 0:
		return rough + "busy machine and too few samples."
	case n.busy > 0:
		return rough + "the machine was busy. Rerun when it is idle."
	case n.few > 0:
		return rough + "too few samples. Use a larger --count."
	case f.Reference.Busy() > busyNoisy:
		return fmt.Sprintf("Warning: the machine was busy: %s of the batches were discarded. Rerun when it is idle.", Percent(f.Reference.Busy()))
	case stats.Median(n.spreads) > spreadNoisy:
		return fmt.Sprintf("Warning: timings are noisy: identical code varied by %s. Use a larger --time.", Percent(stats.Median(n.spreads)))
	}
	return ""
}

// notes describes how the numbers of a result were obtained and how to read them.
func notes(f *result.File) []string {
	out := []string{"Lower is better in every column."}
	if slices.ContainsFunc(f.Rows, func(r result.Row) bool { return nearOne(&r) }) {
		out[0] = "Lower is better in every column except for keys moved, where 1.00 is ideal."
	}
	n := noiseOf(f)
	if n.timings > 0 {
		out = append(out, fmt.Sprintf("Timings are medians; %s is the margin of error. %s of %s batches were discarded because of other load.",
			sign, Percent(f.Reference.Busy()), Group(f.Reference.Batches)))
	}
	if r := n.worst; r != nil {
		name := label(r) + " " + r.Metric
		if r.Entries > 0 {
			name = operation(r)
		}
		out = append(out, fmt.Sprintf("Identical code varied by %s at the median and %s at worst (%s, %s %s).",
			Percent(stats.Median(n.spreads)), Percent(r.Spread.Max()), name, Group(r.Size()), r.Sized()))
	}
	if n.busy+n.few > 0 {
		out = append(out, fmt.Sprintf("A timing marked ~ is unreliable. It ties with any timing within a factor of %d.", unreliableFactor))
	}
	if text := movesNote(f); text != "" {
		out = append(out, text)
	}
	if len(f.Words) > 0 && !slices.Equal(f.Words, Words(f)) {
		out = append(out, "Summary stored in the result file: "+strings.Join(f.Words, " "))
	}
	return out
}

// movesNote states the number of keys and trials that moves were counted on.
func movesNote(f *result.File) string {
	var keys, trials float64
	for i := range f.Rows {
		if r := &f.Rows[i]; nearOne(r) {
			keys, trials = max(keys, r.Detail["keys"]), max(trials, r.Detail["trials"])
		}
	}
	if keys == 0 {
		return ""
	}
	of := "all " + Group(keys)
	if keys < float64(f.Keys.Count) {
		of = "a sample of " + Group(keys) + " of the " + Group(f.Keys.Count)
	}
	return fmt.Sprintf("Moves were counted on %s keys, in up to %s of each change.", of, count(int(trials), "trial", "trials"))
}
