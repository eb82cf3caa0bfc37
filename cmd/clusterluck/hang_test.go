package main

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// simulatedNode starts the node a on a simulated network, for a test on a fake clock.
func simulatedNode(t *testing.T) (*membership.Cluster, *transporttest.Network) {
	t.Helper()
	network := transporttest.New(1)
	t.Cleanup(func() { _ = network.Close() })
	a, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: "a:7022", Cookie: cookie, Network: network.Host("a")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close() })
	return a, network
}

// simulatedEnv returns the environment of a command that connects to the host a of a
// simulated network. Its output is discarded.
func simulatedEnv(t *testing.T, network *transporttest.Network, args ...string) *app.Env {
	testenv.NewHome(t).Use(t)
	return &app.Env{
		Args:  append([]string{"-H", "a", "-p", "7022", "-a", cookie}, args...),
		Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard,
		Now: time.Now, Getenv: func(string) string { return "" }, Network: network.Host("ops"),
	}
}

// A host may accept connections and never reply. No command may wait for it beyond its
// timeout.
func TestNoCommandHangs(t *testing.T) {
	const timeout = 100 * time.Millisecond
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		l, err := network.Host("a").Listen("a:7022")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		for _, args := range [][]string{
			{"status"}, {"check"}, {"owners", "k"}, {"why", "a"}, {"plan", "remove", "a"}, {"wait"}, {"events", "-f"}, {"top"}, {"servers"}, {"entities"},
			{"call", "s", "e"}, {"cast", "s", "e"}, {"cookie", "rotate"}, {"ring"}, {"nodes"},
		} {
			var out strings.Builder
			e := simulatedEnv(t, network, append(args, "--timeout", timeout.String())...)
			e.Stdout, e.Stderr = &out, &out
			began := time.Now()
			code := execute(t.Context(), e)
			if code != cli.ExitTimeout || !strings.Contains(out.String(), "no response from a:7022") {
				t.Errorf("%v exits %d, want %d and no response:\n%s", args, code, cli.ExitTimeout, &out)
			}
			if took := time.Since(began); took != timeout {
				t.Errorf("%v takes %v, want %v", args, took, timeout)
			}
		}
	})
}

// An interrupted command must not wait for a graceful close, since the node that it watches
// may be frozen.
func TestInterruptDoesNotWaitForFrozenNode(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		_, network := simulatedNode(t)
		session := simulatedEnv(t, network)
		session.Stdin = strings.NewReader("events -f")
		for name, e := range map[string]*app.Env{"command": simulatedEnv(t, network, "events", "-f"), "session": session} {
			ctx, interrupt := context.WithCancel(t.Context())
			ended := make(chan int, 1)
			go func() { ended <- execute(ctx, e) }()
			time.Sleep(time.Minute) // a command that cannot connect has exited with another code by now
			network.Freeze("a")
			began := time.Now()
			interrupt()
			code := <-ended
			if took := time.Since(began); code != cli.ExitInterrupted || took > time.Second {
				t.Errorf("the %s exits %d after %v, want %d within 1s", name, code, took, cli.ExitInterrupted)
			}
			network.Thaw("a")
		}
	})
}

// A node must be able to leave within the command's timeout even if all other members are
// down.
func TestLeaveDoesNotWaitForDownMembers(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		a, network := simulatedNode(t)
		if code := execute(t.Context(), simulatedEnv(t, network, "insert", "ghost", "ghost", "7022")); code != cli.ExitOK {
			t.Fatalf("insert exits %d", code)
		}
		var stdout, stderr strings.Builder
		e := simulatedEnv(t, network, "--timeout", "2s", "leave")
		e.Stdout, e.Stderr = &stdout, &stderr
		code := execute(t.Context(), e)
		if code != cli.ExitOK || !strings.Contains(stdout.String(), `"ok": true`) || !strings.Contains(stderr.String(), "no member has confirmed it") {
			t.Errorf("exits %d and prints %q and %q", code, &stdout, &stderr)
		}
		if !a.Alone() {
			t.Error("the node is still in the ring")
		}
	})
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
	simulate(t, func(t *testing.T) {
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
	})
}
