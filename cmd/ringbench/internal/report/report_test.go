package report_test

import (
	"bytes"
	"encoding/csv"
	"encoding/xml"
	"errors"
	"image/png"
	"io"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/report"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func timed(algo string, nodes int, metric string, ns float64) result.Row {
	r := result.Row{
		Algo: algo, Nodes: nodes, Metric: metric, Unit: "ns/op", Better: "lower", Value: ns,
		Low: ns * 0.99, High: ns * 1.01, Confidence: 0.95,
		Spread: &result.Spread{Twins: 0.002}, Batch: &result.Batch{Count: 200, Quiet: 190, P99: 3 * ns},
	}
	for i := range 20 {
		r.Samples = append(r.Samples, ns*(1+0.0005*(float64(i)-9.5)))
		r.Passes = append(r.Passes, i/2)
	}
	return r
}

func exact(algo string, nodes int, metric, unit string, value float64) result.Row {
	return result.Row{Algo: algo, Nodes: nodes, Metric: metric, Unit: unit, Better: "lower", Value: value, Exact: true}
}

func file(rows ...result.Row) *result.File {
	return &result.File{
		Schema: result.Schema, Rows: rows,
		Machine:   result.Machine{CPU: "test", OS: "linux", Arch: "amd64", Cores: 2, Command: []string{"ringbench", "run"}},
		Keys:      result.Keys{Source: "words", Count: 1000, Distinct: 1000},
		Reference: result.Reference{Best: 1.5, Batches: 200, Quiet: 190},
	}
}

func sample() *result.File {
	return file(
		timed("ring", 10, "lookup", 20), timed("jump", 10, "lookup", 40), timed("maglev", 10, "lookup", 20.01),
		timed("ring", 100, "lookup", 22), timed("jump", 100, "lookup", 60), timed("maglev", 100, "lookup", 12),
		exact("ring", 10, "peak", "x mean", 1.2), exact("jump", 10, "peak", "x mean", 1.02), exact("maglev", 10, "peak", "x mean", 1.01),
		exact("ring", 100, "peak", "x mean", 1.3), exact("jump", 100, "peak", "x mean", 1.1), exact("maglev", 100, "peak", "x mean", 1.2),
		exact("ring", 10, "needless-add", "keys", 0), exact("maglev", 10, "needless-add", "keys", 12),
	)
}

func write(t *testing.T, format string, files ...*result.File) string {
	t.Helper()
	var named []report.Named
	for i, f := range files {
		named = append(named, report.Named{Name: "r" + strconv.Itoa(i) + ".json", File: f})
	}
	var b bytes.Buffer
	if err := report.Write(&b, format, named, report.Style{Width: 100}); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestNumbersHaveThreeDigitsAndAUnit(t *testing.T) {
	tests := []struct{ got, want string }{
		{report.Duration(18.44), "18.4 ns"},
		{report.Duration(9.999), "10.0 ns"},
		{report.Duration(999.4), "999 ns"},
		{report.Duration(999.9), "1.00 us"},
		{report.Duration(4_130_000), "4.13 ms"},
		{report.Duration(2.5e9), "2.50 s"},
		{report.Bytes(8), "8 B"},
		{report.Bytes(1536), "1.50 KiB"},
		{report.Bytes(5 << 20), "5.00 MiB"},
		{report.Value(1234567, "keys"), "1,234,567"},
		{report.Value(1.005, "x mean"), "1.00"},
		{report.Percent(0.00002), "<0.1 %"},
		{report.Percent(0), "0.0 %"},
		{report.Percent(0.0349), "3.5 %"},
		{report.Percent(0.349), "35 %"},
	}
	for _, tt := range tests {
		if tt.got != tt.want {
			t.Errorf("got %q, want %q", tt.got, tt.want)
		}
	}
}

func TestWrapKeepsWordsAndWidth(t *testing.T) {
	text := strings.Repeat("some words of a text ", 20)
	wrapped := report.Wrap(text, 50)
	for line := range strings.Lines(wrapped) {
		if len(strings.TrimRight(line, "\n")) > 50 {
			t.Errorf("line %q is too long", line)
		}
	}
	if strings.Join(strings.Fields(wrapped), " ") != strings.TrimSpace(text) {
		t.Error("words were lost")
	}
}

func TestColorOnlyIfRequested(t *testing.T) {
	for _, color := range []bool{false, true} {
		var b bytes.Buffer
		if err := report.Write(&b, "table", []report.Named{{File: sample()}}, report.Style{Color: color}); err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(b.String(), "\x1b["); got != color {
			t.Errorf("Color %v: escapes %v", color, got)
		}
	}
}

func TestCSVHoldsEveryRow(t *testing.T) {
	f := sample()
	rows, err := csv.NewReader(strings.NewReader(write(t, "csv", f, f))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	if len(rows) != 1+2*len(f.Rows) {
		t.Errorf("%d lines, want a header and %d twice", len(rows), len(f.Rows))
	}
	if rows[1][0] != "r0.json" || rows[1][6] != "lookup" || rows[1][7] != "20" || rows[1][8] != "ns/op" {
		t.Errorf("first row %q", rows[1])
	}
}

// benchLine is a line of the format that benchstat reads.
var benchLine = regexp.MustCompile(`^Benchmark[A-Z]\S*/algo=\S+ [1-9]\d* [-0-9.e+]+ \S+$`)

func TestBenchIsTheBenchmarkFormat(t *testing.T) {
	f := sample()
	lines := 0
	for line := range strings.Lines(write(t, "bench", f)) {
		line = strings.TrimSuffix(line, "\n")
		if !strings.HasPrefix(line, "Benchmark") {
			if !regexp.MustCompile(`^[a-z]+: .|^Unit \S+ better=lower assume=exact$`).MatchString(line) {
				t.Errorf("%q is not a configuration line", line)
			}
			continue
		}
		lines++
		if !benchLine.MatchString(line) {
			t.Errorf("%q is not a benchmark line", line)
		}
	}
	if want := 6*20 + 8; lines != want {
		t.Errorf("%d benchmark lines, want one a sample and one an exact number: %d", lines, want)
	}
}

// hostile returns a result with markup in its names. Result files are untrusted, so
// every format must escape it.
func hostile() *result.File {
	f := sample()
	const evil = `<script>alert(1)</script>"'|*&`
	for i := range f.Rows {
		if f.Rows[i].Algo == "jump" {
			f.Rows[i].Algo = evil
		}
	}
	f.Words = []string{evil}
	f.Keys.Source, f.Machine.CPU, f.Machine.Command = evil, evil, []string{evil, "`rm`"}
	return f
}

func TestHTMLIsOnePageThatLoadsNothing(t *testing.T) {
	for name, f := range map[string]*result.File{
		"lines": sample(), "hostile names": hostile(),
		"one number of nodes": file(timed("ring", 10, "lookup", 20), timed("jump", 10, "lookup", 400)),
		"nothing to plot":     file(exact("ring", 10, "needless-add", "keys", 0)),
	} {
		t.Run(name, func(t *testing.T) {
			page := write(t, "html", f, f)
			for _, bad := range []string{"http:", "https:", "<script", "<link rel=\"stylesheet", "@import", "url(", "<img", "ZgotmplZ"} {
				if strings.Contains(strings.ReplaceAll(page, "http://www.w3.org/", ""), bad) {
					t.Errorf("the page has %q", bad)
				}
			}
			svgs := strings.Count(page, "<svg viewBox")
			figures := strings.Count(page, "<figure>")
			if marks := strings.Count(page, `<svg class="m"`); figures > 0 && (svgs != 2*figures || marks < figures) {
				t.Errorf("%d figures have %d drawings and %d marks, want two drawings each", figures, svgs, marks)
			}
			if n := strings.Count(page, `role="img" aria-label="`); n != figures {
				t.Errorf("%d figures, %d of them described", figures, n)
			}
			if n := strings.Count(page, "</table>"); n < figures {
				t.Errorf("%d figures, %d tables", figures, n)
			}
			if strings.Contains(page, "#000000") || strings.Contains(page, "#010203") {
				t.Error("a plot has black lines or text, which are invisible in dark mode")
			}
		})
	}
}

func TestSVGsAreWellFormed(t *testing.T) {
	page := write(t, "html", hostile())
	for i, part := range strings.Split(page, "<svg ")[1:] {
		part, _, _ = strings.Cut(part, "</svg>")
		dec := xml.NewDecoder(strings.NewReader("<svg " + part + "</svg>"))
		for {
			_, err := dec.Token()
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Fatalf("drawing %d: %v", i, err)
			}
		}
	}
}

func TestMarkdownEscapes(t *testing.T) {
	md := write(t, "md", hostile())
	if strings.Contains(md, "<script") {
		t.Error("Markdown holds HTML")
	}
	for line := range strings.Lines(md) {
		if strings.HasPrefix(line, "| ") && strings.Count(strings.ReplaceAll(line, `\|`, ""), "|") != strings.Count(line, " | ")+2 {
			t.Errorf("the cells of %q are not what they were", line)
		}
	}
}

// Reports are shared, so they do not show the user's directories.
func TestTitlesOmitTheDirectory(t *testing.T) {
	files := []report.Named{{Name: filepath.Join("privatedir", "a.json"), File: sample()}}
	for _, format := range []string{"md", "html"} {
		var b strings.Builder
		if err := report.Write(&b, format, files, report.Style{}); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(b.String(), "privatedir") {
			t.Errorf("the %s report names the directory", format)
		}
	}
}

func TestPlots(t *testing.T) {
	testenv.SkipUnderRace(t, "slow, and starts no goroutines")
	f := sample()
	named := []report.Named{{Name: "a.json", File: f}, {Name: "b.json", File: f}}
	for _, metric := range []string{"lookup", "peak"} {
		if err := report.CheckPlot(metric, named); err != nil {
			t.Error(err)
		}
		var b bytes.Buffer
		if err := report.WritePlot(&b, "png", metric, named); err != nil {
			t.Fatal(err)
		}
		img, err := png.Decode(&b)
		if err != nil {
			t.Fatal(err)
		}
		if size := img.Bounds(); size.Dx() != 1360 || size.Dy() != 1600 {
			t.Errorf("the plot of two files has %v, want two of 1360 x 800", size)
		}
		b.Reset()
		if err := report.WritePlot(&b, "svg", metric, named); err != nil || !strings.Contains(b.String(), "</svg>") {
			t.Errorf("svg of %s: %v", metric, err)
		}
	}
	if err := report.CheckPlot("needless-add", []report.Named{{File: file(exact("ring", 10, "needless-add", "keys", 0))}}); err == nil {
		t.Error("CheckPlot accepts a metric that is all zeros")
	}
	if err := report.CheckPlot("latency", named); err == nil || !strings.Contains(err.Error(), "latency") {
		t.Errorf("CheckPlot of no metric = %v", err)
	}
}

// Every format must report a write error, such as a full disk.
func TestWriteErrorsAreReported(t *testing.T) {
	for _, format := range append(report.Formats(), "html") {
		err := report.Write(&full{room: 100}, format, []report.Named{{Name: "r", File: sample()}}, report.Style{})
		if !errors.Is(err, errFull) {
			t.Errorf("%s on a full disk = %v", format, err)
		}
	}
	if err := report.Write(io.Discard, "pdf", nil, report.Style{}); err == nil {
		t.Error("an unknown format was written")
	}
}

var errFull = errors.New("no room")

type full struct{ room int }

func (f *full) Write(p []byte) (int, error) {
	if f.room -= len(p); f.room < 0 {
		return 0, errFull
	}
	return len(p), nil
}

func TestAnAlgorithmKeepsItsStyle(t *testing.T) {
	// Jump has no replicas, and the second file lacks it altogether.
	all := file(timed("jump", 10, "lookup", 40), timed("rendezvous", 10, "lookup", 50), timed("rendezvous", 10, "top3", 90))
	page := write(t, "html", all, file(timed("rendezvous", 10, "lookup", 50)))
	figures := strings.Split(page, "<figure")[1:]
	if len(figures) != 3 {
		t.Fatalf("got %d figures, want 3", len(figures))
	}
	for i, figure := range figures[1:] {
		if strings.Contains(figure, "var(--c0)") || !strings.Contains(figure, "var(--c1)") {
			t.Errorf("figure %d does not draw rendezvous in the second color alone", i+2)
		}
	}
}
