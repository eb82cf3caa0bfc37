package main

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

// TestMain lets the tests run the program as child processes.
func TestMain(m *testing.M) {
	if os.Getenv("HELLO_MAIN") != "" {
		main()
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	c := exec.CommandContext(t.Context(), os.Args[0], args...)
	c.Env = append(os.Environ(), "HELLO_MAIN=1")
	c.Stderr = os.Stderr
	return c
}

// The same call works locally and from another process.
func TestHelloInTwoProcesses(t *testing.T) {
	server := proc.New(t, command(t, "serve", "127.0.0.1:0"))
	addr := strings.TrimPrefix(server.Line(t), "listening on ")
	if said := server.Line(t); said != "greeter@ada: world, says ada to you on ada" {
		t.Fatalf("the serving process printed %q", said)
	}
	start := time.Now()
	got, err := command(t, "call", addr).Output()
	if err != nil || string(got) != "greeter@ada: world, says ada to you on bob\n" {
		t.Errorf("the calling process printed %q, %v", got, err)
	}
	t.Logf("the calling process took %v", time.Since(start))
	if runtime.GOOS == "windows" {
		return // it has no signal that interrupts one process
	}
	server.Signal(t, os.Interrupt)
	if err := server.Wait(); err != nil {
		t.Errorf("the serving process ended with %v", err)
	}
}

func TestUsage(t *testing.T) {
	for _, args := range [][]string{nil, {"serve"}, {"shout", "127.0.0.1:0"}} {
		var out, errs strings.Builder
		if code := run(t.Context(), args, &out, &errs); code != 2 || !strings.Contains(errs.String(), "usage") {
			t.Errorf("hello %q: exit %d, said %q", args, code, errs.String())
		}
	}
}
