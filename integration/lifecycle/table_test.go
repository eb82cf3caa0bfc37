package lifecycle_test

// This file reads, writes and checks the tables.

import (
	"flag"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

var (
	update = flag.Bool("update", false, "record the tables in testdata/behavior again")
	only   = flag.String("only", "", "run all rows whose name matches this regular expression, and no others")
)

const (
	tableDir = "testdata/behavior"

	// none is the entry of a column that does not apply, and of an operation without an error.
	none = "-"

	// sampleShare is the inverse of the part of the rows that run without -long.
	sampleShare = 64
)

// A table has a line for each of its rows. Its first columns name the row, and the others hold the result.
type table struct {
	file    string
	names   []string
	results []string
	rows    []row
}

// A row is one program under one operation.
type row struct {
	name []string

	// run returns the entries of the results. It is called in a bubble of package synctest.
	run func(t *testing.T) []any
}

func (tb *table) add(run func(t *testing.T) []any, name ...string) {
	tb.rows = append(tb.rows, row{name, run})
}

// play runs the row, and returns its whole line.
func (r row) play(t *testing.T) []string {
	line := slices.Clone(r.name)
	fixRandomness(t)
	synctest.Test(t, func(t *testing.T) {
		for _, v := range r.run(t) {
			line = append(line, entry(v))
		}
	})
	return line
}

func entry(v any) string {
	switch v := v.(type) {
	case time.Duration:
		return fmt.Sprintf("%.1f", v.Seconds())
	case bool:
		if v {
			return "yes"
		}
		return "no"
	}
	return fmt.Sprint(v)
}

// check compares the table with its file, which it first records under -update.
func (tb *table) check(t *testing.T) {
	if *update {
		tb.record(t)
		return
	}
	tb.compare(t)
}

func (tb *table) record(t *testing.T) {
	lines := [][]string{slices.Concat(tb.names, tb.results)}
	for _, r := range tb.rows {
		lines = append(lines, r.play(t))
	}
	must(t, os.WriteFile(filepath.Join(tableDir, tb.file), []byte(formatLines(lines)), 0o644))
}

// compare reports the rows that differ from the file.
func (tb *table) compare(t *testing.T) {
	path := filepath.Join(tableDir, tb.file)
	recorded, err := readLines(path)
	must(t, err)
	if len(recorded)-1 != len(tb.rows) {
		t.Fatalf("%s has %d rows, want %d; record it with -update", path, len(recorded)-1, len(tb.rows))
	}

	selected := selection(t)
	for i, r := range tb.rows {
		if !selected(strings.Join(r.name, " / ")) {
			continue
		}
		got, want := r.play(t), recorded[i+1]
		if !slices.Equal(got, want) {
			diff := formatLines([][]string{recorded[0], want, got})
			t.Errorf("%s:%d has changed from the first row to the second; if that is intended, record it with -update:\n%s", path, i+2, diff)
		}
	}
}

// selection returns the function that selects the rows to run, by their names.
func selection(t *testing.T) func(name string) bool {
	if *only != "" {
		pattern, err := regexp.Compile(*only)
		must(t, err)
		return pattern.MatchString
	}
	return func(name string) bool { return testenv.Long() || crc32.ChecksumIEEE([]byte(name))%sampleShare == 0 }
}

// formatLines aligns the columns, with at least two spaces between them. A column's width is a multiple of four, so
// that a changed entry rarely changes the other lines.
func formatLines(lines [][]string) string {
	widths := make([]int, len(lines[0]))
	for _, line := range lines {
		for i, e := range line {
			widths[i] = max(widths[i], (utf8.RuneCountInString(e)+5)/4*4)
		}
	}

	var text strings.Builder
	for _, line := range lines {
		last := len(line) - 1
		for i, e := range line[:last] {
			fmt.Fprintf(&text, "%-*s", widths[i], e)
		}
		fmt.Fprintln(&text, line[last])
	}
	return text.String()
}

var separator = regexp.MustCompile(`\s{2,}`)

// readLines returns the lines of a table, starting with its header.
func readLines(path string) (lines [][]string, err error) {
	text, err := os.ReadFile(path)
	for line := range strings.Lines(string(text)) {
		lines = append(lines, separator.Split(strings.TrimSpace(line), -1))
	}
	return lines, err
}
