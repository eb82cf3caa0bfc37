// Package stage runs nodes as child processes that can be killed and restarted. Each child
// exits when its standard input closes, so none outlives the parent, however the parent
// ends.
package stage

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/counter"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/lan"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/visits"
	"github.com/clusterluck/clusterluck/membership"
)

// CookieEnv is the environment variable that passes the cookie to a child, which keeps it
// out of the process list.
const CookieEnv = "CLUSTERLUCK_STAGE_COOKIE"

// A Setup is the configuration of a child process, passed as JSON on its command line.
type Setup struct {
	ID   string   `json:"id"`
	Addr string   `json:"addr"` // the address to listen on
	Dir  string   `json:"dir"`
	Join []string `json:"join,omitempty"`
	Page bool     `json:"page,omitempty"` // serve the live page too

	Visits bool `json:"visits,omitempty"` // run the gateway of package visits

	Profile membership.Profile `json:"profile,omitempty"`
	Relay   string             `json:"relay,omitempty"` // the relay to dial through; see [lan.Through]
	Log     string             `json:"log,omitempty"`   // the file to append the node's log to
	TLS     string             `json:"tls,omitempty"`   // directory with ca.pem, node.pem and node.key
}

// config returns the configuration of the node.
func (s Setup) config(cookie string) (membership.Config, error) {
	c := membership.Config{
		ID: s.ID, Addr: s.Addr, Dir: s.Dir, Join: s.Join, Cookie: cookie, Profile: s.Profile,
		Network: lan.Through(s.Relay, s.ID),
	}
	if s.TLS != "" {
		var err error
		if c.TLS, err = loadTLS(s.TLS); err != nil {
			return c, err
		}
	}
	if s.Log == "" {
		return c, nil
	}
	f, err := os.OpenFile(s.Log, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	c.Logger = slog.New(slog.NewTextHandler(f, nil)) // the file stays open until the process exits
	return c, err
}

// loadTLS returns the mutual TLS configuration for Setup.TLS.
func loadTLS(dir string) (*tls.Config, error) {
	cert, certErr := tls.LoadX509KeyPair(filepath.Join(dir, "node.pem"), filepath.Join(dir, "node.key"))
	ca, caErr := os.ReadFile(filepath.Join(dir, "ca.pem"))
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca) // without a certificate, every handshake fails
	return &tls.Config{
		Certificates: []tls.Certificate{cert}, RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
	}, errors.Join(certErr, caErr)
}

// A Ready is the message that a child prints once its node is listening.
type Ready struct {
	Addr string `json:"addr"`
	Page string `json:"page,omitempty"`
}

var errNoCookie = errors.New("this command is internal to demo, soak and chaos")

// A PageFunc serves the live page of a node, and returns its address.
type PageFunc func(ctx context.Context, c *membership.Cluster) (url string, err error)

// Play is the main function of a child process. It runs the node that setup describes
// until in is closed.
func Play(ctx context.Context, setup string, cookie string, in io.Reader, out io.Writer, page PageFunc) error {
	if cookie == "" {
		return errNoCookie
	}
	var s Setup
	if err := json.Unmarshal([]byte(setup), &s); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, in)
	}()
	config, err := s.config(cookie)
	if err != nil {
		return err
	}
	c, err := membership.Start(ctx, config)
	if err != nil {
		return err
	}
	defer c.Close()
	server, err := counter.Start(c.Kernel(), s.Dir)
	if err != nil {
		return err
	}
	defer server.Stop(context.WithoutCancel(ctx)) // closes the counter's file
	if s.Visits {
		if err := visits.Start(c); err != nil {
			return err
		}
	}
	r := Ready{Addr: c.Addr()}
	if s.Page && page != nil {
		if r.Page, err = page(ctx, c); err != nil {
			return err
		}
	}
	if err := json.NewEncoder(out).Encode(r); err != nil {
		return err
	}
	<-c.Kernel().Done() // the kernel also closes when ctx ends
	if ctx.Err() == nil {
		return errors.New("the node stopped unexpectedly")
	}
	return nil
}

// A Stage starts and stops the child processes.
type Stage struct {
	Command func(setup string) *exec.Cmd // returns a command that runs [Play]
	Cookie  string
	Dir     string // the parent of the nodes' directories
}

// A Node is a node that runs in a child process.
type Node struct {
	ID    string
	Addr  string // the address that it listens on
	Page  string // address of its live page, if it has one
	setup Setup
	stage *Stage
	host  *lan.Host // nil means this machine's own network
	mu    sync.Mutex
	life  *life // nil while it is not running
}

// A life is one process of a node.
type life struct {
	cmd   *exec.Cmd
	stdin io.Closer
	said  *tail
	gone  chan struct{} // closed when the process has exited
}

// readyMax is the time limit for a process to start listening.
const readyMax = 20 * time.Second

// Start starts a node with the given seeds. A demo node also serves the live page and the
// gateway of package visits.
func (s *Stage) Start(id string, demo bool, join ...string) (*Node, error) {
	return s.StartOn(nil, Setup{ID: id, Addr: "127.0.0.1:0", Join: join, Page: demo, Visits: demo})
}

// Folder returns the data directory of a node.
func (s *Stage) Folder(id string) string { return filepath.Join(s.Dir, id) }

// StartOn starts a node on a host, or on loopback if host is nil.
func (s *Stage) StartOn(host *lan.Host, setup Setup) (*Node, error) {
	setup.Dir = s.Folder(setup.ID)
	if host != nil {
		setup.Addr, setup.Relay = host.Addr, host.Relay
	}
	n := &Node{ID: setup.ID, setup: setup, stage: s, host: host}
	return n, n.Start()
}

// Start starts the node's process. After a restart it has the same data directory and
// address.
func (n *Node) Start() error {
	setup, err := json.Marshal(n.setup)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(n.setup.Dir, 0o700); err != nil {
		return err
	}
	cmd := n.stage.Command(string(setup))
	cmd.Env = append(os.Environ(), CookieEnv+"="+n.stage.Cookie)
	l := &life{cmd: cmd, said: new(tail), gone: make(chan struct{})}
	cmd.Stderr = l.said
	if l.stdin, err = cmd.StdinPipe(); err != nil {
		return err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if n.host == nil {
		err = cmd.Start()
	} else {
		lan.Bind(cmd)
		n.host.Do(func() { err = cmd.Start() })
	}
	if err != nil {
		return err
	}
	late := time.AfterFunc(readyMax, func() { _ = cmd.Process.Kill() })
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if !late.Stop() {
		err = fmt.Errorf("not listening after %v", readyMax)
	}
	go l.await()
	n.mu.Lock()
	n.life = l
	n.mu.Unlock()
	var r Ready
	if err == nil {
		err = json.Unmarshal([]byte(line), &r)
	}
	if err != nil {
		n.Kill()
		return fmt.Errorf("node %s failed to start: %w%s", n.ID, err, l.said)
	}
	if n.Addr == "" { // set only once, since other goroutines read it
		n.Addr, n.setup.Addr = r.Addr, r.Addr
	}
	n.Page = r.Page
	return nil
}

// await waits for the process to exit, and closes l.gone.
func (l *life) await() {
	defer close(l.gone)
	_ = l.cmd.Wait() // it was killed, or has reported its error on stderr
}

// PID returns the process ID, or 0 if the node is not running.
func (n *Node) PID() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.life == nil {
		return 0
	}
	return n.life.cmd.Process.Pid
}

// Died reports whether the process has exited unexpectedly, and returns its exit status
// and last output.
func (n *Node) Died() (last string, died bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.life == nil {
		return "", false
	}
	select {
	case <-n.life.gone:
		return n.life.cmd.ProcessState.String() + n.life.said.String(), true
	default:
		return "", false
	}
}

// Kill kills the process, as kill -9 does, and waits for it to exit.
func (n *Node) Kill() { n.end(true) }

// Stop shuts the node down gracefully, and waits for the process to exit.
func (n *Node) Stop() { n.end(false) }

func (n *Node) end(kill bool) {
	n.mu.Lock()
	l := n.life
	n.life = nil
	n.mu.Unlock()
	if l == nil {
		return
	}
	if kill {
		_ = l.cmd.Process.Kill()
	}
	_ = l.stdin.Close()
	late := time.AfterFunc(readyMax, func() { _ = l.cmd.Process.Kill() })
	defer late.Stop()
	<-l.gone
}

// tail keeps the last 2 KiB of a process's output.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	const most = 2 << 10
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-most):]
	return len(p), nil
}

// String returns the output as a suffix for an error message, or "" if there is none.
func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.text) == 0 {
		return ""
	}
	return "; its output: " + strings.TrimSpace(string(t.text))
}
