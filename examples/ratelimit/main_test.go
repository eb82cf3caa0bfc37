//go:build unix

package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

// TestMain lets the tests run the program as child processes.
func TestMain(m *testing.M) {
	if os.Getenv("RATELIMIT_MAIN") != "" {
		main()
		os.Exit(0)
	}
	testenv.Main(m)
}

func TestLimitIsSharedAndSurvivesAStop(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	t.Parallel()
	const keys = 60 // the stopped process owns none of them with a probability of about (2/3)^60
	p := start(t)
	for key := range keys {
		for i, url := range p.urls {
			expect(t, url, key, fmt.Sprintf("200 %d left", limit-1-i))
		}
	}

	// A connection that sends nothing makes Shutdown wait until its deadline.
	silent, err := net.Dial("tcp", strings.TrimPrefix(p.urls[2], "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	http.DefaultClient.CloseIdleConnections()
	expect(t, p.urls[2], keys, "200 4 left") // connections are accepted in order, so the silent one has been

	if err := syscall.Kill(p.pids[2], syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	p.cmd.Match(t, fmt.Sprintf("process %d has stopped", p.pids[2]))
	for key := range keys {
		expect(t, p.urls[0], key, "200 1 left")
		expect(t, p.urls[1], key, "200 0 left")
		expect(t, p.urls[0], key, "429 too many requests")
		expect(t, p.urls[1], key, "429 too many requests")
	}
	p.stop(t, p.cmd.Process.Pid) // the first process stops the remaining one
}

// A terminal sends SIGINT to the whole process group, so all three drain at once.
func TestCtrlCStopsAllProcesses(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	t.Parallel()
	p := start(t)
	for key := range 20 {
		expect(t, p.urls[key%3], key, "200 4 left")
	}
	p.stop(t, -p.cmd.Process.Pid)
}

// A program is the three processes that one command starts.
type program struct {
	cmd  *proc.Process
	pids []int // starting with that of cmd
	urls []string
}

// start runs the program on free loopback ports, in a process group of its own.
func start(t *testing.T) *program {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0")
	cmd.Env = append(os.Environ(), "RATELIMIT_MAIN=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	p := &program{cmd: proc.New(t, cmd), urls: []string{""}}
	p.pids = []int{cmd.Process.Pid}
	const serves = `process (\d+) serves (\S+)\n`
	p.cmd.Match(t, "(?s)("+serves+".*){3}")
	for _, m := range regexp.MustCompile(serves).FindAllStringSubmatch(p.cmd.Text(), -1) {
		if pid, _ := strconv.Atoi(m[1]); pid == cmd.Process.Pid {
			p.urls[0] = m[2]
		} else {
			p.pids, p.urls = append(p.pids, pid), append(p.urls, m[2])
		}
	}
	return p
}

// stop sends SIGINT to pid, and expects all processes to stop without logging an error.
func (p *program) stop(t *testing.T, pid int) {
	t.Helper()
	if err := syscall.Kill(pid, syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	err := p.cmd.Wait()
	if log := p.cmd.Text(); err != nil || strings.Count(log, "has stopped\n") != 3 || strings.Count(log, "\n") != 6 {
		t.Errorf("exit: %v; want success, and a start and a stop of each process in the log:\n%s", err, log)
	}
}

// expect requests a key, and checks the status and the body of the response.
func expect(t *testing.T, url string, key int, want string) {
	t.Helper()
	resp, err := http.Get(fmt.Sprintf("%s/user%d", url, key))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if got := fmt.Sprintf("%d %s", resp.StatusCode, body); got != want+"\n" || err != nil {
		t.Fatalf("GET %s = %q, %v, want %q", resp.Request.URL, got, err, want)
	}
	if resp.StatusCode == http.StatusTooManyRequests && resp.Header.Get("Retry-After") == "" {
		t.Fatalf("GET %s: no Retry-After header", resp.Request.URL)
	}
}
