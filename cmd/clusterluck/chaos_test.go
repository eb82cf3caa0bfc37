package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/history"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// This runs chaos for a few seconds on each kind of network, with 8 faults in all, or 30
// with -long. If namespaces are unavailable, the first run logs the reason and also uses
// loopback.
func TestShortChaosRun(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.UseTempDir(t)
	var runs sync.WaitGroup
	faults := make([]int, 2)
	for i, more := range [][]string{nil, {"--loopback"}} {
		runs.Go(func() {
			var stdout, stderr bytes.Buffer
			e := &app.Env{
				Stdin: strings.NewReader(""), Stdout: &stdout, Stderr: &stderr, Now: time.Now, Getenv: func(string) string { return "" },
				Args: append([]string{"chaos", "--for", testenv.Size("1500ms", "4400ms", "4400ms"), "--seed", "342", "-o", "json"}, more...),
			}
			code := execute(context.Background(), e)
			var got history.Totals
			if err := json.Unmarshal(stdout.Bytes(), &got); err != nil || code != 0 || got.Violations > 0 || got.Acknowledged == 0 {
				t.Errorf("exits %d and prints %s%s", code, &stdout, &stderr)
			}
			t.Logf("%s", &stderr)
			faults[i] = got.Faults
		})
	}
	runs.Wait()
	if want := testenv.Size(8, 30, 30); faults[0]+faults[1] < want {
		t.Errorf("got %d faults, want at least %d in all", faults, want)
	}
	if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) > 0 {
		t.Errorf("leaves %v, %v", left, err)
	}
}

// A history that violates an invariant is reported with that invariant's name, and fails
// the command.
func TestChaosCheck(t *testing.T) {
	path := filepath.Join(t.TempDir(), "run.ndjson")
	history := `{"at":0,"run":{"seed":7,"nodes":["a"],"down":1,"settle":1}}
{"at":5,"took":1,"call":{"node":"a","token":1,"echo":1,"total":1,"outcome":"done"}}
`
	for _, tt := range []struct {
		lines string
		code  int
		says  string
	}{
		{history, 0, ""},
		{history + `{"at":9,"life":{"node":"a","state":"died","text":"signal"}}`, 1, "C4: a node never exits unexpectedly"},
		{"no history", 2, "line 1"},
		{"", 2, "no line that describes the run"},
	} {
		if err := os.WriteFile(path, []byte(tt.lines), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, stderr, code := command(t, "", "chaos", "check", path); code != tt.code || !strings.Contains(stderr, tt.says) {
			t.Errorf("%q: exits %d and prints %s", tt.lines, code, stderr)
		}
	}
}
