package main

import (
	"bytes"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/internal/escape"
)

// altered writes result_a.json with changes to a new file.
func altered(t *testing.T, name string, change func(f *result.File)) {
	t.Helper()
	f, err := result.Load("result_a.json")
	if err != nil {
		t.Fatal(err)
	}
	change(f)
	var b bytes.Buffer
	if err := f.Write(&b); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
}

// slower triples the timings in rows, and optionally marks them as busy.
func slower(rows []result.Row, busy bool) {
	for i := range rows {
		r := &rows[i]
		if !r.Timed() {
			continue
		}
		r.Value, r.Low, r.High, r.Busy = 3*r.Value, 3*r.Low, 3*r.High, busy
		for k := range r.Samples {
			r.Samples[k] *= 3
		}
	}
}

// If compare could judge no timing, it must not report that nothing differs, and
// --fail-on must fail.
func TestCompareFailsIfNoTimingIsJudged(t *testing.T) {
	workFolder(t)
	altered(t, "busy.json", func(f *result.File) { slower(f.Rows, true) })
	altered(t, "partly.json", func(f *result.File) { slower(f.Rows[:1], true) })
	altered(t, "slower.json", func(f *result.File) { slower(f.Rows[:1], true); slower(f.Rows[1:2], false) })
	altered(t, "keys.json", func(f *result.File) { f.Keys.Digest = "other"; slower(f.Rows[:6], false) })
	altered(t, "exact.json", func(f *result.File) {
		slower(f.Rows, true)
		for i := range f.Rows {
			if f.Rows[i].Metric == "bytes" {
				f.Rows[i].Value *= 2
			}
		}
	})
	tests := []struct {
		name, file  string
		code        int
		says, warns string
	}{
		{"all busy", "busy.json", 1, "70 unchanged, 26 not judged. Recommendation: measure both versions again", "none of 26 times could be judged"},
		{"some busy", "partly.json", 0, "Warning: 1 of 26 timings could not be judged: the machine was busy.", "--fail-on 5%: 1 of 26 times could not be judged"},
		{"some busy, one worse", "slower.json", 8, "96 rows: 0 better, 1 worse, 94 unchanged, 1 not judged.", "jump nodes=10 lookup"},
		{"lookups of other keys", "keys.json", 0, "Warning: 8 of 26 timings and ", "8 of 26 times"},
		{"all busy, exact numbers worse", "exact.json", 8, "96 rows: 0 better, 6 worse, 64 unchanged, 26 not judged.", "6 rows worse"},
		{"the same file", "result_a.json", 0, "96 rows: 0 better, 0 worse, 96 unchanged. Recommendation: either version", ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			stdout, stderr := expect(t, tt.code, "compare --fail-on 5% result_a.json "+tt.file)
			if text := strings.Join(strings.Fields(stdout), " "); !strings.Contains(text, tt.says) {
				t.Errorf("the output lacks %q:\n%s", tt.says, stdout)
			}
			if !strings.Contains(stderr, tt.warns) || tt.warns == "" && stderr != "" {
				t.Errorf("stderr %q does not say %q", stderr, tt.warns)
			}
			if tt.code == 1 {
				expect(t, 0, "compare result_a.json "+tt.file) // succeeds without --fail-on
			}
		})
	}
}

// --fail-on must also fail if different keys leave no exact value to judge.
func TestCompareFailsIfNoExactValueIsJudged(t *testing.T) {
	workFolder(t)
	only := func(keys string, factor float64, metrics ...string) func(f *result.File) {
		return func(f *result.File) {
			f.Keys.Digest = keys
			f.Rows = slices.DeleteFunc(f.Rows, func(r result.Row) bool { return !slices.Contains(metrics, r.Metric) })
			for i := range f.Rows {
				f.Rows[i].Value *= factor
			}
		}
	}
	altered(t, "old.json", only("a", 1, "peak", "cv", "moved-add"))
	altered(t, "new.json", only("b", 3, "peak", "cv", "moved-add"))
	altered(t, "same.json", only("a", 1, "peak", "cv", "moved-add"))
	altered(t, "bytes.json", only("b", 1, "peak", "bytes"))
	for _, tt := range []struct {
		name, files string
		code        int
		says        string
	}{
		{"other keys", "old.json new.json", 1, "--fail-on 5%: none of 18 rows could be judged, so the comparison is inconclusive"},
		{"other keys, but memory needs none", "result_a.json bytes.json", 0, "--fail-on 5%: 6 of 12 exact numbers could not be judged"},
		{"the same keys", "old.json same.json", 0, ""},
	} {
		if _, stderr := expect(t, tt.code, "compare --fail-on 5% "+tt.files); !strings.Contains(stderr, tt.says) || tt.says == "" && stderr != "" {
			t.Errorf("%s: stderr %q does not say %q", tt.name, stderr, tt.says)
		}
	}
	expect(t, 0, "compare old.json new.json") // succeeds without --fail-on
}

// The ideal for moved keys is 1.00, so an increase may be an improvement.
func TestCompareDoesNotJudgeMovedKeys(t *testing.T) {
	workFolder(t)
	altered(t, "moved.json", func(f *result.File) {
		for i := range f.Rows {
			if f.Rows[i].Metric == "moved-add" {
				f.Rows[i].Value = 1
			}
		}
	})
	stdout, _ := expect(t, 0, "compare --verbose --fail-on 5% result_a.json moved.json")
	text := strings.Join(strings.Fields(stdout), " ")
	for _, want := range []string{
		"moved-add 0.29 1.00 +241.4 % not judged exact 1.00 is perfect, less is not better",
		"96 rows: 0 better, 0 worse, 90 unchanged, 6 not judged.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the output lacks %q:\n%s", want, stdout)
		}
	}
}

// A rise from 0 is not shown as +100%, and exceeds every threshold.
func TestCompareNamesARiseFromZero(t *testing.T) {
	workFolder(t)
	altered(t, "needless.json", func(f *result.File) {
		r, ok := f.Find("jump nodes=10 needless-add")
		if !ok || r.Value != 0 {
			t.Fatalf("the row is %+v", r)
		}
		r.Value = 5000
	})
	stdout, stderr := expect(t, 8, "compare --fail-on 100% result_a.json needless.json")
	if want := "Largest regression: jump nodes=10 needless-add, from 0 to 5,000."; !strings.Contains(strings.Join(strings.Fields(stdout), " "), want) {
		t.Errorf("the output lacks %q:\n%s", want, stdout)
	}
	if want := "jump nodes=10 needless-add: from 0 to 5,000"; !strings.Contains(stderr, want) {
		t.Errorf("stderr %q does not say %q", stderr, want)
	}
	expect(t, 0, "compare result_a.json needless.json")
}

// The threshold is the logarithm of a ratio, so ln 2 means twice the time. Timings
// that are not judged do not affect it.
func TestCompareReportsTheLargestThreshold(t *testing.T) {
	workFolder(t)
	altered(t, "noisy.json", func(f *result.File) { f.Rows[0].Spread.Twins = math.Ln2 })
	altered(t, "busy.json", func(f *result.File) { f.Rows[0].Spread.Twins, f.Rows[0].Busy = math.Ln2, true })
	stdout, _ := expect(t, 0, "compare --verbose result_a.json noisy.json")
	if want := "The noisiest timing would have to change by 100.00 % to be significant."; !strings.Contains(strings.Join(strings.Fields(stdout), " "), want) {
		t.Errorf("the output lacks %q:\n%s", want, stdout)
	}
	if stdout, _ := expect(t, 0, "compare --verbose result_a.json busy.json"); strings.Contains(stdout, "would have to change") {
		t.Errorf("an unjudged timing affects the threshold:\n%s", stdout)
	}
}

func TestCompareEscapesResultText(t *testing.T) {
	workFolder(t)
	for name, factor := range map[string]float64{"old.json": 1, "new.json": 2} {
		altered(t, name, func(f *result.File) {
			f.Machine.CPU = name + "\x1b[2J\r[a](http://example.com)"
			for i := range f.Rows {
				if r := &f.Rows[i]; r.Metric == "bytes" {
					r.Weights, r.Unit, r.Value = "[a](http://example.com)", "=cmd()", factor*r.Value
				}
			}
		})
	}
	for output, bad := range map[string]string{"table": "\x1b", "md": "[a](", "csv": ",=cmd"} {
		stdout, _ := expect(t, 0, "compare --verbose old.json new.json --output "+output)
		if !strings.Contains(stdout, "example.com") || strings.Contains(stdout, bad) || !escape.Printable(strings.ReplaceAll(stdout, "\n", "")) {
			t.Errorf("--output %s does not escape the files' text:\n%q", output, stdout)
		}
	}
	code := 5
	if runtime.GOOS == "windows" {
		code = 2 // the name is invalid, rather than missing
	}
	if _, stderr := expect(t, code, "compare old.json \x1b[2J.json"); strings.Contains(stderr, "\x1b") {
		t.Errorf("the error does not escape the file name: %q", stderr)
	}
}
