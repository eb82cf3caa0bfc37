// Package stats provides the statistics of ringbench: confidence intervals for
// medians, two-sample tests, and correction for multiple comparisons.
//
// No function modifies its arguments. None assumes a normal distribution, because
// timings have a hard lower bound and a long tail.
package stats

import (
	"math"
	"slices"
	"sort"

	"github.com/aclements/go-moremath/stats"
)

// Median returns the median of xs, or NaN if xs is empty.
func Median(xs []float64) float64 { return Quantile(xs, 0.5) }

// Quantile returns the q'th quantile of xs by linear interpolation, or NaN if
// xs is empty.
func Quantile(xs []float64, q float64) float64 {
	if len(xs) == 0 {
		return math.NaN()
	}
	sorted := slices.Clone(xs)
	slices.Sort(sorted)
	at := q * float64(len(sorted)-1)
	below := int(math.Floor(at))
	if below+1 >= len(sorted) {
		return sorted[len(sorted)-1]
	}
	part := at - float64(below)
	return sorted[below]*(1-part) + sorted[below+1]*part
}

// A Summary is a median with its confidence interval. The interval comes from order
// statistics, so it is valid for any distribution. If there are too few values for
// the requested confidence, the interval is the whole range, and Confidence is the
// level actually achieved.
type Summary struct {
	N                 int
	Median, Low, High float64
	Confidence        float64
}

// Summarize returns the summary of xs at a confidence such as 0.95.
func Summarize(xs []float64, confidence float64) Summary {
	s := Summary{N: len(xs), Median: Median(xs)}
	if len(xs) == 0 {
		s.Low, s.High = math.NaN(), math.NaN()
		return s
	}
	ci := stats.QuantileCI(len(xs), 0.5, confidence)
	_, s.Low, s.High = ci.SampleCI(stats.Sample{Xs: xs})
	s.Confidence = ci.Confidence
	if math.IsInf(s.Low, 0) || math.IsInf(s.High, 0) {
		s.Low, s.High = slices.Min(xs), slices.Max(xs)
		// The range misses the median if all values are on one side of it.
		s.Confidence = 1 - math.Pow(2, 1-float64(len(xs)))
	}
	return s
}

// Deviation returns the standard deviation of xs, 0 for fewer than two values.
func Deviation(xs []float64) float64 {
	if len(xs) < 2 {
		return 0
	}
	return stats.StdDev(xs)
}

// Differ returns the p-value of a two-sided Mann-Whitney test of xs and ys. It
// returns 1 if either is empty or all values are equal.
func Differ(xs, ys []float64) float64 {
	res, err := stats.MannWhitneyUTest(xs, ys, stats.LocationDiffers)
	if err != nil {
		return 1 // too few values, or all equal: no evidence of a difference
	}
	return min(res.P, 1)
}

// Beyond returns the p-value for the null hypothesis that the ratio of ys to xs is
// between 1/(1+least) and 1+least. It runs a one-sided Mann-Whitney test in the
// direction of the medians, and doubles the result because the data chose the
// direction.
func Beyond(xs, ys []float64, least float64) float64 {
	if len(xs) == 0 || len(ys) == 0 {
		return 1
	}
	by, side := 1+least, stats.LocationLess // xs less than ys
	if Median(ys) < Median(xs) {
		by, side = 1/by, stats.LocationGreater
	}
	moved := slices.Clone(xs)
	for i := range moved {
		moved[i] *= by
	}
	res, err := stats.MannWhitneyUTest(moved, ys, side)
	if err != nil {
		return 1 // all of them are equal
	}
	return min(2*res.P, 1)
}

// Holm returns the p-values with Holm's correction for multiple comparisons. The
// family-wise error rate then stays below the significance level, even if the tests
// are not independent.
func Holm(ps []float64) []float64 {
	order := make([]int, len(ps))
	for i := range order {
		order[i] = i
	}
	sort.SliceStable(order, func(a, b int) bool { return ps[order[a]] < ps[order[b]] })
	out := make([]float64, len(ps))
	least := 0.0
	for rank, i := range order {
		least = max(least, min(1, ps[i]*float64(len(ps)-rank)))
		out[i] = least
	}
	return out
}

// LeastP returns the smallest p-value that [Differ] can give for n and m values.
func LeastP(n, m int) float64 {
	if n < 1 || m < 1 {
		return 1
	}
	ways, _ := math.Lgamma(float64(n + m + 1))
	a, _ := math.Lgamma(float64(n + 1))
	b, _ := math.Lgamma(float64(m + 1))
	return min(1, 2*math.Exp(a+b-ways))
}

// ChiSquared runs Pearson's chi-squared test on observed and expected counts. It
// returns the statistic, its degrees of freedom, and the p-value.
func ChiSquared(observed, expected []float64) (sum float64, freedom int, p float64) {
	freedom = -1
	for i, want := range expected {
		if want <= 0 {
			continue
		}
		off := observed[i] - want
		sum += off * off / want
		freedom++
	}
	if freedom < 1 {
		return sum, max(freedom, 0), 1
	}
	return sum, freedom, chiSquaredTail(sum, freedom)
}

// chiSquaredTail returns the upper tail probability of the chi-squared
// distribution. With x = sum/2 and even degrees of freedom, it is the sum of
//
//	exp(-x) * x^k / k!  for k of 0, 1, ... freedom/2-1
//
// With odd degrees, k is 1/2, 3/2, ... freedom/2-1, and erfc(sqrt(x)) is added. The
// series is summed outward from its largest term until the terms are negligible,
// which takes about sqrt(freedom) terms. The incomplete gamma function of
// go-moremath is not used, because it panics above about 1300 degrees.
func chiSquaredTail(sum float64, freedom int) float64 {
	x := sum / 2
	if x == 0 {
		return 1 // avoid log(0)
	}
	first, last := float64(freedom%2)/2, float64(freedom)/2-1
	tail := 0.0
	if freedom%2 == 1 {
		tail = math.Erfc(math.Sqrt(x))
	}
	peak := min(first+math.Floor(x), last)
	if peak < first {
		return tail // one degree of freedom
	}
	factorial, _ := math.Lgamma(peak + 1)
	most := math.Exp(peak*math.Log(x) - x - factorial)
	const enough = 1e-17
	for k, term := peak, most; k >= first && term > enough*most; k-- {
		tail += term
		term *= k / x
	}
	for k, term := peak+1, most*x/(peak+1); k <= last && term > enough*most; k++ {
		tail += term
		term *= x / (k + 1)
	}
	return min(tail, 1)
}
