package main

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// pageRow matches a row of results: its name, our value and unit, and the counterpart's name and value.
var pageRow = regexp.MustCompile(`(?m)^\| ([^|]+) \| (-?[\d.]+) ?([^ (|]*)[^|]* \| (?:([^|]+?) (-?[\d.]+)(?: [^ \d(|]+)?(?: \([^)]*\))?|-) \| [^|]+ \|$`)

// The pages must have the form that regenerating gives them. After a row is renamed, its table
// would silently lose a headline.
func TestPagesShowHeadlinesAndLosses(t *testing.T) {
	for table, pattern := range headlines {
		group, _, _ := strings.Cut(table, ".")
		page, err := os.ReadFile("../../../docs/benchmarks/" + group + ".md")
		if err != nil {
			t.Fatal(err)
		}
		_, block, _ := strings.Cut(string(page), "<!-- compare "+table+": begin")
		block, _, _ = strings.Cut(block, "<!-- compare "+table+": end")

		shown := 0
		for _, m := range pageRow.FindAllStringSubmatch(block, -1) {
			row := report.NewRow(m[1], m[3])
			row.Ours, row.Rival, row.RivalValue = parseNum(m[2]), m[4], parseNum(m[5])
			if isHeadline(table, row.Work) {
				shown++
			} else if !row.Lost() {
				t.Errorf("table %s shows %q, which is neither a headline nor lost", table, row.Work)
			}
		}
		if shown == 0 && pattern != "" {
			t.Errorf("table %s shows no headline", table)
		}
	}
}

func parseNum(text string) report.Num {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return report.None()
	}
	return report.Num(f)
}
