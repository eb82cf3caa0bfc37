package main

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// A host may accept connections and never reply. No command may wait for it beyond its
// timeout.
func TestNoCommandHangs(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	host, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"status"}, {"check"}, {"owners", "k"}, {"why", "a"}, {"plan", "remove", "a"}, {"wait"}, {"events", "-f"}, {"top"}, {"servers"}, {"entities"},
		{"call", "s", "e"}, {"cast", "s", "e"}, {"cookie", "rotate"}, {"ring"}, {"nodes"},
	} {
		began := time.Now()
		line := append([]string{"-H", host, "-p", port, "-a", cookie, "--timeout", "100ms"}, args...)
		if args[0] == "wait" { // wait has its own --timeout
			line = append(line[:6:6], "wait", "--timeout", "100ms")
		}
		wantSays(t, cli.ExitTimeout, line, "no response from "+l.Addr().String())
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("%v takes %v", args, took)
		}
	}
}

// Ctrl-C must interrupt a command that is waiting for a line of input.
func TestReadersOfStdinEndWhenInterrupted(t *testing.T) {
	for _, args := range [][]string{{}, {"owners", "--file", "-"}} { // not nil, which makes cobra read os.Args
		stdin, typist := io.Pipe()
		ctx, stop := context.WithCancel(t.Context())
		time.AfterFunc(10*time.Millisecond, stop)
		e := &app.Env{Stdin: stdin, Stdout: io.Discard, Stderr: io.Discard, Now: time.Now, Args: args, Getenv: func(string) string { return "" }}
		if code := execute(ctx, e); code != cli.ExitInterrupted {
			t.Errorf("%v exits %d, want %d", args, code, cli.ExitInterrupted)
		}
		_ = typist.Close()
	}
}

func TestShellCompletion(t *testing.T) {
	nodes := formRing(t, "ams-1", "ams-2")
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		wantSays(t, cli.ExitOK, []string{"-H", "x", "-p", "1", "-a", cookie, "completion", shell}, "__complete")
	}
	line := append([]string{"__complete"}, to(nodes[0])...)
	for _, tt := range []struct {
		words []string
		want  string
	}{
		{[]string{"why", ""}, "ams-1\nams-2\n:4\n"},
		{[]string{"why", "ams-1", ""}, ":4\n"},
		{[]string{"plan", "remove", "ams-1", ""}, "ams-2\n:4\n"},
		{[]string{"call", ""}, "command\ngossip\n:6\n"},
		{[]string{"call", "gossip@"}, "gossip@ams-1\ngossip@ams-2\n:4\n"},
		{[]string{"status", ""}, ":4\n"},
		{[]string{"status", "-o", ""}, "json\ntable\nndjson\n:4\n"},
		{[]string{"serve", "--cookie-file", ""}, ":0\n"},
		{[]string{"cookie", "rotate", ""}, ":0\n"},
	} {
		if stdout, _, code := command(t, "", append(line, tt.words...)...); code != cli.ExitOK || stdout != tt.want {
			t.Errorf("%q complete to %q, exit %d, want %q", tt.words, stdout, code, tt.want)
		}
	}
}
