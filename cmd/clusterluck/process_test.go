package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
	"github.com/clusterluck/clusterluck/transport"
)

// A process is a node that clusterluck serve runs.
type process struct {
	addr, page string // as it prints them
	config     string // its user's config directory
	cmd        *proc.Process
}

// cookieFile writes a generated cookie, which needs no stretching, and returns the file's
// path.
func cookieFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "cookie")
	if err := os.WriteFile(path, []byte(transport.NewCookie()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

var listens = regexp.MustCompile(`(?m)^clusterluck: node ".*" listens at (\S+)$`)

// startServe starts a node and waits until it listens. It is killed when the test ends.
func startServe(t *testing.T, args ...string) *process {
	t.Helper()
	home := testenv.NewHome(t)
	p := &process{config: home.Config}
	cmd := exec.Command(os.Args[0], append([]string{"serve"}, args...)...)
	cmd.Env = append(os.Environ(), home.Env()...)
	cmd.Stdout = io.Discard
	p.cmd = proc.New(t, cmd)
	p.addr = p.cmd.Match(t, listens.String()+"\n")[1]
	if !slices.Contains(args, "off") {
		p.page = p.cmd.Match(t, `(?m)^clusterluck: the live page is at (\S+)\s`)[1]
	}
	return p
}

// text returns the process's standard error so far.
func (p *process) text() string { return p.cmd.Text() }

// until waits until that contains what.
func (p *process) until(t *testing.T, what string) {
	t.Helper()
	p.cmd.Match(t, regexp.QuoteMeta(what))
}

// wait returns the exit code.
func (p *process) wait() int {
	_ = p.cmd.Wait() // the exit code is in ProcessState
	return p.cmd.ProcessState.ExitCode()
}

func (p *process) kill() { p.cmd.Kill() }
