package compat_test

import (
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
)

// A balancer is a reverse proxy. It sends requests for the same path
// to the same backend, unless that backend is overloaded or unhealthy.
type balancer struct {
	bounded  *hashring.Bounded
	backends map[string]*url.URL // by node ID
}

func (b *balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	lease, ok := b.bounded.Acquire(r.URL.Path)
	if !ok {
		http.Error(w, "no healthy backend", http.StatusServiceUnavailable)
		return
	}
	defer lease.Release() // after the whole response has been copied
	proxy := httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(b.backends[lease.Node])
		r.SetXForwarded()
	}}
	proxy.ServeHTTP(w, r)
}

// check probes every backend once. Call it periodically.
func (b *balancer) check() {
	client := http.Client{Timeout: 5 * time.Second}
	for id, backend := range b.backends {
		resp, err := client.Get(backend.JoinPath("healthz").String())
		b.bounded.SetHealthy(id, err == nil && resp.StatusCode == http.StatusOK)
		if err == nil {
			resp.Body.Close()
		}
	}
}

// A reverse proxy with bounded loads skips a backend while its health check fails.
func Example_reverseProxy() {
	b := &balancer{backends: map[string]*url.URL{}}
	failing := map[string]*atomic.Bool{"a": {}, "b": {}, "c": {}}
	for id, fails := range failing {
		backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if fails.Load() {
				w.WriteHeader(http.StatusInternalServerError)
			}
			fmt.Fprint(w, id)
		}))
		defer backend.Close()
		b.backends[id] = &url.URL{Scheme: "http", Host: backend.Listener.Addr().String()}
	}
	ring, err := hashring.FromIDs("a", "b", "c")
	if err != nil {
		log.Fatal(err)
	}
	if b.bounded, err = hashring.NewBounded(ring, 1.25); err != nil {
		log.Fatal(err)
	}

	// show prints the backend of each of 12 paths, or the status if a request fails.
	show := func(when string) {
		b.check()
		var answers []string
		for i := range 12 {
			w := httptest.NewRecorder()
			b.ServeHTTP(w, httptest.NewRequest("GET", fmt.Sprint("/page/", i), nil))
			answer := w.Body.String()
			if w.Code != http.StatusOK {
				answer = fmt.Sprint(w.Code)
			}
			answers = append(answers, answer)
		}
		fmt.Println(answers, when)
	}
	show("all are healthy")
	failing["b"].Store(true)
	show("b fails")
	failing["b"].Store(false)
	show("b has recovered")
	for _, fails := range failing {
		fails.Store(true)
	}
	show("all fail")
	fmt.Println(b.bounded.Total(), "leases remain")
	// Output:
	// [a c c b b c c c c c a a] all are healthy
	// [a c c c c c c c c c a a] b fails
	// [a c c b b c c c c c a a] b has recovered
	// [503 503 503 503 503 503 503 503 503 503 503 503] all fail
	// 0 leases remain
}
