package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// An entry is the last run of a check.
type entry struct {
	Check   string `json:"check"`
	Command string `json:"command"` // as it was run, without a repeated range of seeds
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

// with returns a copy of the ledger in which e replaces its check's entry.
func (l ledger) with(e entry) ledger {
	l = append(slices.DeleteFunc(slices.Clone(l), func(old entry) bool { return old.Check == e.Check }), e)
	at := func(e entry) int { return slices.IndexFunc(checks, func(c check) bool { return c.name == e.Check }) }
	slices.SortStableFunc(l, func(a, b entry) int { return at(a) - at(b) })
	return l
}

// commandFor returns the command for the next run of a check. After a failure the simulator
// repeats its range of seeds, because a new range could pass without a fix.
func (l ledger) commandFor(c check) string {
	i := slices.IndexFunc(l, func(e entry) bool { return e.Check == c.name && e.Failed })
	if i < 0 {
		return c.command
	}
	for _, n := range l[i].Counts {
		if n.What == "first seed" {
			return fmt.Sprintf("%s -from %.0f", c.command, n.N)
		}
	}
	return c.command
}

func (l ledger) writePage(top string) error {
	return os.WriteFile(filepath.Join(top, page), []byte(l.markdown()), 0o666)
}

const intro = `# Reliability

This page records the latest long run of each check. Every run passed unless its row says **FAILED**, which takes a single violation.
A row describes the commit that it names.

| check | claim | tested with | commit |
|---|---|---|---|
`

const usage = `
## Repeating a check

` + "`go run ./integration/reliability -only NAME`" + ` runs a check and updates its row. [The ledger](integration/reliability/ledger.json) has all the counts.
The simulator draws a new range of seeds, unless its last run failed: it then repeats that range. The ledger has the first seed.
[CI](docs/internals/testing.md#tiers) runs shorter versions of every check.
The kubernetes check needs root, buildah, PostgreSQL, and etcd, CoreDNS and the programs of Kubernetes on the PATH; ` + "`.ci/run kubernetes`" + ` installs them for its own run.
The checks on MySQL and Vitess likewise need the programs that ` + "`.ci/run mysql vitess`" + ` installs.
These are the commands, with their running times on two shared cores:

`

// markdown returns the page. It has a row for every check, including those that never ran.
func (l ledger) markdown() string {
	var b strings.Builder
	b.WriteString(intro)
	for _, c := range checks {
		i := slices.IndexFunc(l, func(e entry) bool { return e.Check == c.name })
		if i < 0 {
			fmt.Fprintf(&b, "| %s | %s | not run yet | |\n", c.name, c.what)
			continue
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", c.name, c.what, l[i].summary(c), l[i].Commit)
	}
	b.WriteString(usage + "```sh\n")
	for _, e := range l {
		fmt.Fprintf(&b, "%s # %s, %v\n", e.Command, e.Check, (time.Duration(e.Seconds) * time.Second).Round(time.Second))
	}
	b.WriteString("```\n")
	return b.String()
}

// placeholder matches {count} and {count:MB} in the template of a check.
var placeholder = regexp.MustCompile(`\{([^:}]+)(:MB)?\}`)

// summary fills the template of c with the counts of the run. A count that the run
// did not report is shown as "?".
func (e entry) summary(c check) string {
	text := placeholder.ReplaceAllStringFunc(c.shown, func(field string) string {
		m := placeholder.FindStringSubmatch(field)
		i := slices.IndexFunc(e.Counts, func(c count) bool { return c.What == m[1] })
		switch {
		case i < 0:
			return "?"
		case m[2] != "":
			return fmt.Sprintf("%.1f MB", e.Counts[i].N/1e6)
		}
		return grouped(e.Counts[i].N)
	})
	if e.Failed {
		return "**FAILED**: " + text
	}
	return text
}

// grouped formats 1234567 as 1,234,567.
func grouped(n float64) string {
	s := strconv.FormatFloat(math.Round(n), 'f', 0, 64)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
