package measure

import (
	"math"
	"strconv"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/stats"
)

// confidence is the confidence level of a timing's interval.
const confidence = 0.95

// samplesMin is the minimum number of samples for a usable timing.
const samplesMin = 3

func median(xs []float64) float64 { return stats.Median(xs) }

// summary returns the statistics of the reference workload.
func (t *timer) summary() result.Reference {
	out := result.Reference{Best: t.reference.best(), Median: median(t.reference.all)}
	for _, r := range t.rows {
		for _, b := range r.samples {
			out.Batches++
			if t.reference.quiet(b.reference) {
				out.Quiet++
			}
		}
	}
	return out
}

// result computes the result row from the batches of r.
func (t *timer) result(r *row) result.Row {
	out := r.source.row(r.metric)
	quiet, ids := t.quietSamples(r)
	all, allIDs := medians(r.samples, func(batch) bool { return true }, 1)
	// Too few passes are reported as Few, and do not imply a busy machine.
	out.Few = len(all) < samplesMin
	if len(quiet) < min(max(samplesMin, min(t.pace.passes, t.passes)), len(all)) {
		quiet, ids, out.Busy = all, allIDs, true
	} else {
		out.All = round(all)
	}
	s := stats.Summarize(quiet, confidence)
	out.Value, out.Low, out.High, out.Confidence = s.Median, s.Low, s.High, s.Confidence
	out.Samples = round(quiet)
	for _, id := range ids {
		out.Passes = append(out.Passes, id.pass)
	}
	out.Spread = spread(quiet, ids)
	out.Batch = t.distribution(r)
	out.Batch.Memory = r.bytes
	return out
}

// round rounds to five significant digits, the limit of the timer's precision.
func round(xs []float64) []float64 {
	out := make([]float64, len(xs))
	for i, x := range xs {
		// Parsing a formatted float cannot fail.
		out[i], _ = strconv.ParseFloat(strconv.FormatFloat(x, 'g', 5, 64), 64)
	}
	return out
}

// spread estimates the noise within a run, from repeated timings of the same code.
func spread(samples []float64, ids []sampleID) *result.Spread {
	var first, second, early, late []float64
	last := 0
	for _, id := range ids {
		last = max(last, id.pass)
	}
	for i, id := range ids {
		if id.twin == 0 {
			first = append(first, samples[i])
		} else {
			second = append(second, samples[i])
		}
		if 2*id.pass <= last {
			early = append(early, samples[i])
		} else {
			late = append(late, samples[i])
		}
	}
	return &result.Spread{
		Twins:  medianDifference(first, second),
		Halves: medianDifference(early, late),
		Error:  standardError(samples, ids),
	}
}

// medianDifference returns the relative difference between the medians of a and b, as an
// absolute log ratio.
func medianDifference(a, b []float64) float64 {
	if len(a) == 0 || len(b) == 0 {
		return 0
	}
	return math.Abs(math.Log(median(a) / median(b)))
}

// standardError estimates the relative standard error of the median from the
// medians of blocks of consecutive passes. Slow drift correlates nearby passes, so
// a few long blocks can reveal a larger error than many short ones. It tries
// several block counts and returns the largest estimate.
func standardError(samples []float64, ids []sampleID) float64 {
	last, worst := 0, 0.0
	for _, id := range ids {
		last = max(last, id.pass)
	}
	for _, blocks := range []int{2, 3, 5, 10} {
		parts := make([][]float64, blocks)
		for i, id := range ids {
			b := id.pass * blocks / (last + 1)
			parts[b] = append(parts[b], samples[i])
		}
		var centers []float64
		for _, part := range parts {
			if len(part) > 0 {
				centers = append(centers, math.Log(median(part)))
			}
		}
		if len(centers) > 1 {
			worst = max(worst, stats.Deviation(centers)/math.Sqrt(float64(len(centers))))
		}
	}
	return worst
}

// distribution summarizes the times of all batches, including disturbed ones.
func (t *timer) distribution(r *row) *result.Batch {
	out := &result.Batch{Count: len(r.samples), Ops: r.ops}
	if len(r.samples) == 0 {
		return out // the quantiles would be NaN, which JSON cannot encode
	}
	times := make([]float64, len(r.samples))
	for i, b := range r.samples {
		if t.reference.quiet(b.reference) {
			out.Quiet++
		}
		times[i] = b.ns
	}
	at := func(q float64) float64 { return stats.Quantile(times, q) }
	q := round([]float64{at(0.5), at(0.9), at(0.99), at(1)})
	out.P50, out.P90, out.P99, out.Max = q[0], q[1], q[2], q[3]
	return out
}
