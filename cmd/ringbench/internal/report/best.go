package report

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/stats"
)

const (
	// significance is the p-value below which two timings differ.
	significance = 0.01

	// unreliableFactor is the ratio by which timings must differ if one of them is
	// unreliable. A busy sibling hyperthread can halve a core's speed.
	unreliableFactor = 2

	// standardErrors is the difference below which two values counted on keys tie.
	standardErrors = 2
)

// best reports for each row whether it has the best value or ties with it. Rows may
// be nil. No row is the best unless there are at least two to compare.
func best(rows []*result.Row) []bool {
	marks := make([]bool, len(rows))
	present := slices.DeleteFunc(slices.Clone(rows), func(r *result.Row) bool { return r == nil })
	if len(present) < 2 {
		return marks
	}
	first := slices.MinFunc(present, func(a, b *result.Row) int { return cmp.Compare(cost(a), cost(b)) })
	for i, r := range rows {
		marks[i] = r != nil && !beats(first, r)
	}
	return marks
}

// cost orders the values of one metric, best first.
func cost(r *result.Row) float64 {
	switch {
	case nearOne(r):
		return math.Abs(math.Round(100*r.Value) - 100) // as displayed, so that 0.98 ties with 1.02
	case r.Better == "higher":
		return -r.Value
	}
	return r.Value
}

// nearOne reports whether the ideal value of r is 1. That holds for moved keys
// regardless of the direction that a file stores.
func nearOne(r *result.Row) bool {
	return r.Better == result.NearOne || strings.HasPrefix(r.Metric, "moved-")
}

// beats reports whether a is clearly better than b. Counted values must differ as displayed,
// and by more than their sampling error. Timings must differ significantly, and by more than the noise.
func beats(a, b *result.Row) bool {
	if cost(a) >= cost(b) || Value(a.Value, a.Unit) == Value(b.Value, b.Unit) {
		return false
	}
	if !a.Timed() || !b.Timed() {
		return !withinSampling(a, b)
	}
	ratio := max(a.Value, b.Value) / min(a.Value, b.Value)
	disjoint := a.High < b.Low || b.High < a.Low
	switch {
	case unreliable(a) || unreliable(b):
		return disjoint && ratio > unreliableFactor
	case ratio-1 <= max(margin(a), margin(b)):
		return false
	case stats.LeastP(len(a.Samples), len(b.Samples)) >= significance:
		return disjoint // too few samples for the test
	}
	return stats.Differ(a.Samples, b.Samples) < significance
}

// withinSampling reports whether other keys could well reverse the order of a and b. An
// algorithm that reacts to the load wins by design, not by luck.
func withinSampling(a, b *result.Row) bool {
	gap := math.Abs(a.Value - b.Value)
	if nearOne(a) {
		gap = math.Abs(math.Abs(a.Value-1) - math.Abs(b.Value-1))
	}
	return a.Algo != "bounded" && gap < standardErrors*math.Hypot(samplingError(a), samplingError(b))
}

// samplingError returns the standard error of a value counted on keys, or 0. Older
// result files have only the effective number of keys behind a peak load.
func samplingError(r *result.Row) float64 {
	e, stored := r.Detail[result.SamplingError]
	if effective := r.Detail["effective"]; !stored && r.Metric == "peak" && effective > 0 {
		return math.Sqrt(r.Value * float64(r.Nodes) / effective)
	}
	return e
}

// unreliable reports whether r was timed on a busy machine or has too few samples.
func unreliable(r *result.Row) bool { return r.Busy || r.Few }

// margin returns the relative margin of error of a timing: half its confidence
// interval, or the spread of identical code if that is larger.
func margin(r *result.Row) float64 {
	if !r.Timed() || r.Value == 0 {
		return 0
	}
	return max((r.High-r.Low)/2/r.Value, r.Spread.Max())
}
