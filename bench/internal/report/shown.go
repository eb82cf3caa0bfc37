package report

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
)

// shows reports whether a page shows the row. Otherwise only its data file has it.
func (r Report) shows(row Row) bool {
	return r.Headline == nil || r.Headline(row.table(), row.Work) || row.Lost()
}

// moreIsBetter matches the names of the rows in which a higher value wins although it is no rate.
var moreIsBetter = regexp.MustCompile(`per CPU second$|^broadcasts of \d+ that reach all`)

// Lost reports whether our value, as a page prints it, is worse than that of the row's counterpart.
// A lower bound and an idle system are only points of reference, to which nothing loses.
func (r Row) Lost() bool {
	name, base := r.counterpart()
	if name == "lower bound" || name == "idle" || r.Ours.None() || base.None() {
		return false
	}
	order := cmp.Compare(printed(r.Ours), printed(base))
	if strings.HasSuffix(r.Unit, "/s") || moreIsBetter.MatchString(r.Work) {
		return order < 0
	}
	return order > 0
}

// counterpart returns the name and the value that the row compares ours with.
func (r Row) counterpart() (string, Num) {
	if r.Base != "" {
		return r.Base, r.BaseValue
	}
	return r.Rival, r.RivalValue
}

// printed returns n as [Number] rounds it. A missing number yields 0.
func printed(n Num) Num {
	f, _ := strconv.ParseFloat(Number(n), 64)
	return Num(f)
}
