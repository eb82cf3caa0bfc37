// Package proc runs the child processes of tests and benchmarks.
package proc

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// patience limits each wait. It only ends a test that would otherwise hang.
const patience = 3 * time.Minute

// A Process is a command that has started. Its methods, except Line, are safe for concurrent use.
type Process struct {
	*exec.Cmd

	// Input is the standard input. A child that exits at its end does not outlive its parent.
	Input io.WriteCloser

	output output
	read   int // the bytes of output that Line has consumed
	exited chan struct{}
	err    error // of the exit
}

// Start starts cmd. It collects the standard output and the standard error, unless cmd redirects them.
func Start(cmd *exec.Cmd) (*Process, error) {
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	p := &Process{Cmd: cmd, Input: input, exited: make(chan struct{})}
	if cmd.Stdout == nil {
		cmd.Stdout = &p.output
	}
	if cmd.Stderr == nil {
		cmd.Stderr = &p.output
	}
	cmd.WaitDelay = 10 * time.Second // its own children can keep the output open
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// New is like [Start] for a process that is killed when the test ends. A test that has failed logs the end of
// the output.
func New(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("the output of %s ends with:\n%s", p, p.tail())
		}
	})
	return p
}

// Text returns the output so far.
func (p *Process) Text() string { return p.output.String() }

func (p *Process) tail() string {
	text := p.Text()
	return text[max(0, len(text)-8<<10):]
}

// Await repeats a probe until it succeeds. It fails if the process has exited, or after 3 minutes.
func (p *Process) Await(probe func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	exited := false
	for delay := time.Millisecond; ; delay = min(delay+delay/4, 100*time.Millisecond) {
		err := probe(ctx)
		switch {
		case err == nil:
			return nil
		case exited:
			return fmt.Errorf("%s has ended (%v): %w\n%s", p.Path, p.ProcessState, err, p.tail())
		case ctx.Err() != nil:
			return fmt.Errorf("timed out waiting for %s: %w\n%s", p.Path, err, p.tail())
		}
		select {
		case <-time.After(delay):
		case <-p.exited: // one more probe sees the last output
			exited = true
		}
	}
}

// Match waits until a regular expression matches the output, and returns its submatches.
func (p *Process) Match(t testing.TB, pattern string) []string {
	t.Helper()
	return p.matchFrom(t, 0, regexp.MustCompile(pattern))
}

var firstLine = regexp.MustCompile(`(.*)\n`)

// Line waits for the next line of the output, and returns it without its newline.
func (p *Process) Line(t testing.TB) string {
	t.Helper()
	match := p.matchFrom(t, p.read, firstLine)
	p.read += len(match[0])
	return match[1]
}

func (p *Process) matchFrom(t testing.TB, offset int, re *regexp.Regexp) (match []string) {
	t.Helper()
	err := p.Await(func(context.Context) error {
		match = re.FindStringSubmatch(p.Text()[offset:])
		if match == nil {
			return fmt.Errorf("no output matches %#q", re)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return match
}

// Signal sends a signal, and fails the test if the process has exited.
func (p *Process) Signal(t testing.TB, s os.Signal) {
	t.Helper()
	if err := p.Process.Signal(s); err != nil {
		t.Fatal(err)
	}
}

// Done returns a channel that is closed when the process has exited, and its output is complete.
func (p *Process) Done() <-chan struct{} { return p.exited }

// Wait is like [exec.Cmd.Wait], but may be called repeatedly.
func (p *Process) Wait() error {
	<-p.exited
	return p.err
}

// Kill kills the process, with the command's Cancel if it has one, and waits for its exit.
func (p *Process) Kill() {
	kill := p.Process.Kill
	if p.Cancel != nil {
		kill = p.Cancel
	}
	select {
	case <-p.exited:
	default:
		_ = kill() // it may have just exited
		<-p.exited
	}
}

// An output is a buffer that is safe for concurrent use.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}
