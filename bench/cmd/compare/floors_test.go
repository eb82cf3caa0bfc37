package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/bench/internal/report"
)

// A renamed row would silently get the default floor.
func TestFloorsNameRowsOfThePages(t *testing.T) {
	for _, f := range floors {
		page, err := os.ReadFile("../../../docs/benchmarks/" + f.group + ".md")
		if err != nil {
			t.Fatal(err)
		}
		onPage := regexp.MustCompile(`(?m)^\| (?:` + f.rows + `) \|`).Match(page)
		inData := regexp.MustCompile(`(?m)^"?(?:` + f.rows + `)"?,clusterluck,`).Match(dataOf(t, f.group))
		if !onPage && !inData {
			t.Errorf("the page of %s has no row %q", f.group, f.rows)
		}
	}
}

// dataOf returns the data files of all tables of a group.
func dataOf(t *testing.T, group string) (all []byte) {
	names, err := filepath.Glob("../../../docs/benchmarks/data/" + group + ".*")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, data...)
	}
	return all
}

func TestExitStatusFollowsTheFloors(t *testing.T) {
	took := func(ms float64) func(*report.Row) { return func(r *report.Row) { r.Below(30, ms) } }
	const listed = "one node leaves, slowest, 8 nodes"
	for _, tt := range []struct {
		row   string
		check func(*report.Row)
		quick bool
		want  int
	}{
		{"no goal", func(*report.Row) {}, false, 0},
		{"misses only its goal", took(40), false, 0},
		{"misses its floor", took(50), false, exitFloor},
		{listed, took(50), false, 0},
		{listed, took(5000), false, exitFloor},
		{"slow in a quick run", took(50), true, 0},
		{"not zero in a quick run", func(r *report.Row) { r.Below(0, 1) }, true, exitFloor},
		{"false in a quick run", func(r *report.Row) { r.Judge(false) }, true, exitFloor},
	} {
		row := report.NewRow(tt.row, "ms")
		tt.check(&row)
		work := report.Work{Run: func() ([]report.Row, error) { return []report.Row{row}, nil }}
		group := report.Group{Name: "membership", Works: func(report.Env) []report.Work { return []report.Work{work} }}
		c := config{groups: []report.Group{group}, match: regexp.MustCompile(""), quick: tt.quick}
		var stderr strings.Builder
		if got := c.run(io.Discard, &stderr); got != tt.want {
			t.Errorf("%s: status %d, want %d", tt.row, got, tt.want)
		}
		if tt.want != 0 && !strings.Contains(stderr.String(), tt.row) {
			t.Errorf("%s: stderr does not name the row:\n%s", tt.row, &stderr)
		}
	}
}
