package main

import (
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/transport"
)

// at returns the flags that connect to the process's node.
func (p *process) at(cookieFile string) []string {
	host, port, _ := strings.Cut(p.addr, ":")
	return []string{"-H", host, "-p", port, "--cookie-file", cookieFile}
}

// Without flags, serve generates a cookie that the same user's other commands find, and
// that no other user can read.
func TestServeNeedsNoFlags(t *testing.T) {
	p := startServe(t, "--port", "0")
	path := filepath.Join(p.config, "clusterluck", "cookie")
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != testenv.PrivateMode() {
		t.Fatalf("the cookie file is %v, %v", info, err)
	}
	if stdout, stderr, code := command(t, "", append(p.at(path), "status")...); code != 0 || !strings.Contains(stdout, p.addr) {
		t.Errorf("status exits %d and prints %s%s", code, stdout, stderr)
	}
	w, err := http.Get(strings.TrimSuffix(p.page, "/ui") + "/readyz")
	if err != nil {
		t.Fatal(err)
	}
	defer w.Body.Close()
	if body, _ := io.ReadAll(w.Body); string(body) != "ready\n" {
		t.Errorf("/readyz returned %q", body)
	}
}

// Remote access to the page needs the token. The token is written to a private file, and
// not to the log.
func TestServeKeepsTheTokenOutOfTheLog(t *testing.T) {
	dir := t.TempDir()
	p := startServe(t, "--port", "0", "--http", "0.0.0.0:0", "--cookie-file", cookieFile(t), "--data-dir", dir)
	path := filepath.Join(dir, "page-token")
	data, err := os.ReadFile(path)
	token := strings.TrimSpace(string(data))
	if err != nil || len(token) < 16 || strings.Contains(p.text(), token) || !strings.Contains(p.text(), path) {
		t.Fatalf("token %q, %v; output: %s", token, err, p.text())
	}
	if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("the file of the token has mode %v, %v", info.Mode(), err)
	}
	_, port, _ := net.SplitHostPort(strings.TrimPrefix(strings.TrimSuffix(p.page, "/ui?token=TOKEN,"), "http://"))
	for query, want := range map[string]int{"": 401, "?token=" + token: 303} {
		client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
		w, err := client.Get("http://127.0.0.1:" + port + "/ui" + query)
		if err != nil {
			t.Fatal(err)
		}
		if _ = w.Body.Close(); w.StatusCode != want {
			t.Errorf("/ui%s returned %d, want %d", query, w.StatusCode, want)
		}
	}
}

func TestServeErrorsSuggestRemedy(t *testing.T) {
	used, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer used.Close()
	taken := used.Addr().String()
	_, port, _ := strings.Cut(taken, ":")
	folder, cookie := t.TempDir(), cookieFile(t)
	write := func(name, text string) string {
		path := filepath.Join(folder, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	tests := []struct {
		name string
		args []string
		code int
		says string
	}{
		{"a port that is taken", []string{"--port", port}, cli.ExitUsage, taken + " is in use, perhaps by another node: choose a different --port"},
		{"a page where somebody listens", []string{"--http", taken}, cli.ExitUsage, "choose a different address, or off"},
		{"an address of another machine", []string{"--host", "192.0.2.1"}, cli.ExitUsage, "set --host to an address of this machine"},
		{"an advertised port out of range", []string{"--advertise", "127.0.0.1:70220"}, cli.ExitUsage, "want a host or host:port"},
		{"an advertised URL", []string{"--advertise", "tcp://127.0.0.1:7022"}, cli.ExitUsage, "want a host or host:port"},
		{"a negative minimum", []string{"--min-members", "-1"}, cli.ExitUsage, "MinMembers"},
		{"a data directory that is a file", []string{"--data-dir", write("file", "")}, cli.ExitUsage, "--data-dir"},
		{"no cookie file", []string{"--cookie-file", "/nowhere/cookie"}, cli.ExitNotFound, "/nowhere/cookie"},
		{"an empty cookie file", []string{"--cookie-file", write("empty", "\n")}, cli.ExitUsage, "is empty"},
		{"a weak cookie", []string{"--cookie-file", write("weak", "short")}, cli.ExitUsage, "--allow-weak-cookie"},
		{"no cookie for all the world", []string{"--insecure", "--cookie-file", "", "--host", "0.0.0.0"}, cli.ExitUsage, "use a cookie, or a loopback --host"},
		{"a layout that is none", []string{"--layout", "v7"}, cli.ExitUsage, "want v1 or clusterluck"},
		{"a member without a port", []string{"--meet", "b@10.0.0.7"}, cli.ExitUsage, "want a host and a port"},
		{"a short token", []string{"--http-token-file", write("token", "short")}, cli.ExitUsage, "at least 16"},
		{"a token of two lines", []string{"--http-token-file", write("tokens", "0123456789abcdef\n0123456789abcdef\n")}, cli.ExitUsage, "must contain a single token"},
		{"a certificate without its key", []string{"--tls-cert", cookie}, cli.ExitUsage, "must be used together"},
		{"nothing to show to others", []string{"--tls-ca", certificates(t, "a") + "/ca.pem"}, cli.ExitUsage, "set --tls-cert"},
		{"a negative retention time", []string{"--forget-after", "-1m"}, cli.ExitUsage, "--forget-after: got -1m0s, want 0 or more"},
		{"a negative eviction time", []string{"--evict-after", "-1m"}, cli.ExitUsage, "--evict-after: got -1m0s, want 0 or more"},
		{"a log that is none", []string{"--log-format", "xml"}, cli.ExitUsage, "want text or json"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			args := append([]string{"serve", "--port", "0", "--http", "127.0.0.1:0", "--cookie-file", cookie}, tt.args...)
			_, stderr, code := command(t, "", args...)
			if code != tt.code || !strings.Contains(stderr, tt.says) {
				t.Errorf("exits %d and prints %q, want %d and %q", code, stderr, tt.code, tt.says)
			}
		})
	}
}

// newCookie prepends a new cookie to a cookie file.
func newCookie(t *testing.T, path string) {
	t.Helper()
	old, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, append([]byte(transport.NewCookie()+"\n"), old...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// With --port 0, the advertised address must have the port that was actually bound.
func TestServeAdvertisesBoundPort(t *testing.T) {
	for advertise, want := range map[string]string{"db.example": "db.example", "[::1]": "::1"} {
		p := startServe(t, "--port", "0", "--http", "off", "--cookie-file", cookieFile(t), "--advertise", advertise)
		if host, port, _ := net.SplitHostPort(p.addr); host != want || port == "0" {
			t.Errorf("others are to dial %s, want %s and a port", p.addr, want)
		}
	}
}

func TestServeAdvertisesGivenPort(t *testing.T) {
	for _, advertise := range []string{"127.0.0.1:17022", "[::1]:17022"} {
		p := startServe(t, "--port", "0", "--http", "off", "--cookie-file", cookieFile(t), "--advertise", advertise)
		if p.addr != advertise {
			t.Errorf("the node advertises %s, want %s", p.addr, advertise)
		}
	}
}

func TestServeBelowMinMembersIsNotReady(t *testing.T) {
	p := startServe(t, "--port", "0", "--http", "127.0.0.1:0", "--cookie-file", cookieFile(t), "--min-members", "2")
	for _, path := range []string{"/readyz", "/api/v1/owners?key=k"} {
		w, err := http.Get(strings.TrimSuffix(p.page, "/ui") + path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(w.Body)
		w.Body.Close()
		if w.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), "too few live members") {
			t.Errorf("%s: got %d %q, want 503 and the reason", path, w.StatusCode, body)
		}
	}
}
