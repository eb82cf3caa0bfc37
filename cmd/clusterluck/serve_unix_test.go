//go:build unix

package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// With a new cookie ahead of the old one in its file, a node accepts both.
func TestServeReloadsCookies(t *testing.T) {
	path := cookieFile(t)
	p := startServe(t, "--port", "0", "--http", "off", "--cookie-file", path)
	old := filepath.Join(t.TempDir(), "old")
	if data, err := os.ReadFile(path); err != nil || os.WriteFile(old, data, 0o600) != nil {
		t.Fatal("the cookie cannot be copied", err)
	}
	newCookie(t, path)
	if _, stderr, code := command(t, "", append(p.at(path), "status")...); code == 0 {
		t.Fatalf("a cookie counts that the node has not read: %s", stderr)
	}
	if err := p.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	p.until(t, "reloaded the cookies")
	for _, path := range []string{path, old} {
		if _, stderr, code := command(t, "", append(p.at(path), "status")...); code != 0 {
			t.Errorf("status exits %d: %s", code, stderr)
		}
	}
}

// A reload must reject a derived cookie, just as startup does.
func TestServeReloadRejectsDerivedCookie(t *testing.T) {
	path := cookieFile(t)
	p := startServe(t, "--port", "0", "--http", "off", "--cookie-file", path)
	old, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	derived, stderr, code := command(t, "", "--cookie-file", path, "cookie", "derive", "--role", "admin")
	if code != 0 {
		t.Fatal(stderr)
	}
	if err := os.WriteFile(path, append([]byte(derived), old...), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	p.until(t, "cookies")
	if !strings.Contains(p.text(), "keeping the previous cookies") {
		t.Errorf("the node logged %s", p.text())
	}
}

func TestServeShutsDownGracefully(t *testing.T) {
	p := startServe(t, "--port", "0", "--http", "127.0.0.1:0", "--cookie-file", cookieFile(t))
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := p.wait(); code != 0 {
		t.Errorf("exits %d: %s", code, p.text())
	}
}

func TestServePrintsTheErrorOfAFailedStop(t *testing.T) {
	cookie := cookieFile(t)
	first := startServe(t, "--port", "0", "--http", "off", "--cookie-file", cookie, "--id", "a")
	p := startServe(t, "--port", "0", "--http", "off", "--cookie-file", cookie, "--id", "b", "--meet", first.addr,
		"--store", "kv", "--data-dir", t.TempDir(), "--leave-on-exit")
	for _, args := range [][]string{{"wait", "--nodes", "2"}, {"store", "create", "kv", "--copies", "1"}} {
		if _, stderr, code := command(t, "", append(p.at(cookie), args...)...); code != 0 {
			t.Fatalf("%v exits %d: %s", args, code, stderr)
		}
	}

	// No other member can take the store's keys, so the node cannot leave.
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if code := p.wait(); code == 0 || !regexp.MustCompile(`clusterluck: the stop has failed: .*add a node first`).MatchString(p.text()) {
		t.Errorf("exits %d, and does not print why: %s", code, p.text())
	}
}

// Ctrl-C on "clusterluck serve 2>&1 | tee log" ends the reader of the log too.
func TestServeSurvivesClosedLogPipe(t *testing.T) {
	cmd := exec.Command(os.Args[0], "serve", "--port", "0", "--http", "off", "--cookie-file", cookieFile(t))
	cmd.Env = append(os.Environ(), testenv.NewHome(t).Env()...)
	log, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(log); lines.Scan() && !listens.MatchString(lines.Text()); {
	}
	_ = log.Close()
	_ = cmd.Process.Signal(os.Interrupt) // Wait reports a process that has ended already
	if err := cmd.Wait(); err != nil {
		t.Errorf("serve ended with %v, want a graceful shutdown", err)
	}
}
