package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/soak"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

func TestShortSoakRun(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.UseTempDir(t)
	stdout, stderr, code := command(t, "", "soak", "--nodes", "3", "--for", testenv.Size("2s", "4s", "4s"), "--every", "1500ms")
	if code != 0 || !strings.Contains(stdout, " 0 lost, 0 wrong replies") || strings.Contains(stdout, ": 0 killed, ") {
		t.Errorf("exits %d and prints %s%s", code, stdout, stderr)
	}
}

// newSoak starts a soak that has one caller and kills a node every half second. It calls start
// before it runs each process.
func newSoak(t *testing.T, start func(dir string, cmd *exec.Cmd)) *soak.Run {
	t.Helper()
	testenv.UseTempDir(t)
	s, remove, err := stage.NewTemp()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(remove)
	command := s.Command
	s.Command = func(setup string) *exec.Cmd {
		var node stage.Setup
		if err := json.Unmarshal([]byte(setup), &node); err != nil {
			t.Error(err)
		}
		cmd := command(setup)
		start(node.Dir, cmd)
		return cmd
	}
	r, err := soak.New(t.Context(), soak.Config{For: 1500 * time.Millisecond, Nodes: 2, Every: 500 * time.Millisecond, Away: 50 * time.Millisecond, Callers: 1}, s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// With a single caller, at least one of the last two increments was acknowledged.
func TestSoakDetectsLostIncrements(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	cut := false
	r := newSoak(t, func(dir string, _ *exec.Cmd) {
		path := filepath.Join(dir, "counter.log")
		if info, err := os.Stat(path); err == nil && info.Size() >= 16 && !cut {
			cut = true
			if err := os.Truncate(path, info.Size()-16); err != nil {
				t.Error(err)
			}
		}
	})
	if report, err := r.Soak(t.Context()); err != nil || report.Lost == 0 || report.Err() == nil {
		t.Errorf("two increments are gone, and it reports %+v, %v", report, err)
	}
}

func TestSoakNoticesCrashes(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	var started []*exec.Cmd
	r := newSoak(t, func(_ string, cmd *exec.Cmd) { started = append(started, cmd) })
	if err := started[1].Process.Kill(); err != nil {
		t.Fatal(err)
	}
	cause := "signal: killed"
	if runtime.GOOS == "windows" {
		cause = "exit status 1"
	}
	if report, err := r.Soak(t.Context()); err == nil || !strings.Contains(err.Error(), "n2 exited unexpectedly: "+cause) {
		t.Errorf("a node has crashed, and it reports %+v, %v", report, err)
	}
}

// An interrupted soak returns without a report, and without waiting for its nodes.
func TestSoakEndsWhenInterrupted(t *testing.T) {
	var started []*exec.Cmd
	r := newSoak(t, func(_ string, cmd *exec.Cmd) { started = append(started, cmd) })
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, cmd := range started {
		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	r.For, r.Every = time.Hour, time.Hour // a soak that ignores the interruption outlasts the test
	// An attempt to reach the killed nodes would add to the error or to the counts.
	if _, err := r.Soak(ctx); !errors.Is(err, context.Canceled) || err.Error() != context.Canceled.Error() {
		t.Errorf("Soak returned %v, want only context.Canceled", err)
	}
	if got := r.Now(); got != (soak.Report{}) {
		t.Errorf("got the counts %+v, want none", got)
	}
}
