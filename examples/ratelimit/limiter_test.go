package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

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
