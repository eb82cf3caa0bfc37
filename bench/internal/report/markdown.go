package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// markers returns the lines that delimit a table's generated block in a document.
func markers(table string) (begin, end string) {
	return "<!-- compare " + table + ": begin, generated, do not edit -->",
		"<!-- compare " + table + ": end -->"
}

// Splice replaces each table's generated block in doc, or appends the block if doc has none. Text outside the markers is
// unchanged. It returns an error and an empty string if a marker is unpaired.
func (r Report) Splice(doc string) (string, error) {
	for _, table := range r.tables() {
		begin, end := markers(table)
		block := begin + "\n\n" + r.Markdown(table) + "\n" + end
		before, rest, found := strings.Cut(doc, begin)
		if !found {
			if strings.Contains(doc, end) {
				return "", fmt.Errorf("marker %q stands without its begin marker", end)
			}
			doc = strings.TrimRight(doc, "\n") + "\n\n## Measured: " + table + "\n\n" + block + "\n"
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

// Markdown returns the section of one table: the machine, the caveats, the results
// and the contenders. It omits the goals, which are for development; [Report.Text]
// and [Report.JSON] include them. Only a group's main table has the caveats.
func (r Report) Markdown(table string) string {
	rows := r.rowsOf(table)
	described := descriptions(rows)
	shown := slices.DeleteFunc(slices.Clone(rows), func(row Row) bool { return !r.shows(row) })
	var results []string
	for _, row := range shown {
		results = append(results, row.markdown(described))
	}
	var b strings.Builder
	section := func(head string, lines []string) {
		if len(lines) > 0 {
			b.WriteString("\n" + head + strings.Join(lines, ""))
		}
	}
	m := r.Machine
	fmt.Fprintf(&b, "Machine: %s, %d cores, %s, %s, commit %s, load average %s before and %s after.\n\n",
		m.CPU, m.Cores, m.System, m.Go, m.Commit, m.LoadBefore, m.LoadAfter)
	fmt.Fprintf(&b, "Command: `%s`\n", r.Command)
	if !strings.Contains(table, ".") {
		b.WriteString("\n" + cmp.Or(r.Caveats[table], caveats) + reading)
	}
	section("| benchmark | clusterluck | compared with | clusterluck is |\n|---|---|---|---|\n", results)
	section("Notes:\n\n", notes(shown))
	if len(r.furtherRecords(rows)) > 0 {
		fmt.Fprintf(&b, "\n[%s.csv](%s) has the other measurements.\n", table, dataFile(table))
	}
	section("| contender | kind | description |\n|---|---|---|\n", legend(described))
	return b.String()
}

func (r Report) rowsOf(table string) []Row {
	return slices.DeleteFunc(slices.Clone(r.Rows), func(row Row) bool { return row.table() != table })
}

// caveats apply to a group that has none of its own.
const caveats = `Caveats:

- Single-goroutine work is measured in CPU time. Work in several goroutines, or with a concurrent writer, is measured in wall time.
- The garbage collector is off during a sample. Contenders that allocate pay for fresh pages instead, which can cost more or less.
- Unless a row names its counterpart, that is the comparable library or baseline with the lowest median. Contenders of kind "other"
  solve a different problem, and are not comparable.
`

const reading = `
Values are medians, with the lowest and highest round in parentheses. A ratio is the quotient of the two values beside it, followed by
its range over rounds in which both ran in turn. A range that includes 1 shows no clear difference.
`

// markdown returns the row's line in the table of results.
func (r Row) markdown(described []Value) string {
	ours, other, _ := r.split(described)
	compared := cmp.Or(other.Name, "-")
	if !other.Value.None() {
		compared += " " + r.ranged(other)
	}
	return fmt.Sprintf("| %s | %s | %s | %s |\n", r.Work, r.ranged(ours), compared, r.quotient(other.Value))
}

// split returns the two measurements that the row compares, and those of the other contenders.
// The latter keep a note only if it is specific to the row.
func (r Row) split(described []Value) (ours, other Value, rest []Value) {
	peers := slices.Clone(r.Peers)
	remark := func(p Value) string {
		if slices.ContainsFunc(described, func(d Value) bool { return d.Name == p.Name && d.Note == p.Note }) {
			return ""
		}
		return p.Note
	}
	// take returns n with its range, and removes the contender that it belongs to from peers.
	take := func(name string, n Num) Value {
		v := Value{Name: name, Value: n, Low: None(), High: None()}
		i := slices.IndexFunc(peers, func(p Value) bool { return p.Value == n && remark(p) == "" })
		if i >= 0 {
			v.Low, v.High = peers[i].Low, peers[i].High
			peers = slices.Delete(peers, i, i+1)
		}
		return v
	}
	ours = take("clusterluck", r.Ours)
	other = take(r.counterpart())
	for _, p := range peers {
		p.Note = remark(p)
		if !p.Value.None() || p.Note != "" {
			rest = append(rest, p)
		}
	}
	return ours, other, rest
}

// ranged formats the value of a contender, with its range if the rounds differ.
func (r Row) ranged(p Value) string {
	if Number(p.Low) == Number(p.High) {
		return r.value(p.Value)
	}
	return fmt.Sprintf("%s (%s-%s)", r.value(p.Value), Number(p.Low), Number(p.High))
}

// minRounds is the number of paired rounds below which a page shows no ratio.
const minRounds = 3

// quotient formats the ratio of our value to base. It divides the values as they are
// printed, so that a reader gets the same result. Goals use the median of the rounds'
// ratios instead, which is less sensitive to a change in the machine's speed.
func (r Row) quotient(base Num) string {

	q, low, high := printed(r.Ours)/printed(base), r.RatioLow, r.RatioHigh
	if len(r.Ratios) < minRounds || q.None() || q == 0 {
		return "-"
	}
	// A difference, such as the growth of a heap, can be negative. Its ratio means nothing.
	if r.Ours < 0 || base < 0 || low < 0 {
		return "-"
	}
	if !strings.HasPrefix(r.RatioOf, "ours/") {
		low, high = 1/high, 1/low
	}
	direction := "higher"
	if q < 1 {
		q, low, high, direction = 1/q, 1/high, 1/low, "lower"
	}
	return fmt.Sprintf("%sx %s (%s-%s)", twoDigits(q), direction, twoDigits(low), twoDigits(high))
}

// twoDigits formats n with two significant digits.
func twoDigits(n Num) string {
	f, _ := strconv.ParseFloat(fmt.Sprintf("%.2g", n), 64)
	if 1 <= f && f < 10 {
		return fmt.Sprintf("%.1f", f)
	}
	return strconv.FormatFloat(f, 'f', -1, 64)
}

// notes returns the notes of the rows. Rows with the same note share a line.
func notes(rows []Row) (lines []string) {
	works := make(map[string][]string)
	for _, row := range rows {
		works[row.Note] = append(works[row.Note], row.Work)
	}
	for _, row := range rows {
		if all := works[row.Note]; row.Note != "" && all[0] == row.Work {
			lines = append(lines, "- "+strings.Join(all, "; ")+": "+row.Note+".\n")
		}
	}
	return lines
}

// descriptions returns each contender with its usual note: the one that more than half
// of its annotated measurements have. Its other notes are remarks on single rows.
func descriptions(rows []Row) []Value {
	var all []Value
	total, uses := make(map[string]int), make(map[[2]string]int)
	for _, row := range rows {
		for _, p := range row.Peers {
			if p.Note == "" || p.Value.None() {
				continue
			}
			key := [2]string{p.Name, p.Note}
			total[p.Name]++
			if uses[key]++; uses[key] == 1 {
				all = append(all, p)
			}
		}
	}
	return slices.DeleteFunc(all, func(p Value) bool { return 2*uses[[2]string{p.Name, p.Note}] <= total[p.Name] })
}

// legend returns a line for each contender. A variant, such as "drpc tls", refers to
// the description of the contender that it extends.
func legend(described []Value) (lines []string) {
	for _, p := range described {
		for _, plain := range described {
			if rest, ok := strings.CutPrefix(p.Note, plain.Note+"; "); ok && strings.HasPrefix(p.Name, plain.Name) {
				p.Note = "as " + plain.Name + "; " + rest
			}
		}
		lines = append(lines, "| "+p.Name+" | "+p.Kind+" | "+p.Note+" |\n")
	}
	return lines
}
