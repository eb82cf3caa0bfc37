package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// A process is a node that clusterluck serve runs.
type process struct {
	addr, page string // as it prints them
	config     string // its user's config directory
	cmd        *exec.Cmd
	mu         sync.Mutex
	said       strings.Builder
	ended      chan struct{} // closed at the end of its output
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

// startServe starts a node and waits until it listens. It is killed when the test ends.
func startServe(t *testing.T, args ...string) *process {
	t.Helper()
	p := &process{cmd: exec.Command(os.Args[0], append([]string{"serve"}, args...)...), ended: make(chan struct{}), config: t.TempDir()}
	p.cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+p.config)
	stderr, err := p.cmd.StderrPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.kill)
	up := make(chan struct{})
	go p.read(stderr, up, !slices.Contains(args, "off"))
	select {
	case <-up:
	case <-p.ended:
		t.Fatalf("%q ended: %s", args, p.text())
	}
	return p
}

var (
	listens = regexp.MustCompile(`^clusterluck: node ".*" listens at (\S+)$`)
	shows   = regexp.MustCompile(`^clusterluck: the live page is at (\S+)`)
)

// read collects the process's output. It closes up once the process has printed the node's
// address, and the page's if there is one.
func (p *process) read(stderr io.Reader, up chan<- struct{}, page bool) {
	defer close(p.ended)
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		p.mu.Lock()
		p.said.WriteString(lines.Text() + "\n")
		p.mu.Unlock()
		if m := listens.FindStringSubmatch(lines.Text()); m != nil {
			if p.addr = m[1]; !page {
				close(up)
			}
		}
		if m := shows.FindStringSubmatch(lines.Text()); m != nil {
			p.page = m[1]
			close(up)
		}
	}
}

// text returns the process's output so far.
func (p *process) text() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.said.String()
}

// until waits until the process's output contains what.
func (p *process) until(t *testing.T, what string) {
	t.Helper()
	for !strings.Contains(p.text(), what) {
		select {
		case <-p.ended:
			t.Fatalf("ended without %q: %s", what, p.text())
		case <-time.After(time.Millisecond):
		}
	}
}

// wait returns the exit code.
func (p *process) wait() int {
	<-p.ended
	_ = p.cmd.Wait() // the exit code is in ProcessState
	return p.cmd.ProcessState.ExitCode()
}

func (p *process) kill() {
	if p.cmd.ProcessState == nil {
		_ = p.cmd.Process.Kill()
		p.wait()
	}
}
