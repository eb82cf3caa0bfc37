package clusterhttp_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/clustertest"
)

// HTTP/2 resets a stream at its write deadline, even if no write is in progress.
func TestIdleStreamSurvivesOverHTTP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
