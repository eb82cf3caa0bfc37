package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// markers returns the lines between which a group's block stands in a document.
func markers(group string) (begin, end string) {
	return "<!-- compare " + group + ": begin, generated, do not edit -->",
		"<!-- compare " + group + ": end -->"
}

// Splice returns the document with the block of each group of the report in
// place of the one it had. What is outside the markers stays as it is; the block
// of a group that the document lacks is appended. It returns an error if a
// marker stands alone, and then no document.
func (r Report) Splice(doc string) (string, error) {
	for _, g := range r.Groups() {
		begin, end := markers(g)
		block := begin + "\n\n" + r.Markdown(g) + "\n" + end
		before, rest, found := strings.Cut(doc, begin)
		if !found {
			if strings.Contains(doc, end) {
				return "", fmt.Errorf("marker %q stands without its begin marker", end)
			}
			doc = strings.TrimRight(doc, "\n") + "\n\n## Measured: " + g + "\n\n" + block + "\n"
			continue
		}
		_, after, found := strings.Cut(rest, end)
		if !found {
			return "", fmt.Errorf("marker %q stands without its end marker", begin)
		}
		doc = before + block + after
	}
	return strings.TrimLeft(doc, "\n"), nil
}

// Markdown returns the section of one group: machine, command, caveats, the
// table of results, then every contender's value. It omits the goals, which are
// for development; [Report.Text] and [Report.JSON] include them.
func (r Report) Markdown(group string) string {
	var b strings.Builder
	m := r.Machine
	fmt.Fprintf(&b, "Machine: %s, %d cores, %s, %s, commit %s, load average %s before and %s after.\n\n",
		m.CPU, m.Cores, m.System, m.Go, m.Commit, m.LoadBefore, m.LoadAfter)
	fmt.Fprintf(&b, "Command: `%s`\n\n", r.Command)
	b.WriteString(r.caveatsOf(group))
	b.WriteString("\n| benchmark | best alternative | ours | ratio (range) | ratio of | lower bound |\n|---|---|---|---|---|---|\n")
	for _, row := range r.Rows {
		if row.Group == group {
			fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | %s |\n",
				row.Work, row.rival(), row.value(row.Ours), row.ratio(), cmp.Or(row.RatioOf, "-"), row.value(row.Floor))
		}
	}
	r.notes(&b, group)
	r.contenders(&b, group)
	return b.String()
}

const caveats = `Caveats:

- The machine is virtual and shared, so absolute values vary by tens of percent between runs. Ratios vary less: each is the
  median over rounds in which all contenders ran in turn. The range is the lowest and the highest round.
- Single-goroutine work is measured in CPU time. Work in several goroutines, or with a concurrent writer, is measured in wall time.
- "Best alternative" is the comparable library or baseline with the lowest median.
- The garbage collector is off during a sample, which favors contenders that allocate.
`

// Caveats that only some groups need.
const (
	caveatOther = `- Contenders of kind "other" solve a different problem, or cannot use as many points (virtual nodes). They count as the best
  alternative only in rows dedicated to them.
`
	caveatFloor = `- "Lower bound" is the cost of hashing the key and loading one word from a table the size of our lookup index.
`
)

// caveatsOf returns the caveats of a group.
func (r Report) caveatsOf(group string) string {
	if own := r.Caveats[group]; own != "" {
		return own
	}
	other, floor := false, false
	for _, row := range r.Rows {
		if row.Group == group {
			floor = floor || !row.Floor.None()
			other = other || slices.ContainsFunc(row.Peers, func(v Value) bool { return v.Kind == "other" })
		}
	}
	text := caveats
	if other {
		text += caveatOther
	}
	if floor {
		text += caveatFloor
	}
	return text
}

func (r Report) notes(b *strings.Builder, group string) {
	var notes []string
	for _, row := range r.Rows {
		if row.Group == group && row.Note != "" {
			notes = append(notes, "- "+row.Work+": "+row.Note+".\n")
		}
	}
	if len(notes) > 0 {
		b.WriteString("\nNotes:\n\n" + strings.Join(notes, ""))
	}
}

// contenders writes the second table: every contender of every row.
func (r Report) contenders(b *strings.Builder, group string) {
	b.WriteString("\nEvery contender, median and range over the rounds:\n\n")
	b.WriteString("| benchmark | contender | kind | value | range | remark |\n|---|---|---|---|---|---|\n")
	for _, row := range r.Rows {
		if row.Group != group {
			continue
		}
		for _, p := range row.Peers {
			span := "-"
			if !p.Low.None() {
				span = Number(p.Low) + "-" + Number(p.High)
			}
			fmt.Fprintf(b, "| %s | %s | %s | %s | %s | %s |\n", row.Work, p.Name, p.Kind, row.value(p.Value), span, p.Note)
		}
	}
}
