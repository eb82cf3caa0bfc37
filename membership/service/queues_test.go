package service_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
)

// A web process may only call and enqueue, and leave all kinds to a worker.
func TestReplicaWithoutKindsReportsTheQueueOfAStoppedWorker(t *testing.T) {
	inFleet(t, func(f *fleet) {
		const token = "a-token-of-sufficient-length"
		web := f.launch(func(c *service.Config) { c.Kinds, c.Token = nil, token })
		f.stop(f.startWith("x"))
		f.must(entity.Method[int, int]{Kind: "x", Name: "add"}.Enqueue(f.Context(), f.db, "key", 1))
		f.pass(30 * time.Second)
		if got := web.Node().Unhosted(); len(got) != 1 || got[0].Kind != "x" || got[0].Messages != 1 {
			f.Errorf("Unhosted = %+v, want one message of kind x", got)
		}
		for path, want := range map[string]string{"/cluster/api/v1/state": "no running host", "/cluster/api/v1/queue?kind=x": "clusterluck entity queue x"} {
			request, page := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
			request.Header.Set("Authorization", "Bearer "+token)
			web.ServeHTTP(page, request)
			if !strings.Contains(page.Body.String(), want) {
				f.Errorf("%s lacks %q: %s", path, want, page.Body)
			}
		}

		f.startWith("x")
		f.pass(30 * time.Second)
		if got := web.Node().Unhosted(); len(got) != 0 {
			f.Errorf("Unhosted = %+v, although the kind has a host again", got)
		}
	})
}

// After a backoff, a message waits among the rows of a backlog, far from both of its ends.
func TestStoreShowsAnUndeliverableMessageInsideABacklog(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	inFleet(t, func(f *fleet) {
		const window = 10_000
		r := f.startWith("x")
		f.must(entity.Method[int, int]{Kind: "x", Name: "unknown"}.Enqueue(f.Context(), f.db, "k", 1))
		f.pass(time.Second)
		f.must(r.Close())

		for range 2 {
			for range window {
				f.must(add("x").Enqueue(f.Context(), f.db, "k", 1))
			}
			f.pass(time.Minute)
		}
		kinds, err := entity.StoreAdmin{Store: f.db}.Stats(f.Context())
		f.must(err)
		if len(kinds) != 1 || kinds[0].Undeliverable != 1 {
			f.Errorf("got %+v, want one undeliverable message", kinds)
		}
	})
}
