package main

import (
	"context"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// openShell starts a session on a terminal, with the cookie in a file.
func openShell(t *testing.T, c *membership.Cluster, home testenv.Home) *typist {
	t.Helper()
	file := filepath.Join(home.Config, "cookie")
	if err := os.WriteFile(file, []byte(cookie), 0o600); err != nil {
		t.Fatal(err)
	}
	args := to(c)
	p := typeTo(t, home, append(args[:4:4], "--cookie-file", file)...)
	p.see("Connected to " + c.ID())
	p.see("> ")
	return p
}

// SIGHUP is also sent when the terminal closes. The node must then exit, since the user
// can no longer see or stop it.
func TestServeEndsWithItsTerminal(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	heard := make(chan os.Signal, 1) // handling SIGHUP keeps children from inheriting nohup's ignored signal
	signal.Notify(heard, syscall.SIGHUP)
	defer signal.Stop(heard)
	p := typeTo(t, testenv.NewHome(t), "serve", "--port", "0", "--http", "off")
	p.see("listens at")
	if err := p.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	p.see("reloaded the cookies")
	if err := p.keys.Close(); err != nil {
		t.Fatal(err)
	}
	if code := p.ended(); code != 0 {
		t.Errorf("exits %d when its terminal is closed", code)
	}
}

func TestDemoEndsWithItsTerminal(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	heard := make(chan os.Signal, 1) // as in the previous test
	signal.Notify(heard, syscall.SIGHUP)
	defer signal.Stop(heard)
	t.Setenv("TMPDIR", t.TempDir())
	p := typeTo(t, testenv.NewHome(t), "demo", "--keep")
	p.see("until you press Ctrl-C")
	if err := p.keys.Close(); err != nil {
		t.Fatal(err)
	}
	p.ended()
	if left, err := os.ReadDir(os.Getenv("TMPDIR")); err != nil || len(left) > 0 {
		t.Errorf("leaves %v, %v", left, err)
	}
}

func TestShellCompletes(t *testing.T) {
	a := node(t, "alpha")
	if err := a.Insert(t.Context(), membership.Node{ID: "beta two", Addr: "10.0.0.2:7022"}, membership.Node{ID: "bad\x1b[2J", Addr: "10.0.0.3:7022"}); err != nil {
		t.Fatal(err)
	}
	p := openShell(t, a, testenv.NewHome(t))
	p.write("insp\t")
	p.see("inspect ")
	p.write("--ou\t")
	p.see("--output ")
	p.write("\x15") // Ctrl-U empties the line
	p.write("get al\t")
	p.see("get alpha ")
	p.write("\r")
	p.see(`"id": "alpha"`)
	p.see("> ")
	p.write("remove b\t") // an ID with control characters is not offered
	p.see("remove 'beta two' ")
	p.write("\t")
	p.see("10.0.0.2 ")
	p.write("\t")
	p.see("7022 ")
	p.write("\r")
	p.see("[y/N] ")
	p.write("y\r")
	p.see(`"ok": true`)
	p.see("> ")
	if _, ok := a.Member("beta two"); ok {
		t.Error("the node is still there")
	}
	p.write("wei\t\t") // weight or weights
	p.see("weight")
	p.see("weights")
	p.see("> weight") // the line is redrawn below the candidates
	p.write("\x03")   // Ctrl-C drops it
	p.see("^C")
	p.see("> ")
	p.write("\x04") // Ctrl-D ends the session
	if code := p.ended(); code != 0 {
		t.Errorf("exits %d", code)
	}
}

func TestShellRemembersLinesWithoutSecrets(t *testing.T) {
	a, home := node(t, "alpha"), testenv.NewHome(t)
	p := openShell(t, a, home)
	p.line("get alpha", "> ")
	p.line("-a hunter2-hunter2-hunter2 ping", "> ")
	p.line(" has alpha", "> ")
	p.line("has beta", "> ")
	p.line("quit", "")
	if code := p.ended(); code != 0 {
		t.Errorf("exits %d", code)
	}
	path := filepath.Join(home.Config, "clusterluck", "history")
	text, err := os.ReadFile(path)
	if err != nil || string(text) != "get alpha\nhas beta\nquit\n" {
		t.Errorf("the history is %q, %v", text, err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the history has the mode %v, %v", info.Mode(), err)
	}
	p = openShell(t, a, home)
	p.write("\x1b[A\x1b[A") // up, twice
	p.see("has beta")
	p.write("\r")
	p.see(`"data": false`)
	p.see("> ")
	p.write("\x12get") // Ctrl-R
	p.see("get alpha")
	p.write("\r")
	p.see(`"id": "alpha"`)
}

func TestShellSurvivesErrorsAndNodeFailures(t *testing.T) {
	a := node(t, "alpha")
	p := openShell(t, a, testenv.NewHome(t))
	p.line("statsu", "did you mean status?")
	p.line("get", "missing required argument")
	p.line("help get", "get ID")
	p.line("help", "end the session")
	p.line("get 'alpha", "unterminated")
	p.line("-p 1 ping", "refused")
	p.line("ping", "pong")
	other, err := membership.Start(t.Context(), membership.Config{ID: "other", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	p.line("-p "+to(other)[3]+" ping", "cookie") // another node's refusal does not close the session's connection
	if text := p.line("ping", "pong"); strings.Contains(text, "Disconnected") {
		t.Errorf("a node that refuses the session ends its connection: %s", text)
	}
	addr := a.Addr()
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	p.line("ping", "Disconnected from alpha")
	p.see("refused")
	again, err := membership.Start(context.Background(), membership.Config{ID: "alpha", Addr: addr, Cookie: cookie, Profile: membership.Local})
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	p.line("ping", "Connected to alpha")
	p.see("pong")
	p.see("> ")
	p.line("insert beta 10.0.0.2 7022", "> ")
	p.line("events -f", "beta entered the ring")
	p.write("\x03") // Ctrl-C ends the command, not the session
	p.see("interrupted")
	p.line("ping", "pong")
	p.see("> ")
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := p.ended(); code != 130 {
		t.Errorf("exits %d after SIGTERM", code)
	}
	if mode := p.modes(); !strings.Contains(mode, "echo") {
		t.Errorf("the terminal is left %s", mode)
	}
}

// The line editor changes the terminal's mode just after it prints the prompt.
func TestSignalAtThePromptRestoresTheTerminal(t *testing.T) {
	a := node(t, "alpha")
	for range 10 {
		p := openShell(t, a, testenv.NewHome(t))
		if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		p.ended()
		if p.modes() == "" {
			t.Fatal("the terminal is left in raw mode")
		}
	}
}

// Ctrl-C must interrupt a connection attempt to a host that accepts and never replies.
func TestShellConnectIsInterruptible(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := strings.Cut(l.Addr().String(), ":")
	p := typeTo(t, testenv.NewHome(t), "-p", port, "-a", cookie, "--timeout", "1h")
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	p.write("\x03")
	// If Ctrl-C were ignored, the attempt would end with the handshake's timeout instead.
	if cause := p.see("each command will try to reconnect"); !strings.Contains(cause, "canceled") && !strings.Contains(cause, "interrupt") {
		t.Errorf("the attempt to connect ended with %q, want an interruption", cause)
	}
	p.line("exit", "")
	if code := p.ended(); code != 0 {
		t.Errorf("exits %d", code)
	}
}

// Commands can prompt the user, so the shell must restore the terminal's mode for them.
func TestCommandsCanPromptInShell(t *testing.T) {
	a := node(t, "alpha")
	p := openShell(t, a, testenv.NewHome(t))
	p.line("insert beta 10.0.0.2 7022", "> ")
	p.line("plan remove beta", "> ")
	p.line("commit", "[y/N] ")
	p.line("yes", "yes\r\n") // the terminal echoes the answer
	p.see("done")
	p.see("> ")
	if _, ok := a.Member("beta"); ok {
		t.Error("the node is still there")
	}
}
