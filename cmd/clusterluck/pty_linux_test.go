package main

import (
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// A typist runs the command on a pseudo-terminal, sends it keys, and reads its output.
type typist struct {
	*testing.T
	keys *os.File // the master side of the terminal
	cmd  *exec.Cmd

	mu   sync.Mutex
	more *sync.Cond
	text string // printed and not yet read
	over bool
}

// typeTo starts the command with these arguments on a terminal.
func typeTo(t *testing.T, home testenv.Home, args ...string) *typist {
	t.Helper()
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	// Use RawConn, because Fd would switch the file to blocking mode.
	var n uint32
	raw, err := keys.SyscallConn()
	if err == nil {
		if failed := raw.Control(func(fd uintptr) {
			if err = unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0); err == nil {
				n, err = unix.IoctlGetUint32(int(fd), unix.TIOCGPTN)
			}
			if err == nil {
				err = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: 40, Col: 120})
			}
		}); failed != nil {
			err = failed
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	screen, err := os.OpenFile("/dev/pts/"+strconv.Itoa(int(n)), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	program, err := os.Executable() // TestMain makes it the command
	if err != nil {
		t.Fatal(err)
	}
	p := &typist{T: t, keys: keys, cmd: exec.Command(program, args...)}
	p.more = sync.NewCond(&p.mu)
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = screen, screen, screen
	p.cmd.Env = slices.Concat(os.Environ(), home.Env(), []string{"TERM=xterm"})
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill() // if it has not ended
		_ = p.cmd.Wait()
		_ = keys.Close()
	})
	go p.read()
	return p
}

func (p *typist) read() {
	b := make([]byte, 4096)
	for {
		n, err := p.keys.Read(b)
		p.mu.Lock()
		p.text += string(b[:n])
		p.over = err != nil
		p.more.Broadcast()
		p.mu.Unlock()
		if err != nil { // the command has ended
			return
		}
	}
}

func (p *typist) write(keys string) {
	p.Helper()
	if _, err := p.keys.WriteString(keys); err != nil {
		p.Fatal(err)
	}
}

// see waits until the output contains want, and returns the output up to that point.
func (p *typist) see(want string) string {
	p.Helper()
	late := false
	defer time.AfterFunc(time.Minute, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		late = true
		p.more.Broadcast()
	}).Stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if before, after, ok := strings.Cut(p.text, want); ok {
			p.text = after
			return before
		}
		if late || p.over {
			p.Fatalf("%q is not printed, but %q", want, p.text)
		}
		p.more.Wait()
	}
}

// line types a line and waits for what it prints.
func (p *typist) line(text, want string) string {
	p.Helper()
	p.write(text + "\r")
	return p.see(want)
}

// ended waits for the command to exit, and returns its exit code.
func (p *typist) ended() int {
	p.Helper()
	timeout := time.AfterFunc(time.Minute, func() { _ = p.cmd.Process.Kill() })
	defer timeout.Stop()
	_ = p.cmd.Wait() // the exit code is in ProcessState
	return p.cmd.ProcessState.ExitCode()
}

// modes describes the terminal's echo, line-buffering and signal modes.
func (p *typist) modes() string {
	p.Helper()
	raw, err := p.keys.SyscallConn()
	if err != nil {
		p.Fatal(err)
	}
	modes := ""
	if err := raw.Control(func(fd uintptr) {
		const cooked = unix.ECHO | unix.ICANON | unix.ISIG
		if t, err := unix.IoctlGetTermios(int(fd), unix.TCGETS); err == nil && t.Lflag&cooked == cooked {
			modes = "echo, lines, signals"
		}
	}); err != nil {
		p.Fatal(err)
	}
	return modes
}
