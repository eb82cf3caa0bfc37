package report

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/internal/escape"
)

// writeJSON writes one file as it is stored, several as an array of them.
func writeJSON(w io.Writer, files []Named) error {
	if len(files) == 1 {
		return files[0].File.Write(w)
	}
	all := make([]*result.File, len(files))
	for i, f := range files {
		all[i] = f.File
	}
	enc := json.NewEncoder(cli.EscapeJSON(w))
	enc.SetEscapeHTML(false)
	enc.SetIndent("", " ")
	return enc.Encode(all)
}

// writeCSV writes a line for each row of each file.
func writeCSV(w io.Writer, files []Named) error {
	out := csv.NewWriter(w)
	// The writer retains its first error, which Error reports.
	_ = out.Write([]string{
		"file", "algo", "nodes", "points", "probes", "weights", "metric", "value", "unit", "better",
		"low", "high", "confidence", "samples", "spread", "busy", "exact", "few", "p99", "entries", "rule", "zones", "keys",
	})
	number := func(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }
	count := func(n int) string {
		if n == 0 {
			return ""
		}
		return strconv.Itoa(n)
	}
	for _, f := range files {
		for i := range f.File.Rows {
			r := &f.File.Rows[i]
			var low, high, confidence, spread, p99 string
			if r.Timed() {
				low, high, confidence, spread = number(r.Low), number(r.High), number(r.Confidence), number(r.Spread.Max())
				p99 = number(r.Batch.P99)
			}
			var zones string
			if ruleOf(r) != "" {
				zones = zonesOf(f.File, r.Nodes)
			}
			_ = out.Write(escape.Record([]string{
				f.Name, r.Algo, count(r.Nodes), count(r.Points), count(r.Probes), r.Weights, r.Metric,
				number(r.Value), r.Unit, r.Better, low, high, confidence, count(len(r.Samples)), spread,
				strconv.FormatBool(r.Busy), strconv.FormatBool(r.Exact), strconv.FormatBool(r.Few), p99, count(r.Entries),
				ruleOf(r), zones, f.File.Keys.Source,
			}))
		}
	}
	out.Flush()
	return out.Error()
}

// A captioned is a table with a caption.
type captioned struct {
	caption string
	grid    *Grid
}

// tables returns tables of all measurements in a result.
func tables(f *result.File) []captioned {
	if ofClocks(f) {
		return newClockSheet(f).tables()
	}
	s := newSheet(f)
	var out []captioned
	for _, nodes := range s.nodes {
		out = append(out, captioned{count(nodes, "node", "nodes"), s.full(nodes)})
	}
	return out
}

// fullNotes returns the notes that accompany [tables].
func fullNotes(f *result.File) []string {
	out := notes(f)
	if noiseOf(f).timings > 0 {
		out = append(out, "p99 is the 99th percentile of the mean time per operation in a batch, including disturbed batches. Individual operations may take longer.")
	}
	return out
}

// full returns a table of every metric for one cluster size.
func (s *sheet) full(nodes int) *Grid {
	g := &Grid{Align: "l"}
	head := []string{"algorithm"}
	type field struct {
		metric string
		tail   bool // the 99th percentile of batches
	}
	var fields []field
	for _, m := range s.metrics {
		lines := s.find(nodes, m)
		if len(lines) == 0 {
			continue
		}
		fields = append(fields, field{metric: m})
		title := m
		switch unit := lines[0].rows[m].Unit; unit {
		case "ns/op", "B", "ratio", "keys":
		default:
			title += " (" + unit + ")"
		}
		head = append(head, title)
		g.Align += "r"
		if slices.ContainsFunc(lines, func(l *line) bool { return l.rows[m].Timed() }) {
			fields = append(fields, field{metric: m, tail: true})
			head = append(head, m+" p99")
			g.Align += "r"
		}
	}
	g.Rows = append(g.Rows, head)
	for _, l := range s.lines[nodes] {
		row := []string{l.label}
		for _, f := range fields {
			cell, tail := cellsOf(l.rows[f.metric])
			if f.tail {
				cell = tail
			}
			row = append(row, cell)
		}
		g.Rows = append(g.Rows, row)
	}
	return g
}

// cellsOf returns the value of a row with its margin of error, and the 99th
// percentile of its batches.
func cellsOf(r *result.Row) (value, tail string) {
	if r != nil && r.Timed() {
		tail = Value(r.Batch.P99, r.Unit)
	}
	return strings.TrimSpace(valueText(r) + " " + marginText(r)), tail
}

// writeBench writes the Go benchmark format: one line per sample of a timing, and
// one per exact value. The configuration key "file" distinguishes several files.
func writeBench(w io.Writer, files []Named) error {
	p := &printer{w: w}
	units := map[string]bool{}
	for _, f := range files {
		m := f.File.Machine
		p.text("goos: %s", m.OS)
		p.text("goarch: %s", m.Arch)
		p.text("cpu: %s", m.CPU)
		name, text := subjectText(f.File)
		p.line("pkg: github.com/clusterluck/clusterluck/%s", measuredPackage(f.File))
		p.text("%s: %s", name, text)
		if len(files) > 1 {
			p.text("file: %s", f.Name) // for a single file, this would stop benchstat from comparing two outputs
		}
		for _, fact := range replicaFacts(f.File) {
			p.text("# %s: %s", fact.Name, fact.Text) // as a key, it would keep benchstat from comparing older outputs
		}
		for i := range f.File.Rows {
			r := &f.File.Rows[i]
			unit := benchUnit(r)
			if r.Exact && !units[unit] {
				if nearOne(r) {
					p.line("Unit %s assume=exact", unit) // benchstat supports only lower and higher
				} else {
					p.line("Unit %s better=%s assume=exact", unit, r.Better)
				}
				units[unit] = true
			}
		}
		for i := range f.File.Rows {
			r := &f.File.Rows[i]
			name := benchName(r)
			if !r.Timed() {
				p.line("%s 1 %s %s", name, strconv.FormatFloat(r.Value, 'g', -1, 64), benchUnit(r))
				continue
			}
			for _, sample := range r.Samples {
				p.line("%s %d %s %s", name, max(r.Batch.Count/len(r.Samples), 1), strconv.FormatFloat(sample, 'g', -1, 64), r.Unit)
			}
		}
	}
	return p.err
}

// measuredPackage names the package that a result measures.
func measuredPackage(f *result.File) string {
	if ofClocks(f) {
		return "vectorclock"
	}
	return "hashring"
}

// benchName names a row as a Go benchmark: its metric, then key=value.
func benchName(r *result.Row) string {
	var b strings.Builder
	b.WriteString("Benchmark")
	for part := range strings.SplitSeq(r.Metric, "-") {
		b.WriteString(strings.ToUpper(part[:1]) + part[1:])
	}
	for part := range strings.SplitSeq(r.Config(), " ") {
		if !strings.Contains(part, "=") {
			part = "algo=" + part
		}
		b.WriteString("/" + part)
	}
	return b.String()
}

// benchUnit returns the unit of a row without spaces, which the benchmark format
// does not allow in units.
func benchUnit(r *result.Row) string {
	switch r.Unit {
	case "B":
		return "B/op" // benchstat scales this one
	case "ratio":
		return r.Metric
	default:
		return strings.ReplaceAll(r.Unit, " ", "-")
	}
}

// A printer writes lines until one fails, and keeps that error.
type printer struct {
	w   io.Writer
	err error
}

// text writes a line that contains untrusted text.
func (p *printer) text(format string, args ...any) {
	p.line("%s", escape.Terminal(fmt.Sprintf(format, args...)))
}

func (p *printer) do(write func(io.Writer) error) {
	if p.err == nil {
		p.err = write(p.w)
	}
}

func (p *printer) line(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintf(p.w, format+"\n", args...)
	}
}
