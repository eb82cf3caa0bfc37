package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

func TestRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Config{Strict: true}.Start(t, carts)
		entitytest.Seed(env, carts, "user:42", Cart{Items: map[string]int{"tea": 2}})
		handler := routes(env.Node())
		for _, step := range []struct{ method, path, want string }{
			{"POST", "/carts/user:42/tea", "200 3"},
			{"POST", "/carts/user:42/milk", "200 1"},
			{"POST", "/carts/user:42/%ff", "400 invalid item"},
			{"GET", "/carts/user:42", `200 {"milk":1,"tea":3}`},
			{"GET", "/carts/" + strings.Repeat("k", 513), "400 invalid user"},
		} {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(step.method, step.path, nil))
			if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, step.want) {
				t.Errorf("%s %s = %q, want %q", step.method, step.path, got, step.want)
			}
		}
	})
}

func TestRequestsEndInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The kind has no host, so every call waits.
		node := clustertest.New(t, 1).Nodes()[0]
		for _, r := range []*http.Request{
			httptest.NewRequest("POST", "/carts/ada/tea", nil),
			httptest.NewRequest("GET", "/carts/ada", nil),
		} {
			w, begin := httptest.NewRecorder(), time.Now()
			routes(node).ServeHTTP(w, r)
			if waited := time.Since(begin); waited > callTimeout {
				t.Errorf("%s took %v, want at most %v", r.URL, waited, callTimeout)
			}
			const want = "503 the cart is unavailable\n"
			if got := fmt.Sprint(w.Code, " ", w.Body); got != want {
				t.Errorf("%s = %q, want %q", r.URL, got, want)
			}
		}
	})
}
