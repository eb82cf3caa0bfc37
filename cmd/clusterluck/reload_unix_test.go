//go:build unix

package main

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/transport"
)

// reload sends SIGHUP and returns what the node logs, up to the result for its cookies.
func (p *process) reload(t *testing.T) string {
	t.Helper()
	before := len(p.text())
	if err := p.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	for !strings.Contains(p.text()[before:], " cookies") {
		select {
		case <-p.cmd.Done():
			t.Fatalf("the node ended: %s", p.text())
		case <-time.After(time.Millisecond):
		}
	}
	return p.text()[before:]
}

func TestCommentIsNeverACookie(t *testing.T) {
	cookie := transport.NewCookie()
	path := secretFile(t, cookie+"\n"+comment+"\n")
	p := startServe(t, "--port", "0", "--http", "off", "--cookie-file", path)
	check := func(when string) {
		t.Helper()
		for key, want := range map[string]int{cookie: cli.ExitOK, comment: cli.ExitRefused} {
			if _, stderr, code := command(t, "", append(p.at(""), "--key", key, "status")...); code != want {
				t.Errorf("%s: status with %.5q exits %d, want %d: %s", when, key, code, want, stderr)
			}
		}
	}
	check("at the start")
	for text, want := range map[string]string{
		"\ufeff  " + comment + "\r\n" + cookie + "\r\n": "reloaded the cookies",
		comment + "\n": "only comments",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if log := p.reload(t); !strings.Contains(log, want) {
			t.Errorf("the node logs %q, want %q", log, want)
		}
		check("after SIGHUP")
	}
}

func tlsFlags(dir, name string) []string {
	return []string{
		"--tls-ca", filepath.Join(dir, "ca.pem"),
		"--tls-cert", filepath.Join(dir, name+".pem"), "--tls-key", filepath.Join(dir, name+".key"),
	}
}

func TestServeReloadsCertificates(t *testing.T) {
	cookie, live := cookieFile(t), t.TempDir()
	install := func(from string, files ...string) {
		t.Helper()
		for _, name := range files {
			data, err := os.ReadFile(filepath.Join(from, name))
			if err != nil || os.WriteFile(filepath.Join(live, name), data, 0o600) != nil {
				t.Fatal("cannot copy", name, err)
			}
		}
	}
	first, second := certificates(t, "a", "tool"), certificates(t, "a", "b", "tool")
	all := []string{"ca.pem", "a.pem", "a.key"}
	install(first, all...)
	node := []string{"--port", "0", "--http", "off", "--cookie-file", cookie}
	a := startServe(t, append(append(node, "--id", "a"), tlsFlags(live, "a")...)...)
	run := func(when, dir string, want int, args ...string) {
		t.Helper()
		if _, stderr, code := command(t, "", append(append(a.at(cookie), tlsFlags(dir, "tool")...), args...)...); code != want {
			t.Errorf("%s: %s exits %d, want %d: %s", when, args[0], code, want, stderr)
		}
	}

	expired := issue(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }, "a")
	for want, spoil := range map[string]func(){
		"does not match": func() { install(second, "a.pem") },
		"no such file":   func() { os.Remove(filepath.Join(live, "ca.pem")) },
		"valid only":     func() { install(expired, all...) },
		"clientAuth":     func() { install(issue(t, serverOnly, "a"), all...) },
	} {
		install(first, all...)
		spoil()
		if log := a.reload(t); !strings.Contains(log, "keeping the previous TLS") || !strings.Contains(log, want) {
			t.Errorf("the node logs %q, want a failure with %q", log, want)
		}
		run(want, first, cli.ExitOK, "status")
	}

	install(second, all...)
	if log := a.reload(t); !strings.Contains(log, "reloaded the TLS") {
		t.Errorf("the node logs %q", log)
	}
	run("old CA", first, cli.ExitRefused, "status")
	run("new CA", second, cli.ExitOK, "status")
	b := startServe(t, append(append(node, "--id", "b"), tlsFlags(second, "b")...)...)
	host, port, _ := strings.Cut(b.addr, ":")
	run("outgoing connection", second, cli.ExitOK, "meet", "b", host, port)
}

func serverOnly(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }

func TestCertificateWithoutClientAuthIsReported(t *testing.T) {
	cookie, dir := cookieFile(t), issue(t, serverOnly, "a")
	a := startServe(t, append(tlsFlags(dir, "a"), "--port", "0", "--http", "off", "--cookie-file", cookie)...)
	if !strings.Contains(a.text(), "clientAuth") {
		t.Errorf("the node logs %q", a.text())
	}
	_, stderr, code := command(t, "", append(append(a.at(cookie), tlsFlags(dir, "a")...), "status")...)
	if code != cli.ExitRefused || !strings.Contains(stderr, "clientAuth") {
		t.Errorf("status exits %d and prints %q", code, stderr)
	}
}
