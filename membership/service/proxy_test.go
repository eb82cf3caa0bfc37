package service_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
)

// The requests of a reverse proxy that adds no header look like those of this test.
func TestPageBesideTheProgramsRoutesNeedsAToken(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ready, done := make(chan struct{}), make(chan error, 1)
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		done <- service.Run(ctx, service.Config{
			Node:     membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie(), Logger: slog.New(slog.DiscardHandler)},
			Listener: listener,
			Handler:  func(*membership.Cluster) http.Handler { return http.NotFoundHandler() },
			OnReady:  func(*membership.Cluster) { close(ready) },
		})
	}()
	select {
	case <-ready:
	case err := <-done:
		t.Fatal(err)
	}
	defer func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()

	for path, want := range map[string]int{
		"/shop": 404, "/cluster/healthz": 200, "/cluster/readyz": 200,
		"/cluster": 401, "/cluster/ui": 401, "/cluster/metrics": 401, "/cluster/api/v1/state": 401,
	} {
		response, err := http.Get("http://" + listener.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode != want || want == 401 && !strings.Contains(string(body), "Config.Token") {
			t.Errorf("GET %s = %d %q, want %d", path, response.StatusCode, body, want)
		}
	}
}
