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
	Command string `json:"command"`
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

func (l ledger) writePage(top string) error {
	return os.WriteFile(filepath.Join(top, page), []byte(l.markdown()), 0o666)
}

const intro = `# Reliability

This page records the latest run of each check, with its date. A row says nothing about later changes to the code;
[the ledger](integration/reliability/ledger.json) has the commit of each run, and all its counts.
A single violation fails a row, which then says **FAILED**. The simulator counts the clusters with a violation, and the check repeat counts the passes that failed. The other checks report only 0 or 1.
A passing range of seeds does not show that every range passes; see [the known limits](#known-limits).

| check | claim | tested with | violations | date |
|---|---|---|---|---|
`

const limits = `
## Known limits

Each limit has a known cause. The checks allow exactly these outcomes:

- **The losing side of [a fork](docs/how-to/evict-members.md#if-both-sides-evict) loses its own changes to the ring.** If the fork outlasts
  ` + "`ForgetAfter`" + `, a command during it or its merge can also fail, be lost or be undone, and so can one that had reached only one side. The cluster still
  converges. [Testing](docs/internals/testing.md#limits-of-the-protocol) gives the cause, and the exact exemption.
- **A former member can be [forgotten early](docs/how-to/evict-members.md#forget-former-members)** after a long partition, which does not bring it back.
- **A repeated import in memory mode repeats a message** if the host of its receiver has crashed since the delivery. The key's state and its record
  of the message are then both lost.
- **A call among separated instances can time out** without any fault, because it waits while [another instance runs jobs of its key](docs/entities/networks.md#without-a-network).

### Misjudged sides

During a fork, a node can *misjudge its side*, and leave the larger one. A row of the simulator mentions that outcome if it occurred.
It is a violation only if the node knew that its side was larger, or if the cluster does not converge.
`

const usage = `
## Repeating a check

` + "`go run ./integration/reliability -only NAME`" + ` runs a check and updates its row.
Each run of the simulator draws a new range of seeds. The ledger has the first seed, which the flag ` + "`-from`" + ` takes to replay the range.
A seed that has led to a fix becomes a regression test.
[CI](docs/internals/testing.md#tiers) runs shorter versions of every check.
For a longer run, raise ` + "`--for` or `FUZZTIME`, or replace `-long=moderate` with `-long`" + `.
The kubernetes check needs root, buildah, PostgreSQL, and etcd, CoreDNS and the programs of Kubernetes on the PATH; ` + "`.ci/run kubernetes`" + ` installs them for its own run.
The check pool-rollout needs root too.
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
			fmt.Fprintf(&b, "| %s | %s | not run yet | | |\n", c.name, c.what)
			continue
		}
		e := l[i]
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n", c.name, c.what, e.summary(c), e.violations(), e.Date)
	}
	b.WriteString(limits + usage + "```sh\n")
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
		n, ok := e.Counts.get(m[1])
		switch {
		case !ok:
			return "?"
		case m[2] != "":
			return fmt.Sprintf("%.1f MB", n/1e6)
		}
		return grouped(n)
	})

	// Every run of the simulator has this count. A row mentions it only if it occurred.
	if n, _ := e.Counts.get("misjudged sides"); n > 0 {
		text += fmt.Sprintf("; a node [misjudged its side](#misjudged-sides) in %s", grouped(n))
	}
	return text
}

// violations describes the violations of the run, and whether the simulated clusters converged despite them.
func (e entry) violations() string {
	if !e.Failed {
		return "0"
	}
	n, _ := e.Counts.get("violations")
	if n == 0 {
		return "**FAILED**" // the check does not count them, or it ended early
	}
	text := "**FAILED**: " + grouped(n)
	if stuck, ok := e.Counts.get("not converged"); ok {
		text += fmt.Sprintf(", of which %s did not converge", grouped(stuck))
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
