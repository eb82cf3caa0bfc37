package clusterhttp_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// HTTP/2 resets a stream at its write deadline, even if no write is in progress.
func TestIdleStreamSurvivesOverHTTP2(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		c := clustertest.New(t, 1)
		h, err := clusterhttp.New(c.Nodes()[0], clusterhttp.Config{GuardedByCaller: true})
		if err != nil {
			t.Fatal(err)
		}
		l, err := c.Network().Host("web").Listen("web:80")
		if err != nil {
			t.Fatal(err)
		}
		var http2 http.Protocols
		http2.SetUnencryptedHTTP2(true)
		server := &http.Server{Handler: h, Protocols: &http2}
		go server.Serve(l)
		defer server.Close()
		client := &http.Client{Transport: &http.Transport{
			Protocols: &http2,
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
				return c.Network().Host("client").Dial(ctx, addr)
			},
		}}
		w, err := client.Get("http://web/api/v1/events")
		if err != nil {
			t.Fatal(err)
		}
		defer w.Body.Close()
		const idle = 5 * time.Minute
		start := time.Now()
		defer time.AfterFunc(idle, func() { server.Close() }).Stop()
		if _, err := io.Copy(io.Discard, w.Body); time.Since(start) < idle {
			t.Errorf("the stream ended after %v with %v, want it to last %v", time.Since(start), err, idle)
		}
	})
}

// A client reuses the connection after the header of a reply to HEAD, so the handler must return.
func TestHeadReturnsOnEveryRoute(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		h, err := clusterhttp.New(clustertest.New(t, 1).Nodes()[0], clusterhttp.Config{GuardedByCaller: true})
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{"/api/v1/events", "/api/v1/history", "/api/v1/state", "/api/v1/ring", "/ui", "/healthz"} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodHead, path, nil))
			if ctx.Err() != nil || w.Code != http.StatusOK || w.Header().Get("Content-Type") == "" {
				t.Errorf("HEAD %s: status %d, header %q, context error %v", path, w.Code, w.Header(), ctx.Err())
			}
			cancel()
		}
	})
}
