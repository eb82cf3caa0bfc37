package pages_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

// The kind of this file is shown in docs/entities/throttle-a-service.md.

var post = entity.Method[string, struct{}]{Kind: "webhook", Name: "post"}

func webhooks(client *http.Client, url string) entity.Kind[struct{}] {
	return entity.Kind[struct{}]{
		Name:          "webhook",
		MaxRate:       20, // per second, in the whole cluster
		MaxDeliveries: 8,  // at the same time, on each host
		Handlers: []entity.Handler[struct{}]{
			entity.Handle(post, func(ctx context.Context, tx *entity.Tx[struct{}], body string) (struct{}, error) {
				return struct{}{}, request(ctx, client, url, tx.Key(), body)
			}),
		},
	}
}

func request(ctx context.Context, client *http.Client, url, id, body string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Idempotency-Key", id)
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusTooManyRequests:
		seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After")) // 0 if it is missing or a date
		return entity.RetryAfter(time.Duration(max(seconds, 1)) * time.Second)
	case resp.StatusCode >= 300:
		return fmt.Errorf("got the status %s", resp.Status)
	}
	return nil
}

// A provider refuses its first request for a minute, and records the times of the others.
type provider struct {
	mu       sync.Mutex
	refused  bool
	accepted []time.Time
}

func (p *provider) RoundTrip(*http.Request) (*http.Response, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := httptest.NewRecorder()
	if p.refused {
		p.accepted = append(p.accepted, time.Now())
	} else {
		p.refused = true
		w.Header().Set("Retry-After", "60")
		w.WriteHeader(http.StatusTooManyRequests)
	}
	return w.Result(), nil
}

func (p *provider) check(t *testing.T, want int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.accepted) != want {
		t.Errorf("got %d requests, want %d", len(p.accepted), want)
	}
	for i := 21; i < len(p.accepted); i++ {
		if span := p.accepted[i].Sub(p.accepted[i-21]); span < time.Second {
			t.Fatalf("22 requests came within %v", span)
		}
	}
}

func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		notify := entity.Method[int, struct{}]{Kind: "shop", Name: "notify"}
		shops := entity.Kind[bool]{Name: "shop", Handlers: []entity.Handler[bool]{
			entity.Handle(notify, func(_ context.Context, tx *entity.Tx[bool], orders int) (struct{}, error) {
				for i := range orders {
					post.Send(tx, fmt.Sprint("order:", i), "shipped")
				}
				return struct{}{}, nil
			}),
		}}
		p := new(provider)
		env := entitytest.Start(t, shops, webhooks(&http.Client{Transport: p}, "https://example.com/hook"))
		entitytest.Call(env, notify, "shop", 100)
		p.check(t, 99)
		env.Advance(time.Minute)
		p.check(t, 100)
	})
}
