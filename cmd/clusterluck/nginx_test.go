//go:build browser && unix

package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// The manual's configuration must publish a node only to clients that have its token.
func TestNginxConfigurationOfTheManual(t *testing.T) {
	block := regexp.MustCompile("(?s)```nginx\n(.*?)```").FindStringSubmatch(deployed(t, "../docs/how-to/secure-a-cluster.md"))
	if block == nil {
		t.Fatal("the manual has no nginx configuration")
	}
	for _, tt := range []struct {
		name          string
		flags         []string
		without, with int // the statuses of requests without and with the token
	}{
		{"node without a token", nil, 403, 403},
		{"node with a token", []string{"--http-token-file", tokenFile(t)}, 401, 200},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n := startServe(t, append(tt.flags, "--id", "a", "--port", "0", "--http", "127.0.0.1:0", "--cookie-file", cookieFile(t))...)
			upstream, _, _ := strings.Cut(n.page, "/ui")
			// HTTP/1.1 is the default from nginx 1.29.7 on. The node cannot recognize such a proxy.
			proxy := startNginx(t, "proxy_http_version 1.1;"+strings.Replace(block[1], "http://127.0.0.1:7080", upstream, 1))
			for _, path := range []string{"ui", "metrics", "api/v1/state", "api/v1/events"} {
				for authorization, want := range map[string]int{"": tt.without, "Bearer " + pageToken: tt.with} {
					r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, proxy+"/cluster/"+path, nil)
					r.Host = "localhost"
					r.Header.Set("Authorization", authorization)
					w, err := http.DefaultClient.Do(r)
					if err != nil {
						t.Fatal(err)
					}
					if w.Body.Close(); w.StatusCode != want {
						t.Errorf("%s with authorization %q: got %d, want %d", path, authorization, w.StatusCode, want)
					}
				}
			}
		})
	}
}

// startNginx starts nginx with the directives of one server, and returns its URL.
func startNginx(t *testing.T, directives string) string {
	t.Helper()
	path, err := exec.LookPath("nginx")
	if err != nil {
		path = "/usr/sbin/nginx"
	}
	var listen net.ListenConfig
	listen.SetMultipathTCP(false) // nginx resets the connections of an inherited MPTCP socket
	l, err := listen.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	socket, err := l.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	group, err := user.LookupGroupId("0") // some builds default to a group that does not exist
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	config := fmt.Sprintf(`user root %s; daemon off; pid pid; events {}
http { access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server { listen %s; %s } }`, group.Name, l.Addr(), directives)
	if err := os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), path, "-e", "stderr", "-p", dir, "-c", "nginx.conf")
	// nginx inherits the listening socket, so there is no race for the port and no wait.
	cmd.Env, cmd.ExtraFiles, cmd.Stderr = append(os.Environ(), "NGINX=3;"), []*os.File{socket}, t.Output()
	// Without a master process, nginx 1.22 crashes on an inherited socket. The master stops its worker.
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	return "http://" + l.Addr().String()
}
