package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// Each rule must be necessary, and the tests must be able to tell. This test builds the store without one
// rule at a time, and expects a violation. Details that need an exact timing have a test of their own.
func TestEveryRuleIsNeeded(t *testing.T) {
	if !testenv.Long() {
		t.Skip("builds and tests the store many times; run with -long")
	}
	for _, tt := range []struct{ name, test, file, old, new string }{
		{"no fence", "TestLedger", "fence.go", "if senderRing != s.dated || senderRing != nameOf(s.node.Ring()) {", "if false {"},
		{"no fill", "TestLedger", "fill.go", "gaps = append(gaps, gap{m.Range, m.From, quorum})", "continue"},
		{"a fill from one replica", "TestLedger", "fill.go", "gap{m.Range, m.From, quorum}", "gap{m.Range, m.From, 1}"},
		{"no fill after a restore", "TestLedger", "fill.go", "everybody, len(everybody)", "everybody, 0"},
		{"a report before the fill", "TestLedger", "follow.go", "return true, s.fenced(ring, func() error {", "return true, s.fenced(ring, func() error {\nif ring != \"\" {\nreturn nil\n}"},
		{"no drop", "TestLedger", "follow.go", "if s.holds(ring, key) {", "if true {"},
		{"a drop before the reports", "TestLedger", "follow.go", "ids := unfilled(ctx, s.node, c.ring); len(ids) > 0", "ids := \"\"; false"},
		{"writes before the fill", "TestNewReplica", "store.go", "if !s.holds(s.progress.Filled, q.Key) {", "if event == \"get\" && !s.holds(s.progress.Filled, q.Key) {"},
		{"a drop while writes are in flight", "TestDropWaits", "follow.go", "time.Since(c.began) < callTimeout", "false"},
		{"a restore while writes are in flight", "TestRestoreWaits", "follow.go", "s.filled() == nil && !sleep(ctx, callTimeout)", "false"},
		{"no stored clock", "TestCrashDoesNot", "fence.go", "!now.Clock.Descends(&last.Clock)", "false"},
		{"a lasting actor name", "TestRestoreReuses", "store.go", "rand.Text()[:16]", "s.node.ID() + rand.Text()[:0]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			source := string(testenv.Must(os.ReadFile(tt.file)))
			if strings.Count(source, tt.old) != 1 {
				t.Fatalf("%s does not have %q exactly once", tt.file, tt.old)
			}
			dir := t.TempDir()
			changed, overlay := filepath.Join(dir, tt.file), filepath.Join(dir, "overlay.json")
			replace := testenv.Must(json.Marshal(map[string]any{"Replace": map[string]string{testenv.Must(filepath.Abs(tt.file)): changed}}))
			for path, data := range map[string]string{changed: strings.Replace(source, tt.old, tt.new, 1), overlay: string(replace)} {
				if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
					t.Fatal(err)
				}
			}

			out, _ := exec.Command("go", "test", "-overlay", overlay, "-vet=off", "-failfast", "-run", "^"+tt.test, ".", "-schedules", "40").CombinedOutput()
			_, violation, found := strings.Cut(string(out), "violation: ")
			if !found {
				t.Fatalf("%s finds no violation:\n%s", tt.test, out)
			}
			failed, _, _ := strings.Cut(string(out[strings.LastIndex(string(out), "--- FAIL: "):]), " (")
			t.Logf("%s: %s", strings.TrimPrefix(failed, "--- FAIL: "), strings.SplitN(violation, "\n", 2)[0])
		})
	}
}
