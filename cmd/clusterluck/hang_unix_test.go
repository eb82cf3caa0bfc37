//go:build unix

package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
)

// An interrupted command must not wait for a graceful close, since the node that it watches
// may be frozen.
func TestInterruptDoesNotWaitForFrozenNode(t *testing.T) {
	path := cookieFile(t)
	p := startServe(t, "--port", "0", "--http", "off", "--cookie-file", path)
	if _, stderr, code := command(t, "", append(p.at(path), "insert", "b", "127.0.0.1", "1")...); code != cli.ExitOK {
		t.Fatal(stderr)
	}
	for _, stdin := range []string{"", "events -f"} { // a command, and a session
		args := p.at(path)
		if stdin == "" {
			args = append(args, "events", "-f")
		}
		r, w := io.Pipe()
		e := &app.Env{Stdin: strings.NewReader(stdin), Stdout: w, Stderr: io.Discard, Now: time.Now, Args: args, Getenv: func(string) string { return "" }}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan int, 1)
		go func() { ended <- execute(ctx, e) }()
		if line, err := bufio.NewReader(r).ReadString('\n'); err != nil {
			t.Fatalf("%q, %v", line, err)
		}
		go func() { _, _ = io.Copy(io.Discard, r) }()
		if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		stop()
		if code, took := <-ended, time.Since(began); code != cli.ExitInterrupted || took > 4*time.Second {
			t.Errorf("%v, with %q on stdin, exits %d after %v", args, stdin, code, took)
		}
		if err := p.cmd.Process.Signal(syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
	}
}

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
