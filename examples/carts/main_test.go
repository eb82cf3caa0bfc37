//go:build unix

package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

const token = "token-of-the-carts-test"

// TestMain lets the tests run the program as child processes.
func TestMain(m *testing.M) {
	if os.Getenv("CARTS_MAIN") != "" {
		main()
		os.Exit(0)
	}
	testenv.Main(m)
}

func TestCartsSurviveAShutdownAndACookieRotation(t *testing.T) {
	a := start(t, "a", "first-cookie-of-the-test")
	write(t, a.cookie, "second-cookie-of-the-test")
	a.Signal(t, syscall.SIGHUP)
	a.Match(t, "reloaded the cookies")
	b := start(t, "b", "second-cookie-of-the-test", "CLUSTERLUCK_MEET="+a.addr)
	for user := range 30 {
		a.expect(t, fmt.Sprintf("POST /carts/%d/tea", user), "200 1\n")
		b.expect(t, fmt.Sprintf("POST /carts/%d/tea", user), "200 2\n")
	}
	a.expect(t, "GET /cluster/metrics", `clusterluck_entities{kind="cart",state="active"}`)
	a.expect(t, "GET /cluster/metrics", "\ngo_goroutines ")

	a.Signal(t, syscall.SIGTERM)
	if err := a.Wait(); err != nil {
		t.Errorf("after SIGTERM: %v", err)
	}
	for user := range 30 {
		b.expect(t, fmt.Sprint("GET /carts/", user), `200 {"tea":2}`)
	}
}

// A process is one running instance of the service.
type process struct {
	*proc.Process
	cookie, url, addr string
}

// start starts a process on free loopback ports, and waits until it is ready.
func start(t *testing.T, id, cookie string, env ...string) *process {
	t.Helper()
	dir := t.TempDir()
	p := &process{cookie: filepath.Join(dir, "cookie")}
	write(t, p.cookie, cookie)
	write(t, filepath.Join(dir, "token"), token)
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(env, "CARTS_MAIN=1", "CLUSTERLUCK_ID="+id, "CLUSTERLUCK_PORT=0", "CLUSTERLUCK_HTTP=127.0.0.1:0",
		"CLUSTERLUCK_COOKIE_FILE="+p.cookie, "CLUSTERLUCK_HTTP_TOKEN_FILE="+filepath.Join(dir, "token"))
	p.Process = proc.New(t, cmd)
	m := p.Match(t, `serving http=(\S+) addr=(\S+)\n`)
	p.url, p.addr = "http://"+m[1], m[2]
	testenv.Await(t, 3*time.Minute, id+" to be ready", func() bool { return strings.HasPrefix(p.request(t, "GET /cluster/readyz"), "200 ") })
	return p
}

// request sends "METHOD PATH", and returns the status code and the body.
func (p *process) request(t *testing.T, line string) string {
	t.Helper()
	method, path, _ := strings.Cut(line, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, p.url+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(resp.StatusCode, " ", string(body))
}

func (p *process) expect(t *testing.T, line, want string) {
	t.Helper()
	if got := p.request(t, line); !strings.Contains(got, want) {
		t.Fatalf("%s = %q, want %q", line, got, want)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
