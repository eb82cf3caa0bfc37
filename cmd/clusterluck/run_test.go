package main

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// cookie is a generated cookie, which avoids the 100 ms that stretching a passphrase
// takes.
const cookie = "clk1-3md22w3c52lxsvf3pwqfxnjp2viliabadezgl2gbx7gojttwnvha"

// node starts a node on loopback, and closes it when the test ends.
func node(t *testing.T, id string, join ...string) *membership.Cluster {
	t.Helper()
	c, err := membership.Start(t.Context(), membership.Config{
		ID: id, Addr: "127.0.0.1:0", Cookie: cookie, Join: join, Profile: membership.Local, Network: loopback,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// command runs a command line with an empty config directory, and returns its output and
// exit code.
func command(t *testing.T, stdin string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	testenv.NewHome(t).Use(t)
	var out, errs bytes.Buffer
	e := &app.Env{
		Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs, Now: time.Now, Args: args, Network: loopback,
		Getenv: func(string) string { return "" },
	}
	code = execute(context.Background(), e)
	return out.String(), errs.String(), code
}

// wantTimeout runs a command that is to reach its nodes, run out of time, and print says. It needs
// [simulate], because handshakes count toward --timeout and are slow on a busy machine.
func wantTimeout(t *testing.T, args []string, says string) {
	t.Helper()
	wantSays(t, cli.ExitTimeout, append(args, "--timeout", "500ms"), says)
}

// to returns the flags that connect to a node.
func to(c *membership.Cluster) []string {
	host, port, _ := strings.Cut(c.Addr(), ":")
	return []string{"-H", host, "-p", port, "-a", cookie}
}

func TestExitCodeOfEachFailure(t *testing.T) {
	a := node(t, "a")
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	_, port, _ := net.SplitHostPort(other.Addr().String())
	go func() {
		if c, err := other.Accept(); err == nil {
			_, _ = c.Write([]byte("SSH-2.0-OpenSSH_10.0\r\n"))
		}
	}()
	tests := []struct {
		name string
		args []string
		code int
		says string
	}{
		{"ok", append(to(a), "status"), cli.ExitOK, ""},
		{"another cookie", append(to(a), "-a", "another cookie, as long", "status"), cli.ExitRefused, "cookie"},
		{"nobody listens", []string{"-p", "1", "-a", cookie, "status"}, cli.ExitUnreachable, "refused"},
		{"a host that does not exist", []string{"-H", "no-such-host.invalid", "-a", cookie, "status"}, cli.ExitUnreachable, "no-such-host.invalid"},
		{"a port that is none", []string{"-p", "abc", "status"}, cli.ExitUsage, "abc"},
		{"two ports", []string{"-H", "127.0.0.1:1", "-p", "2", "status"}, cli.ExitUsage, "--hostname 127.0.0.1:1 conflicts with --port 2"},
		{"something else listens", []string{"-p", port, "-a", cookie, "status"}, cli.ExitUnreachable, "is not a clusterluck node; see --port"},
		{"an argument too many", []string{"status", "b"}, cli.ExitUsage, `got ["b"], want clusterluck status`},
		{"an argument too few", []string{"why"}, cli.ExitUsage, "got no argument, want clusterluck why NODE"},
		{"no such command", []string{"statsu"}, cli.ExitUsage, "statsu"},
		{"a file that does not exist", []string{"--cookie-file", "/nowhere/cookie", "status"}, cli.ExitNotFound, "/nowhere/cookie"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, stderr, code := command(t, "", tt.args...)
			if code != tt.code || !strings.Contains(stderr, tt.says) {
				t.Errorf("exits %d and prints %q, want %d and %q", code, stderr, tt.code, tt.says)
			}
		})
	}
}

func TestHelpOmitsUnusedConnectionFlags(t *testing.T) {
	for _, tt := range []struct {
		command string
		asks    bool
	}{{"status", true}, {"demo", false}, {"soak", false}, {"chaos", false}, {"version", false}} {
		stdout, _, _ := command(t, "", tt.command, "--help")
		if got := strings.Contains(stdout, "--hostname"); got != tt.asks || !strings.Contains(stdout, "--color") {
			t.Errorf("help of %s has --hostname: %v, want %v; output:\n%s", tt.command, got, tt.asks, stdout)
		}
	}
}

func TestMessageStartsWithAVersionThatIsTooOld(t *testing.T) {
	const cause = `node "a" runs a version that is too old`
	k, err := transport.Start(t.Context(), transport.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: cookie, Admit: func(transport.Peer) error {
		return &transport.StatusError{Code: "too-old", Text: cause}
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	_, stderr, code := command(t, "", "-H", k.Addr(), "-a", cookie, "status")
	if code != cli.ExitRefused || !strings.Contains(stderr, "clusterluck: "+cause) {
		t.Errorf("got exit code %d and %q", code, stderr)
	}
}
