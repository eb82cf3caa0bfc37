package lifecycle_test

// This file compares the tables with those of a release; see scripts/behavior.sh.

import (
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var against = flag.String("against", "", "directory with the tables of a release; print the rows that are worse here, and run no test")

// A result holds the entries of one row, by the names of their columns.
type result map[string]string

// number returns an entry, or 0 if it is not a number.
func (r result) number(column string) float64 {
	n, _ := strconv.ParseFloat(r[column], 64)
	return n
}

func (r result) fails() bool {
	return slices.ContainsFunc([]string{"error", "then error"}, func(column string) bool { return r[column] != "" && r[column] != none })
}

func (r result) losesSilently() bool {
	return r.number("lost")+r.number("lost later") > 0 && r["logged"] == "no" && !r.fails()
}

// harms returns the ways in which a row has become worse.
func harms(before, after result) (reasons []string) {
	rises := func(column string) bool { return after.number(column) > before.number(column) }
	falls := func(column string) bool { return after.number(column) < before.number(column) }
	note := func(worse bool, reason string) {
		if worse {
			reasons = append(reasons, reason)
		}
	}

	note(after.fails() && !before.fails(), "has a new error")
	note(rises("lost") || falls("finished"), "finishes less work")
	note(rises("left"), "returns before its work is done")
	note(falls("OnStop"), "cuts an OnStop function off")
	note(after.losesSilently() && !before.losesSilently(), "loses work silently")
	note(before["reports"] == "yes" && after["reports"] == "no", "refuses a report")

	// A stream's last casts fall on either side of a limit by chance.
	note(after.number("lost later") > before.number("lost later")+2, "loses more casts of a stream")

	// Time is well spent on work that is saved.
	total := func(r result) float64 { return r.number("time") + r.number("then time") }
	savesMore := falls("lost") || rises("finished") || rises("OnStop")
	note(total(after) > 1.5*total(before)+2 && !savesMore, "is slower, and saves no more")
	return reasons
}

func TestHarms(t *testing.T) {
	before := result{"time": "2.0", "error": none, "finished": "9", "lost": "1", "lost later": "0", "logged": "yes", "OnStop": "3", "reports": "yes"}
	tests := []struct {
		changes result
		want    string
	}{
		{result{}, ""},
		{result{"error": "timeout"}, "has a new error"},
		{result{"then error": "timeout"}, "has a new error"},
		{result{"finished": "8"}, "finishes less work"},
		{result{"lost": "2"}, "finishes less work"},
		{result{"left": "1"}, "returns before its work is done"},
		{result{"OnStop": "2"}, "cuts an OnStop function off"},
		{result{"logged": "no"}, "loses work silently"},
		{result{"logged": "no", "lost": "0"}, ""},
		{result{"reports": "no"}, "refuses a report"},
		{result{"lost later": "2"}, ""},
		{result{"lost later": "3"}, "loses more casts of a stream"},
		{result{"time": "5.0"}, ""},
		{result{"time": "3.0", "then time": "2.1"}, "is slower, and saves no more"},
		{result{"time": "9.0", "finished": "10", "lost": "0"}, ""},
	}
	for _, tt := range tests {
		after := result{}
		for _, entries := range []result{before, tt.changes} {
			maps.Copy(after, entries)
		}
		if got := strings.Join(harms(before, after), "; "); got != tt.want {
			t.Errorf("with %v, harms = %q, want %q", tt.changes, got, tt.want)
		}
	}
}

// printWorseRows compares each table with that of a release in dir. A worse row is not an error, because it may be a
// trade-off.
func printWorseRows(dir string) error {
	files, err := filepath.Glob(filepath.Join(tableDir, "*.txt"))
	if err != nil {
		return err
	}

	for _, path := range files {
		file := filepath.Base(path)
		now, err := readLines(path)
		if err != nil {
			return err
		}
		released, err := readLines(filepath.Join(dir, file))
		if err != nil {
			return err
		}
		if len(now) != len(released) || !slices.Equal(now[0], released[0]) {
			return fmt.Errorf("%s: the release has other rows or columns", file)
		}

		changed, worse := compareLines(released, now)
		fmt.Printf("%s: %d of %d rows differ from the release, and %d are worse\n", file, changed, len(now)-1, len(worse)/2)
		if len(worse) > 0 {
			header := append(slices.Clone(now[0]), "the second row")
			fmt.Println(formatLines(slices.Insert(worse, 0, header)))
		}
	}
	return nil
}

// compareLines returns the number of changed rows, and a pair of lines for each that is worse.
func compareLines(before, after [][]string) (changed int, worse [][]string) {
	header := after[0]
	for i := 1; i < len(after); i++ {
		if !slices.Equal(before[i], after[i]) {
			changed++
		}
		reasons := harms(resultOf(header, before[i]), resultOf(header, after[i]))
		if len(reasons) > 0 {
			worse = append(worse, append(before[i], none), append(after[i], strings.Join(reasons, "; ")))
		}
	}
	return changed, worse
}

func resultOf(header, line []string) result {
	r := result{}
	for i, column := range header {
		r[column] = line[i]
	}
	return r
}
