// Package stage runs nodes as processes of their own, to be killed and started again. The
// processes end with the one that started them, whatever ended it: they read its pipe.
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

// CookieEnv is how a process gets the cookie: nobody else sees it there.
const CookieEnv = "CLUSTERLUCK_STAGE_COOKIE"

// A Setup is what a process is told on its command line, as JSON.
type Setup struct {
	ID   string   `json:"id"`
	Addr string   `json:"addr"` // to listen on
	Dir  string   `json:"dir"`
	Join []string `json:"join,omitempty"`
	Page bool     `json:"page,omitempty"` // serve the live page too

	Visits bool `json:"visits,omitempty"` // run the gateway of package visits

	Profile membership.Profile `json:"profile,omitempty"`
	Relay   string             `json:"relay,omitempty"` // to dial through: see [lan.Through]
	Log     string             `json:"log,omitempty"`   // file that the node's log is added to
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
	c.Logger = slog.New(slog.NewTextHandler(f, nil)) // the file is open as long as the process is there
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

// A Ready is what a process says when its node listens.
type Ready struct {
	Addr string `json:"addr"`
	Page string `json:"page,omitempty"`
}

var errNoCookie = errors.New("this command is internal to demo, soak and chaos")

// A PageFunc serves the live page of a node, and returns its address.
type PageFunc func(ctx context.Context, c *membership.Cluster) (url string, err error)

// Play is such a process: it runs the node that setup describes until in ends.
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
	if err := counter.Start(c.Kernel(), s.Dir); err != nil {
		return err
	}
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
	<-c.Kernel().Done() // it ends with ctx, too
	if ctx.Err() == nil {
		return errors.New("the node stopped unexpectedly")
	}
	return nil
}

// A Stage starts the processes, and ends them.
type Stage struct {
	Command func(setup string) *exec.Cmd // runs [Play]
	Cookie  string
	Dir     string // of all nodes
}

// A Node is a process that runs a node.
type Node struct {
	ID    string
	Addr  string // of its node
	Page  string // address of its live page, if it has one
	setup Setup
	stage *Stage
	host  *lan.Host // nil: this machine as it is
	mu    sync.Mutex
	life  *life // nil while it does not run
}

// A life is one process of a node.
type life struct {
	cmd   *exec.Cmd
	stdin io.Closer
	said  *tail
	gone  chan struct{} // closed when it has ended
}

// readyMax is how long a process may take to listen.
const readyMax = 20 * time.Second

// Start starts a node with the given seeds. A demo node also serves the live page and the
// gateway of package visits.
func (s *Stage) Start(id string, demo bool, join ...string) (*Node, error) {
	return s.StartOn(nil, Setup{ID: id, Addr: "127.0.0.1:0", Join: join, Page: demo, Visits: demo})
}

// Folder returns where a node has its disk.
func (s *Stage) Folder(id string) string { return filepath.Join(s.Dir, id) }

// StartOn starts a node on a host, in its folder. Without a host it is on loopback.
func (s *Stage) StartOn(host *lan.Host, setup Setup) (*Node, error) {
	setup.Dir = s.Folder(setup.ID)
	if host != nil {
		setup.Addr, setup.Relay = host.Addr, host.Relay
	}
	n := &Node{ID: setup.ID, setup: setup, stage: s, host: host}
	return n, n.Start()
}

// Start starts the process again, with the disk and the address that it had.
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
	if n.Addr == "" { // it stays the same, and others read it meanwhile
		n.Addr, n.setup.Addr = r.Addr, r.Addr
	}
	n.Page = r.Page
	return nil
}

// await waits for the end of the process, which has written all that is read of it.
func (l *life) await() {
	defer close(l.gone)
	_ = l.cmd.Wait() // it was killed, or says on stderr what is wrong
}

// PID returns the id of the process, 0 if it does not run.
func (n *Node) PID() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.life == nil {
		return 0
	}
	return n.life.cmd.Process.Pid
}

// Died reports whether the process has ended though nobody ended it, and what it said.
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

// Kill ends the process at once, as kill -9 does, and returns when it is gone.
func (n *Node) Kill() { n.end(true) }

// Stop has the node say farewell, and returns when the process is gone.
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

// tail keeps the last that a process wrote.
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

// String returns the text, after a separator.
func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.text) == 0 {
		return ""
	}
	return "; its output: " + strings.TrimSpace(string(t.text))
}
