// Package report holds benchmark results, checks them against goals, and formats them.
package report

import (
	"encoding/json"
	"math"
	"strings"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
)

// An Env holds the options of a run.
type Env struct {
	// Count is the number of rounds for slow benchmarks. Lookups get three times as many.
	Count int
	// Quick selects a run of about two minutes: shorter samples, no 10,000-node rings, and shorter time limits for builds.
	Quick bool
	// Nodes replaces the cluster sizes of the membership group, if it is not 0.
	Nodes int
	// JoinRate is the number of nodes that join a growing cluster per second.
	JoinRate float64
	// Logf reports progress, one line per call.
	Logf func(format string, args ...any)
}

// A Group is the set of benchmarks for one package.
type Group struct {
	Name string
	// Works returns the benchmarks in the order in which they run. They may share state, but build nothing until the first one
	// runs.
	Works func(Env) []Work
	// Done, if not nil, is called after the last benchmark, to release the shared state.
	Done func()
	// Caveats is the text above the group's table. The default is the text for single-process benchmarks.
	Caveats string
}

// A Work is one benchmark. Run measures it and returns its rows.
type Work struct {
	Name string
	// Goals describes the benchmark's goals for -list, one per element.
	Goals []string
	Run   func() ([]Row, error)
	// Table names the benchmark's table on the page of its group. Such a table can be measured without the rest of the group,
	// which takes minutes. The default is the group's main table.
	Table string
}

// In returns w with the given table.
func (w Work) In(table string) Work {
	w.Table = table
	return w
}

// A Status is the result of checking a row against its goal.
type Status string

const (
	// Met is the status of a row that reaches its goal.
	Met Status = "met"
	// MetInPart is the status of a row that reaches its goal, but for which some alternatives could not be measured.
	MetInPart Status = "met in part"
	// Missed is the status of a row that does not reach its goal.
	Missed Status = "missed"
	// Failed is the status of a row that does not reach its floor either.
	Failed Status = "failed"
	// Shown is the status of a row without a goal.
	Shown Status = "shown"
	// Skipped is the status of a row that could not be measured.
	Skipped Status = "not measured"
)

// A Num is a number that may be missing: NaN, null in JSON.
type Num float64

// None is the missing number.
func None() Num { return Num(math.NaN()) }

// None reports whether the number is missing.
func (n Num) None() bool { return math.IsNaN(float64(n)) || math.IsInf(float64(n), 0) }

// MarshalJSON writes a missing number as null.
func (n Num) MarshalJSON() ([]byte, error) {
	if n.None() {
		return []byte("null"), nil
	}
	return json.Marshal(float64(n))
}

// A Row is one line of the comparison.
type Row struct {
	Group string `json:"group"`
	Table string `json:"table,omitempty"` // see Work
	Work  string `json:"work"`
	Unit  string `json:"unit"`
	// Rival and RivalValue are the name and value of the best alternative that the goal considers.
	Rival      string `json:"rival,omitempty"`
	RivalValue Num    `json:"rival_value"`
	Ours       Num    `json:"ours"`
	// Base and BaseValue are the other side of a ratio that is not against Rival.
	Base      string `json:"base,omitempty"`
	BaseValue Num    `json:"base_value"`
	// Ratio is the median of the per-round ratios that RatioOf names. RatioLow and RatioHigh are their extremes.
	RatioOf    string `json:"ratio_of,omitempty"`
	Ratio      Num    `json:"ratio"`
	RatioLow   Num    `json:"ratio_low"`
	RatioHigh  Num    `json:"ratio_high"`
	Ratios     []Num  `json:"ratios,omitempty"` // by round
	LowerBound Num    `json:"floor"`
	// Goal describes the result that the project aims for, and Floor the worst one that does not fail the run.
	Goal    string  `json:"goal,omitempty"`
	Floor   string  `json:"required,omitempty"`
	target  *Target // the goal, unless it is a plain condition
	checked float64 // the value that target applies to
	Status  Status  `json:"status"`
	partial bool    // an alternative that the goal considers could not be measured
	Note    string  `json:"note,omitempty"`
	// Peers is every contender's value, ours included.
	Peers []Value `json:"peers,omitempty"`
}

// A Value is one contender's result: the median and range of its samples.
type Value struct {
	Name  string `json:"name"`
	Kind  string `json:"kind"`
	Value Num    `json:"value"`
	Low   Num    `json:"low"`
	High  Num    `json:"high"`
	Note  string `json:"note,omitempty"`
}

// NewRow returns a row without numbers.
func NewRow(work, unit string) Row {
	return Row{
		Work: work, Unit: unit, Status: Shown, RivalValue: None(), BaseValue: None(), Ours: None(),
		Ratio: None(), RatioLow: None(), RatioHigh: None(), LowerBound: None(),
	}
}

// unit returns the divisor that converts a series to the named unit: nanoseconds per unit for a time, and otherwise 1.
func unit(name string) float64 {
	switch name {
	case "us":
		return 1e3
	case "ms":
		return 1e6
	case "s":
		return 1e9
	}
	return 1
}

// SetOurs sets our value from a series of nanoseconds.
func (r *Row) SetOurs(s measure.Series) { r.Ours = Num(s.Median() / unit(r.Unit)) }

// SetLowerBound sets the lower bound from a series of nanoseconds.
func (r *Row) SetLowerBound(s measure.Series) { r.LowerBound = Num(s.Median() / unit(r.Unit)) }

// SetRatio sets the ratio from a series with a ratio for each round.
func (r *Row) SetRatio(of string, s measure.Series) {
	r.RatioOf = of
	r.Ratio, r.RatioLow, r.RatioHigh = Num(s.Median()), Num(s.Low()), Num(s.High())
	r.Ratios = nil
	for _, x := range s.Samples {
		r.Ratios = append(r.Ratios, Num(x))
	}
}

// RelativeTo sets the ratio of ours to a base with the given name.
func (r *Row) RelativeTo(name string, ours, base measure.Series) {
	r.Base, r.BaseValue = name, Num(base.Median()/unit(r.Unit))
	r.SetRatio("ours/"+name, ours.Ratio(base))
}

// Add adds a contender's series of nanoseconds to the row.
func (r *Row) Add(kind, note string, s measure.Series) {
	u := unit(r.Unit)
	r.Peers = append(r.Peers, Value{s.Name, kind, Num(s.Median() / u), Num(s.Low() / u), Num(s.High() / u), note})
}

// AddExact adds a contender's value that is the same in all rounds.
func (r *Row) AddExact(name, kind, note string, v float64) {
	r.Peers = append(r.Peers, Value{name, kind, Num(v), None(), None(), note})
}

// NoGoal is the goal that -list shows for a workload that has none.
const NoGoal = "none"

// Speedup formats the goal that [Row.Against] checks.
func Speedup(times float64) string {
	if times == 0 {
		return NoGoal
	}
	return MinRatio("alternative/ours", times).String()
}

// Against compares ours with the fastest alternative, which must take at least times
// as long. If times is 0, the row has no goal. Without an alternative the row is
// skipped.
func (r *Row) Against(times float64, ours measure.Series, rivals []measure.Series) {
	r.SetOurs(ours)
	if times > 0 {
		r.Goal = Speedup(times)
	}
	best, ok := measure.Best(rivals)
	if !ok || len(ours.Samples) == 0 {
		r.Status = Skipped
		return
	}
	r.Rival, r.RivalValue = best.Name, Num(best.Median()/unit(r.Unit))
	r.SetRatio("alternative/ours", best.Ratio(ours))
	if times > 0 {
		r.Check(MinRatio(r.RatioOf, times), r.Ratio)
	}
}

// AtMost sets and checks the goal that ours/base is at most times. The row is skipped if either series is empty.
func (r *Row) AtMost(times float64, name string, ours, base measure.Series) {
	r.SetOurs(ours)
	goal := MaxRatio("ours/"+name, times)
	r.Goal = goal.String()
	if len(ours.Samples) == 0 || len(base.Samples) == 0 {
		r.Status = Skipped
		return
	}
	r.RelativeTo(name, ours, base)
	r.Check(goal, r.Ratio)
}

// Below sets and checks the goal that ours is at most limit.
func (r *Row) Below(limit, ours float64) {
	r.Ours = Num(ours)
	r.Check(MaxValue(limit, r.Unit), r.Ours)
}

// Judge sets the row's status according to whether its goal is met. Called directly, it suits a
// condition that must always hold; for a measurement, use [Row.Check].
func (r *Row) Judge(ok bool) {
	switch {
	case !ok:
		r.Status = Missed
	case r.partial:
		r.Status = MetInPart
	default:
		r.Status = Met
	}
}

// Without records the alternatives that could not be measured, and the reason. Call it before Judge, which then reports MetInPart
// instead of Met.
func (r *Row) Without(rivals []string, why string) {
	if len(rivals) > 0 {
		r.partial = true
		r.Note = why + ", so not counted: " + strings.Join(rivals, ", ")
	}
}
