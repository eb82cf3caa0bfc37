package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

func TestLimitEndsWithItsWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Config{Strict: true}.Start(t, limiter)
		get := func(want int, wantRetryAfter string) {
			t.Helper()
			w := httptest.NewRecorder()
			handler(env.Node()).ServeHTTP(w, httptest.NewRequest("GET", "/user:42", nil))
			if retryAfter := w.Header().Get("Retry-After"); w.Code != want || retryAfter != wantRetryAfter {
				t.Errorf("got %d with Retry-After %q, want %d with %q", w.Code, retryAfter, want, wantRetryAfter)
			}
		}
		for range limit {
			get(http.StatusOK, "")
		}
		env.Advance(period - 9500*time.Millisecond)
		get(http.StatusTooManyRequests, "10")
		env.Advance(10 * time.Second)
		get(http.StatusOK, "")
	})
}

func TestRequestsEndInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The kind has no host, so every call waits.
		node := clustertest.New(t, 1).Nodes()[0]
		for _, r := range []*http.Request{
			httptest.NewRequest("GET", "/ada", nil),
		} {
			w, begin := httptest.NewRecorder(), time.Now()
			handler(node).ServeHTTP(w, r)
			if waited := time.Since(begin); waited > callTimeout {
				t.Errorf("%s took %v, want at most %v", r.URL, waited, callTimeout)
			}
			const want = "503 try again later\n"
			if got := fmt.Sprint(w.Code, " ", w.Body); got != want {
				t.Errorf("%s = %q, want %q", r.URL, got, want)
			}
		}
	})
}
