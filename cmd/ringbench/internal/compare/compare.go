// Package compare finds the significant differences between two results of
// ringbench run or ringbench clock.
//
// Two timings differ only if three conditions hold. First, a Mann-Whitney test
// shows that their samples differ by more than [Floor], with a p-value below
// [Level] after Holm's correction for the number of rows. Second, the difference
// exceeds the noise recorded in either file: the spread between twins (two
// instances built alike), the spread between the halves of a run, and three
// standard errors of the two medians. Third, the difference exceeds [Floor]. The
// floor is raised in proportion to the share of disturbed batches, for large
// placements, and for operations that allocate. Any other pair gets the verdict
// "~".
//
// Timings are normalized by the reference workload of their run, so that a higher
// clock speed does not look like faster code. Exact values differ if they are
// unequal.
//
// A row that cannot be judged states the reason, and is never reported as
// different. This applies to timings from a busy machine or a different processor,
// with too few samples, or on different keys or clocks; to any value measured with
// different node weights; to the spread of replicas at different replication factors;
// and to metrics for which neither lower nor higher is better.
package compare

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/stats"
)

const (
	// Level is the family-wise error rate of the test alone: the probability that it
	// reports any row of two equivalent runs as different.
	Level = 0.01

	// Floor is the smallest relative difference between timings that is reported.
	// Code and data layout alone can change a lookup's time by this much.
	Floor = 0.02

	// busyFactor times the share of disturbed batches is added to Floor. Those
	// batches are discarded, but they leave the caches in a different state than on a
	// quiet machine.
	busyFactor = 0.05

	// A placement larger than cacheMin bytes competes with other processes for the
	// caches, and may be faster or slower for minutes at a time. A single run cannot
	// detect this, so cacheFloor is added to Floor.
	cacheMin   = 256 << 10
	cacheFloor = 0.03

	// allocFloor is added to Floor for operations that allocate, because their time
	// depends on the state of the heap: builds, additions, removals and some clock
	// operations.
	allocFloor = 0.03

	// errorFactor is the number of standard errors by which two medians may differ by
	// chance. It is higher than for a normal distribution, because the errors are
	// estimated from few blocks.
	errorFactor = 3

	// speedSlack is the largest difference in reference speed that is tolerated. A
	// larger one is noted, and raises the threshold for timings.
	speedSlack = 0.03
)

// A Verdict is the outcome of comparing one row.
type Verdict string

// The verdicts. Same means that there is no evidence of a difference.
const (
	Same   Verdict = "~"
	Better Verdict = "better"
	Worse  Verdict = "worse"
)

// Reasons why a row cannot be judged.
const (
	whyPlace   = "another processor"
	whyBusy    = "the machine was busy"
	whyKeys    = "other keys"
	whyWeights = "other weights"
	whyFactor  = "another replication factor"
	whyClock   = "other clocks"
	whyFew     = "too few samples"
	whyNear    = "1.00 is perfect, less is not better"
)

// A Row is the comparison of one row.
type Row struct {
	Algo    string  `json:"algo"`
	Config  string  `json:"config"`
	Metric  string  `json:"metric"`
	Unit    string  `json:"unit"`
	Better  string  `json:"better"`
	Old     float64 `json:"old"`
	New     float64 `json:"new"`
	Delta   float64 `json:"delta"` // relative change, 1 for a rise from 0; timings are adjusted for machine speed
	Low     float64 `json:"low"`   // 95 % interval of delta; equal to it if exact
	High    float64 `json:"high"`
	P       float64 `json:"p"`      // uncorrected p-value
	Holm    float64 `json:"p_holm"` // corrected for the number of rows
	Limit   float64 `json:"limit"`  // threshold that the difference must exceed
	Exact   bool    `json:"exact"`
	Verdict Verdict `json:"verdict"`
	Why     string  `json:"why,omitempty"` // why a row cannot be judged

	least float64 // smallest p-value possible with these sample sizes
}

// A Result is the comparison of two files.
type Result struct {
	Rows  []Row    `json:"rows"`
	Notes []string `json:"notes"`

	// Unmatched is the number of rows that are in only one of the files.
	Unmatched int `json:"-"`
}

// Files compares two files. It returns an error if they share no row.
func Files(before, after *result.File) (*Result, error) {
	c := &comparer{before: before, after: after, rng: rand.New(rand.NewPCG(1, 1))}
	c.notes()
	var ps []float64
	var tested []int
	for i := range after.Rows {
		now := &after.Rows[i]
		was, ok := before.Find(now.Name())
		if !ok {
			continue
		}
		row := c.row(was, now)
		if nearOne(now) {
			row.Better = result.NearOne
		}
		if !row.Exact && row.Why == "" {
			ps = append(ps, row.P)
			tested = append(tested, len(c.out.Rows))
		}
		c.out.Rows = append(c.out.Rows, row)
	}
	if len(c.out.Rows) == 0 {
		return nil, fmt.Errorf("the files have no rows in common: the old file has %d, the new file has %d", len(before.Rows), len(after.Rows))
	}
	c.unmatched()
	for k, p := range stats.Holm(ps) {
		row := &c.out.Rows[tested[k]]
		row.Holm = p
		if p < Level && math.Abs(math.Log1p(row.Delta)) > row.Limit {
			row.Verdict = row.direction()
		}
	}
	c.power(tested)
	return &c.out, nil
}

// Times returns the number of timings that were compared, and how many of them
// could not be judged.
func (r *Result) Times() (all, blind int) { return r.count(false) }

// Numbers is like Times for exact values. It excludes metrics that are never
// judged.
func (r *Result) Numbers() (all, blind int) { return r.count(true) }

func (r *Result) count(exact bool) (all, blind int) {
	for i := range r.Rows {
		row := &r.Rows[i]
		if row.Exact != exact || row.Better == result.NearOne {
			continue
		}
		all++
		if row.Why != "" {
			blind++
		}
	}
	return all, blind
}

// Change returns the absolute relative change of a row, or +Inf for a change from
// 0.
func (r *Row) Change() float64 {
	if r.Old == 0 && r.New != 0 {
		return math.Inf(1)
	}
	return math.Abs(r.Delta)
}

// Regressions returns the rows that got worse by a fraction greater than more.
func (r *Result) Regressions(more float64) []Row {
	var out []Row
	for _, row := range r.Rows {
		if row.Verdict == Worse && row.Change() > more {
			out = append(out, row)
		}
	}
	return out
}

// direction returns Better or Worse for a row that differs.
func (r *Row) direction() Verdict {
	if (r.Delta < 0) == (r.Better == "lower") {
		return Better
	}
	return Worse
}

// A comparer compares two files.
type comparer struct {
	before, after *result.File
	rng           *rand.Rand
	speed         float64 // ratio of the new file's reference time to the old file's
	sameKeys      bool
	sameWeights   bool
	sameClocks    bool
	samePlace     bool // same processor
	out           Result
}

// row compares one row. It leaves the verdict of a timing open until all p-values
// are known.
func (c *comparer) row(was, now *result.Row) Row {
	row := Row{
		Algo: now.Algo, Config: now.Config(), Metric: now.Metric, Unit: now.Unit, Better: now.Better,
		Old: was.Value, New: now.Value, P: 1, Holm: 1, Verdict: Same, Exact: !now.Timed() || !was.Timed(),
	}
	if row.Exact {
		c.exact(&row, was, now)
		return row
	}
	row.Delta = now.Value/was.Value/c.speed - 1
	row.Low, row.High = c.interval(was.Samples, now.Samples)
	least := floor(was, now)
	row.Limit = c.limit(was, now, least)
	row.least = stats.LeastP(len(was.Samples), len(now.Samples))
	switch {
	case !c.samePlace:
		row.Why = whyPlace
	case !c.sameWeights:
		row.Why = whyWeights
	case !c.sameKeys && ofKeys(now.Metric):
		row.Why = whyKeys
	case !c.sameClocks && now.Entries > 0:
		row.Why = whyClock
	case was.Few || now.Few || row.least >= Level: // checked before busy, because a quieter machine would not help
		row.Why = whyFew
	case was.Busy || now.Busy:
		row.Why = whyBusy
	default:
		// Test whether the samples differ by more than least. Even a difference of 0.1%
		// can be significant in a test for any difference.
		row.P = stats.Beyond(was.Samples, scaled(now.Samples, 1/c.speed), least)
	}
	return row
}

// ofKeys reports whether a timing depends on the keys. Longer keys take longer to
// hash.
func ofKeys(metric string) bool {
	return metric == "lookup" || strings.HasPrefix(metric, "top")
}

// ofFactor reports whether a metric depends on the replication factor, although its name omits it.
func ofFactor(metric string) bool { return metric == "peak-replica" || metric == "zone-crowding" }

// nearOne reports whether the ideal value of r is 1. Older files mark such rows as
// lower-is-better.
func nearOne(r *result.Row) bool {
	return r.Better == result.NearOne || strings.HasPrefix(r.Metric, "moved-")
}

// exact compares numbers that do not depend on the machine.
func (c *comparer) exact(row *Row, was, now *result.Row) {
	switch {
	case was.Value == now.Value:
	case was.Value == 0:
		row.Delta = math.Copysign(1, now.Value) // a relative change from 0 is undefined; see Change
	default:
		row.Delta = now.Value/was.Value - 1
	}
	row.Low, row.High = row.Delta, row.Delta
	switch {
	case !c.sameClocks && now.Entries > 0:
		row.Why = whyClock
	case !c.sameWeights:
		row.Why = whyWeights
	case !c.sameKeys && now.Metric != "bytes":
		row.Why = whyKeys
	case c.before.Settings.Replicas != c.after.Settings.Replicas && ofFactor(now.Metric):
		row.Why = whyFactor
	case nearOne(now):
		row.Why = whyNear
	case row.Delta != 0:
		row.P, row.Holm, row.Verdict = 0, 0, row.direction()
	}
}

// floor returns the smallest relative difference that is reported for two timings.
func floor(was, now *result.Row) float64 {
	disturbed, more := 0.0, 0.0
	for _, r := range []*result.Row{was, now} {
		if r.Batch == nil || r.Batch.Count == 0 {
			continue
		}
		disturbed = max(disturbed, 1-float64(r.Batch.Quiet)/float64(r.Batch.Count))
		if r.Batch.Memory > cacheMin {
			more = cacheFloor
		}
	}
	switch now.Metric {
	case "build", "add", "remove", "clock-merge-others", "clock-clone-write", "clock-decode":
		more += allocFloor
	}
	return Floor + busyFactor*disturbed + more
}

// limit returns the threshold for the logarithm of the ratio of two timings.
func (c *comparer) limit(was, now *result.Row, least float64) float64 {
	var errs [2]float64
	for i, r := range []*result.Row{was, now} {
		if r.Spread != nil {
			errs[i] = r.Spread.Error
		}
	}
	limit := max(least, was.Spread.Max(), now.Spread.Max(), errorFactor*math.Hypot(errs[0], errs[1]))
	if off := math.Abs(math.Log(c.speed)); off > speedSlack {
		limit += off
	}
	return limit
}

// resamples is the number of bootstrap resamples for a confidence interval.
const resamples = 500

// interval returns the 95% bootstrap confidence interval of the relative difference
// between two medians.
func (c *comparer) interval(was, now []float64) (low, high float64) {
	ratios := make([]float64, resamples)
	a, b := make([]float64, len(was)), make([]float64, len(now))
	for i := range ratios {
		c.draw(a, was)
		c.draw(b, now)
		ratios[i] = stats.Median(b)/stats.Median(a)/c.speed - 1
	}
	return stats.Quantile(ratios, 0.025), stats.Quantile(ratios, 0.975)
}

func (c *comparer) draw(to, from []float64) {
	for i := range to {
		to[i] = from[c.rng.IntN(len(from))]
	}
}

func scaled(xs []float64, by float64) []float64 {
	out := slices.Clone(xs)
	for i := range out {
		out[i] *= by
	}
	return out
}
