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

func TestEachPeriodIsChargedOnceWithinTheRate(t *testing.T) {
	const customers, month = 20, 30 * 24 * time.Hour
	for _, rate := range []int{providerRate, 1} {
		t.Run(fmt.Sprint("the provider allows ", rate), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, kind := newProvider(rate), subscriptions(month)
				env := entitytest.Config{Strict: true}.Start(t, kind, payments(p))
				for i := range customers {
					if err := start.Enqueue(t.Context(), env.Enqueuer(), fmt.Sprint(i), "valid"); err != nil {
						t.Fatal(err)
					}
				}
				env.Advance(month + time.Hour)

				const want = `{"Status":"active","Seats":1,"Paid":24,"Overdue":0}`
				for i := range customers {
					if got := entitytest.Document(env, kind, fmt.Sprint(i)); got != want {
						t.Errorf("customer %d has the document %s, want %s", i, got, want)
					}
				}
				p.mu.Lock()
				defer p.mu.Unlock()
				if len(p.outcomes) != 2*customers {
					t.Errorf("got %d charges, want %d", len(p.outcomes), 2*customers)
				}
				if tooFast := rate < providerRate; (p.refused > 0) != tooFast {
					t.Errorf("the provider refused %d requests, want some only if it is slower than MaxRate", p.refused)
				}
			})
		})
	}
}

func TestOnlyANewRequestIsChargedAfterARestore(t *testing.T) {
	for _, path := range []string{"/add-seat", "/set-card"} {
		p := newProvider(100)
		for _, tt := range []struct {
			request string
			charges int
		}{{"first", 1}, {"first", 1}, {"second", 2}} {
			// Each request finds the same backup in a new store, but the provider remembers its keys.
			synctest.Test(t, func(t *testing.T) {
				kind := subscriptions(time.Hour)
				env := entitytest.Start(t, kind, payments(p))
				entitytest.Seed(env, kind, "a", Subscription{Seats: 1, Overdue: seatPrice, RenewAt: time.Now().Add(time.Hour)})
				r := httptest.NewRequest("POST", path+"?email=a&card=valid&request="+tt.request, nil)
				routes(env.Node(), nil).ServeHTTP(httptest.NewRecorder(), r)
				env.RunUntilIdle()
			})
			if got := len(p.outcomes); got != tt.charges {
				t.Errorf("%s: got %d charges after the request %q, want %d", path, got, tt.request, tt.charges)
			}
		}
	}
}

func TestRequestsEndInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The kind has no host, so every call waits.
		node := clustertest.New(t, 1).Nodes()[0]
		for _, r := range []*http.Request{
			httptest.NewRequest("POST", "/add-seat?email=a", nil),
			httptest.NewRequest("POST", "/cancel?email=a", nil),
		} {
			w, begin := httptest.NewRecorder(), time.Now()
			routes(node, nil).ServeHTTP(w, r)
			if waited := time.Since(begin); waited > requestTimeout {
				t.Errorf("%s took %v, want at most %v", r.URL, waited, requestTimeout)
			}
			const want = "503 send the request again\n"
			if got := fmt.Sprint(w.Code, " ", w.Body); got != want {
				t.Errorf("%s = %q, want %q", r.URL, got, want)
			}
		}
	})
}
