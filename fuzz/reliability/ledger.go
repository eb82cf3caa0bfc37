package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// An entry is the last run of a check.
type entry struct {
	Check   string `json:"check"`
	Command string `json:"command"` // as it was run
	Commit  string `json:"commit"`
	Date    string `json:"date"`
	Seconds int    `json:"seconds"`
	Failed  bool   `json:"failed,omitempty"`
	Counts  counts `json:"counts"`
}

// A ledger is the last run of each check, in the order of the checks.
type ledger []entry

func readLedger(file string) (ledger, error) {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var l ledger
	if err := json.Unmarshal(data, &l); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return l, nil
}

func (l ledger) write(file string) error {
	data, err := json.MarshalIndent(l, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(data, '\n'), 0o666)
}

// with returns the ledger with e in place of the entry that the check had.
func (l ledger) with(e entry) ledger {
	l = append(slices.DeleteFunc(slices.Clone(l), func(old entry) bool { return old.Check == e.Check }), e)
	at := func(e entry) int { return slices.IndexFunc(checks, func(c check) bool { return c.name == e.Check }) }
	slices.SortStableFunc(l, func(a, b entry) int { return at(a) - at(b) })
	return l
}

func (l ledger) writePage(top string) error {
	return os.WriteFile(filepath.Join(top, page), []byte(l.markdown()), 0o666)
}

const intro = `# Reliability

This page records the latest long run of each check. ` + "`go run ./fuzz/reliability`" + ` runs the checks and generates the page, and
` + "`-only NAME`" + ` updates one row. A single violation marks a row as failed. [The CI tiers](docs/testing.md#tiers) run shorter versions of
these checks, except for sabotage and the [mutation tests](docs/testing.md#testing-the-tests).

In the counts, a duplicate process has the ID of a running member, and an invented increment is one recorded without a request. Memory
is in bytes per node, early and late in the run.

| check | claim | counts | commit |
|---|---|---|---|
`

// markdown returns the page that the ledger makes. Checks that never ran are in it, too.
func (l ledger) markdown() string {
	var b strings.Builder
	b.WriteString(intro)
	for _, c := range checks {
		i := slices.IndexFunc(l, func(e entry) bool { return e.Check == c.name })
		if i < 0 {
			fmt.Fprintf(&b, "| %s | %s | not run yet | |\n", c.name, c.what)
			continue
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s, %s |\n", c.name, c.what, l[i].tried(c.shown), l[i].Commit, l[i].Date)
	}
	b.WriteString("\nThe commands, and their running times on two shared cores:\n\n```sh\n")
	for _, e := range l {
		fmt.Fprintf(&b, "%s # %s, %v\n", e.Command, e.Check, (time.Duration(e.Seconds) * time.Second).Round(time.Second))
	}
	b.WriteString("```\n")
	return b.String()
}

// tried tells the counts of a list, or all.
func (e entry) tried(shown string) string {
	var parts []string
	if e.Failed {
		parts = append(parts, "**FAILED**")
	}
	for _, c := range e.Counts {
		if shown == "" || slices.Contains(strings.Split(shown, ", "), c.What) {
			parts = append(parts, grouped(c.N)+" "+c.What)
		}
	}
	return strings.Join(parts, ", ")
}

// grouped writes 1234567 as 1,234,567.
func grouped(n float64) string {
	s := strconv.FormatFloat(math.Round(n), 'f', 0, 64)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
