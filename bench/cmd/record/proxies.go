package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/internal/golden"
)

// askTwemproxy uses the Redis protocol, which unlike memcached's allows an empty key.
func askTwemproxy(ctx context.Context, dir string, c golden.Case, keys []string) ([]int, error) {
	var config strings.Builder
	fmt.Fprintf(&config, "pool:\n  listen: %s\n  redis: true\n  distribution: ketama\n", filepath.Join(dir, "proxy.sock"))
	if c.Hash != "" {
		fmt.Fprintf(&config, "  hash: %s\n", c.Hash)
	}
	if c.Tag != "" {
		fmt.Fprintf(&config, "  hash_tag: %q\n", c.Tag)
	}
	if c.Down != nil {
		config.WriteString("  auto_eject_hosts: true\n  server_failure_limit: 1\n  server_retry_timeout: 3600000\n")
	}
	config.WriteString("  servers:\n")
	var servers stubs
	defer servers.close()
	for i, id := range c.Nodes {
		network, addr, server := "tcp", id, fmt.Sprintf("%s:%d", id, c.Weight(i))
		if c.Addrs != nil {
			addr = c.Addrs[i]
			server = fmt.Sprintf("%s:%d %s", addr, c.Weight(i), strings.TrimSuffix(id, ":11211"))
		} else if path, ok := strings.CutSuffix(id, ":"); ok {
			network, addr = "unix", filepath.Join(dir, filepath.Base(path))
			server = fmt.Sprintf("%s:%d", path, c.Weight(i))
		}
		config.WriteString("    - " + server + "\n")
		serve := func(l net.Listener) { serveRedis(l, i) }
		if c.Failed(i) {
			serve = hangUp
		}
		if err := servers.start(network, addr, serve); err != nil {
			return nil, err
		}
	}
	// By default, the statistics port listens on all addresses.
	conn, stop, err := startProxy(ctx, dir, config.String(), "nutcracker", "-c", "proxy.conf", "-a", "127.0.0.1", "-s", "25002", "-o", "/dev/stderr")
	if err != nil {
		return nil, err
	}
	defer stop()
	r := bufio.NewReader(conn)
	if err := ejectFailed(conn, r, len(c.Down)); err != nil {
		return nil, err
	}
	go func() {
		w := bufio.NewWriter(conn)
		for _, key := range keys {
			fmt.Fprintf(w, "*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n", len(key), key)
		}
		w.Flush() // a failure also ends the reads below
	}()
	return each(keys, func(string) (int, error) {
		line, err := r.ReadString('\n')
		if err != nil {
			return 0, err
		}
		return strconv.Atoi(strings.Trim(line, ":\r\n"))
	})
}

// ejectFailed sends requests to twemproxy until n of them have failed. Each failure
// ejects one server.
func ejectFailed(w io.Writer, r *bufio.Reader, n int) error {
	for _, key := range golden.Keys(true) {
		if n == 0 {
			return nil
		}
		fmt.Fprintf(w, "*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n", len(key), key)
		line, err := r.ReadString('\n')
		if err != nil {
			return err
		}
		if strings.HasPrefix(line, "-") {
			n--
		}
	}
	return fmt.Errorf("%d failed servers received no request", n)
}

// hangUp closes every connection, as a failed server.
func hangUp(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		conn.Close()
	}
}

// serveRedis answers every GET with the integer n.
func serveRedis(l net.Listener, n int) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			const linesPerGet = 5
			for i, s := 1, bufio.NewScanner(conn); s.Scan(); i++ {
				if i%linesPerGet == 0 {
					fmt.Fprintf(conn, ":%d\r\n", n)
				}
			}
		}()
	}
}

const nginxConfig = `daemon off;
master_process off;
pid nginx.pid;
events {}
http {
	access_log off;
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
	upstream pool {
		hash $http_key consistent;
		%s
		keepalive 100;
	}
	server {
		listen unix:proxy.sock;
		keepalive_requests 1000000;
		location / {
			proxy_pass http://pool;
			proxy_next_upstream off;
			proxy_http_version 1.1;
			proxy_set_header Connection "";
		}
	}
}
`

func askNginx(ctx context.Context, dir string, c golden.Case, keys []string) ([]int, error) {
	var upstream strings.Builder
	var servers stubs
	defer servers.close()
	for i, id := range c.Nodes {
		if c.Failed(i) {
			fmt.Fprintf(&upstream, "server %s weight=%d down;\n", id, c.Weight(i))
			continue
		}
		fmt.Fprintf(&upstream, "server %s weight=%d;\n", id, c.Weight(i))
		network, addr := "tcp", id
		if strings.HasPrefix(strings.ToLower(id), "unix:") {
			network, addr = "unix", filepath.Join(dir, id[len("unix:"):])
		} else if !strings.Contains(id, ":") {
			addr += ":80"
		}
		answer := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, i) })
		if err := servers.start(network, addr, func(l net.Listener) { http.Serve(l, answer) }); err != nil {
			return nil, err
		}
	}
	conn, stop, err := startProxy(ctx, dir, fmt.Sprintf(nginxConfig, upstream.String()), "nginx", "-p", dir, "-c", "proxy.conf", "-e", "stderr")
	if err != nil {
		return nil, err
	}
	defer stop()
	r := bufio.NewReader(conn)
	get := func(key string) (int, error) {
		if _, err := fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: pool\r\nKey: %s\r\n\r\n", key); err != nil {
			return 0, err
		}
		resp, err := http.ReadResponse(r, nil)
		if err != nil {
			return 0, err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			return 0, err
		}
		return strconv.Atoi(string(body))
	}
	return each(keys, func(key string) (int, error) {
		if key != "" {
			return get(key)
		}
		// The empty key has no owner if repeated requests reach different servers.
		owners, err := each(make([]string, 2*len(c.Nodes)), get)
		if err != nil || slices.Min(owners) != slices.Max(owners) {
			return -1, err
		}
		return owners[0], nil
	})
}

// startProxy writes proxy.conf, runs a proxy in dir, and connects to it at
// proxy.sock. The function stop closes the connection and ends the process.
func startProxy(ctx context.Context, dir, config, program string, args ...string) (conn net.Conn, stop func(), err error) {
	if err := os.WriteFile(filepath.Join(dir, "proxy.conf"), []byte(config), 0o666); err != nil {
		return nil, nil, err
	}
	if _, err := exec.LookPath(program); err != nil {
		program = "/usr/sbin/" + program // not on the PATH of ordinary users
	}
	ctx, cancel := context.WithCancel(ctx)
	var log bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stderr = dir, &log
	if err := cmd.Start(); err != nil {
		cancel()
		return nil, nil, err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	socket := filepath.Join(dir, "proxy.sock")
	for {
		if conn, err := net.Dial("unix", socket); err == nil {
			return conn, func() { conn.Close(); cancel(); <-exited; os.Remove(socket) }, nil
		}
		select {
		case err := <-exited:
			cancel()
			return nil, nil, fmt.Errorf("%s exited: %v: %s", program, err, &log)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// stubs holds the listeners of the servers behind a proxy or a client.
type stubs []net.Listener

// start listens at addr and calls serve in a goroutine. It fails if the address
// is in use, so that no request reaches another program's server.
func (s *stubs) start(network, addr string, serve func(net.Listener)) error {
	l, err := net.Listen(network, addr)
	if err != nil {
		return err
	}
	*s = append(*s, l)
	go serve(l)
	return nil
}

func (s *stubs) close() {
	for _, l := range *s {
		l.Close()
	}
}
