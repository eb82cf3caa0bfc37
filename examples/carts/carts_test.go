package main

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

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
			{"GET", "/carts/" + strings.Repeat("k", 513), "400 "},
		} {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(step.method, step.path, nil))
			if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, step.want) {
				t.Errorf("%s %s = %q, want %q", step.method, step.path, got, step.want)
			}
		}
	})
}
