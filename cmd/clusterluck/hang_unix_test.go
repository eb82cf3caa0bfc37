//go:build unix

package main

import (
	"os"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
)

// Ctrl-C reaches every process on the terminal. The nodes of a soak must ignore it, and
// exit only when the soak stops them.
func TestStageNodesOutliveCtrlC(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	s, remove, err := stage.NewTemp()
	if err != nil {
		t.Fatal(err)
	}
	defer remove()
	n, err := s.Start("a", false)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Kill()
	node, err := os.FindProcess(n.PID())
	if err != nil {
		t.Fatal(err)
	}
	for range 3 { // each reply shows that the node survived the previous signal
		if err := node.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
		host, port, _ := strings.Cut(n.Addr, ":")
		if _, stderr, code := command(t, "", "-H", host, "-p", port, "-a", s.Cookie, "status"); code != cli.ExitOK {
			t.Fatalf("exits %d: %s", code, stderr)
		}
	}
}
