package report

import (
	"fmt"
	"math"
	"strings"
)

// slack is the factor by which a ratio, a time or a rate may miss its goal before it fails
// the run. Those vary between runs and machines, unlike counts and sizes.
const slack = 1.5

// A Target is a limit on one value of a row: its goal or its floor.
type Target struct {
	of      string
	atLeast bool
	limit   float64
	suffix  string
	varies  bool // the value depends on the machine
}

// MinRatio returns the target that the named ratio is at least times.
func MinRatio(of string, times float64) Target {
	return Target{of: of, atLeast: true, limit: times, suffix: "x", varies: true}
}

// MaxRatio returns the target that the named ratio is at most times.
func MaxRatio(of string, times float64) Target {
	return Target{of: of, limit: times, suffix: "x", varies: true}
}

// MinRate returns the target that our rate is at least limit.
func MinRate(limit float64, unit string) Target {
	return Target{of: "ours", atLeast: true, limit: limit, suffix: " " + unit, varies: true}
}

// MaxValue returns the target that our time, size or count is at most limit.
func MaxValue(limit float64, unit string) Target {
	isTime := unit == "ns" || unit == "us" || unit == "ms" || unit == "s"
	return Target{of: "ours", limit: limit, suffix: " " + unit, varies: isTime}
}

// String returns the target as an inequality.
func (t Target) String() string { return t.of + " " + t.bound() }

// bound is like String without the name of the value.
func (t Target) bound() string {
	relation := "<="
	if t.atLeast {
		relation = ">="
	}
	return strings.TrimSpace(fmt.Sprintf("%s %.4g%s", relation, t.limit, t.suffix))
}

// reachedBy reports whether v reaches the target. A missing value does not.
func (t Target) reachedBy(v float64) bool {
	if t.atLeast {
		return v >= t.limit
	}
	return v <= t.limit
}

// floor returns the floor of the goal t. A limit of 0 selects the default.
func (t Target) floor(limit float64) Target {
	switch {
	case limit != 0:
		t.limit = limit
	case t.varies && t.atLeast:
		t.limit = math.Round(100*t.limit/slack) / 100
	case t.varies:
		t.limit *= slack
	}
	return t
}

// Check sets the row's goal, and its status according to whether v reaches the goal.
func (r *Row) Check(goal Target, v Num) {
	r.Goal = goal.String()
	r.target = &goal
	r.checked = float64(v)
	r.Judge(goal.reachedBy(r.checked))
}

// Invariant reports whether the row's goal, if it has one, holds in a run of any size on any
// machine. Such a goal is a plain condition, or a count of zero.
func (r *Row) Invariant() bool { return r.target == nil || r.target.limit == 0 }

// CheckFloor sets the floor of a row whose goal was checked, and the status [Failed] if the
// row reaches neither. A limit of 0 selects the default: the goal itself for a condition, a
// count or a size, and otherwise the goal relaxed by a factor of 1.5.
func (r *Row) CheckFloor(limit float64) {
	if r.Status == Shown || r.Status == Skipped {
		return
	}
	r.Floor = r.Goal
	failed := r.Status == Missed
	if r.target != nil {
		floor := r.target.floor(limit)
		r.Floor = floor.bound()
		failed = failed && !floor.reachedBy(r.checked)
	}
	if failed {
		r.Status = Failed
	}
}
