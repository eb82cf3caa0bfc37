package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/clusterluck/clusterluck/bench/internal/measure"
)

// A Report is the outcome of one run.
type Report struct {
	Command string  `json:"command"`
	Count   int     `json:"count"`
	Quick   bool    `json:"quick"`
	Machine Machine `json:"machine"`
	Rows    []Row   `json:"rows"`
	// Caveats is the text above the tables of groups that have their own.
	Caveats map[string]string `json:"-"`
	// Headline reports whether a page shows a row of a table even if we do not lose it. By default it
	// shows every row.
	Headline func(table, row string) bool `json:"-"`
}

// Failed returns the names of the rows that do not reach their floors.
func (r Report) Failed() (names []string) {
	for _, row := range r.Rows {
		if row.Status == Failed {
			names = append(names, row.Group+": "+row.Work)
		}
	}
	return names
}

// tables returns the full names of the tables that have rows, in order.
func (r Report) tables() []string {
	var out []string
	for _, row := range r.Rows {
		if !slices.Contains(out, row.table()) {
			out = append(out, row.table())
		}
	}
	return out
}

func (r Row) table() string { return TableName(r.Group, r.Table) }

// TableName returns the full name of a table: "group.table", or "group" for the main one.
func TableName(group, table string) string {
	if table == "" {
		return group
	}
	return group + "." + table
}

// Number prints a number to three significant digits, "-" if it is missing.
func Number(n Num) string {
	f := float64(n)
	switch a := math.Abs(f); {
	case n.None():
		return "-"
	case a >= 100 || f == math.Trunc(f):
		return fmt.Sprintf("%.0f", f)
	case a >= 10:
		return fmt.Sprintf("%.1f", f)
	case a >= 0.1:
		return fmt.Sprintf("%.2f", f)
	}
	return fmt.Sprintf("%.3g", f)
}

func (r Row) value(n Num) string {
	if n.None() || r.Unit == "" {
		return Number(n)
	}
	return Number(n) + " " + r.Unit
}

// Median formats the median of a series in the row's unit.
func (r Row) Median(s measure.Series) string { return r.value(Num(s.Median() / unit(r.Unit))) }

// rival returns the name and value of the best alternative, or "-".
func (r Row) rival() string {
	if r.Rival == "" {
		return "-"
	}
	return r.Rival + " " + r.value(r.RivalValue)
}

// ratio returns the ratio and its range, or "-". A single round has no range.
func (r Row) ratio() string {
	switch {
	case r.Ratio.None():
		return "-"
	case len(r.Ratios) == 1:
		return Number(r.Ratio) + "x"
	}
	return fmt.Sprintf("%sx (%s-%s)", Number(r.Ratio), Number(r.RatioLow), Number(r.RatioHigh))
}

// cells returns the columns of the table of goals.
func (r Row) cells() []string {
	return []string{r.Work, r.rival(), r.value(r.Ours), r.ratio(), r.value(r.LowerBound), cmp.Or(r.Goal, "-"), cmp.Or(r.Floor, "-"), string(r.Status)}
}

var header = [...]string{"benchmark", "best alternative", "ours", "ratio (range)", "lower bound", "goal", "floor", "status"}

// Text writes the report as a plain-text table.
func (r Report) Text(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, strings.Join(header[:], "\t"))
	for _, row := range r.Rows {
		fmt.Fprintln(tw, strings.Join(row.cells(), "\t"))
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	for _, row := range r.Rows {
		if row.Note != "" {
			fmt.Fprintf(w, "note: %s: %s\n", row.Work, row.Note)
		}
	}
	met, part, goals := 0, 0, 0
	for _, row := range r.Rows {
		switch row.Status {
		case Met:
			met, goals = met+1, goals+1
		case MetInPart:
			part, goals = part+1, goals+1
		case Missed, Failed:
			goals++
		}
	}
	in := ""
	if part > 0 {
		in = fmt.Sprintf(", %d in part: some alternatives were not measured", part)
	}
	_, err := fmt.Fprintf(w, "%d of %d goals met%s\n", met, goals, in)
	return err
}

// JSON writes the whole report.
func (r Report) JSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(r)
}
