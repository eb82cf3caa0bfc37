package clusterhttp_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

type queueReply struct {
	Loading bool
	Error   string
	Rows    []struct {
		ID, Key, Method, State, Error, Retry, Drop string
		Attempts                                   int
	}
}

func (p page) queue(kind string) (q queueReply) {
	if err := json.Unmarshal([]byte(p.get("/api/v1/queue?kind="+kind)), &q); err != nil {
		p.t.Error(err)
	}
	return q
}

// A listedStore counts the page's listings of its queue, and can delay or fail them.
type listedStore struct {
	*storetest.Memory
	listings     atomic.Int32
	slow, broken atomic.Bool
}

func (s *listedStore) Pending(ctx context.Context, kind string, limit int) ([]entity.Message, error) {
	if limit == 200 {
		s.listings.Add(1)
		if s.slow.Load() {
			elapse(10 * time.Second)
		}
	}
	if s.broken.Load() {
		return nil, errors.New("disk is gone")
	}
	return s.Memory.Pending(ctx, kind, limit)
}

// withMail runs the kind mail on the second of two nodes, with a postponed message and a newer parked one.
func withMail(t *testing.T, test func(*testing.T, *clustertest.Cluster, *listedStore)) {
	testenv.Bubble(t, func(t *testing.T) {
		c, store := clustertest.New(t, 2), &listedStore{Memory: storetest.NewMemory()}
		post := entity.Method[int, int]{Kind: "mail", Name: "post"}
		send := entity.Method[string, int]{Kind: "mail", Name: "send"}
		_, err := entity.Start(t.Context(), c.Node("n2"), entity.Kind[int]{Name: "mail", Store: store, MaxAttempts: 2, Handlers: []entity.Handler[int]{
			entity.Handle(post, func(_ context.Context, tx *entity.Tx[int], _ int) (int, error) {
				send.Send(tx, tx.Key(), "request")
				return 0, nil
			}),
			entity.Handle(send, func(_ context.Context, tx *entity.Tx[int], _ string) (int, error) {
				if tx.Key() == "later" {
					return 0, entity.RetryAfter(time.Hour)
				}
				return 0, errors.New("secret\nerror")
			}),
		}})
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"later", "secret\xff"} {
			if _, err := post.Call(t.Context(), c.Node("n2"), key, 0); err != nil {
				t.Fatal(err)
			}
			elapse(15 * time.Second)
		}
		test(t, c, store)
	})
}

func TestEveryPageListsTheFailuresOfAKind(t *testing.T) {
	withMail(t, func(t *testing.T, c *clustertest.Cluster, _ *listedStore) {
		pages := map[string]page{"host": newPage(t, c.Node("n2")), "member": newPage(t, c.Node("n1")), "client": newPage(t, c.AddClient("client"))}
		elapse(5 * time.Second)
		for name, p := range pages {
			q := p.queue("mail")
			if len(q.Rows) != 2 || q.Error != "" || q.Rows[1].State != "postponed" {
				t.Fatalf("%s: got %+v, want a parked row and a postponed one", name, q)
			}
			r := q.Rows[0]
			if r.State != "parked" || r.Key != `secret\xff` || r.Method != "send" || r.Attempts != 2 || r.Error != "secret error" ||
				r.Retry != "clusterluck entity retry mail "+r.ID || r.Drop != "clusterluck entity drop mail "+r.ID {
				t.Errorf("%s: got the row %+v", name, r)
			}
			for kind, want := range map[string]string{"": "missing kind", "other": "no live member hosts"} {
				if got := p.queue(kind).Error; !strings.Contains(got, want) {
					t.Errorf("%s: got the error %q for the kind %q, want %q", name, got, kind, want)
				}
			}
		}
	})
}

func TestOnlyTheGuardedQueueShowsKeysAndErrors(t *testing.T) {
	withMail(t, func(t *testing.T, c *clustertest.Cluster, _ *listedStore) {
		p := newPage(t, c.Node("n2"))
		if body := p.get("/api/v1/queue?kind=mail"); !strings.Contains(body, "secret") || strings.Contains(body, "request") {
			t.Errorf("want the key and no request in %s", body)
		}
		for _, path := range []string{"/ui", "/api/v1/state", "/api/v1/history", "/readyz"} {
			if body := p.get(path); strings.Contains(body, "secret") {
				t.Errorf("%s shows a key or an error:\n%s", path, body)
			}
		}
		for refusal, config := range map[string]clusterhttp.Config{
			"a token is required": {Token: "0123456789abcdef"}, "only local requests": {LoopbackOnly: true},
		} {
			h, err := clusterhttp.New(c.Node("n2"), config)
			if err != nil {
				t.Fatal(err)
			}
			if body := (page{t, h}).get("/api/v1/queue?kind=mail"); !strings.Contains(body, refusal) || strings.Contains(body, "secret") {
				t.Errorf("got %q, want %q", body, refusal)
			}
		}
	})
}

func TestViewersShareAListingHoweverSlow(t *testing.T) {
	withMail(t, func(t *testing.T, c *clustertest.Cluster, store *listedStore) {
		p := newPage(t, c.Node("n1"))
		store.slow.Store(true)
		if q := p.queue("mail"); !q.Loading {
			t.Errorf("got %+v before the store replied", q)
		}
		for range 50 {
			p.queue("mail")
		}
		if q, n := p.queue("mail"), store.listings.Load(); len(q.Rows) != 2 || n != 1 {
			t.Errorf("got %+v from %d listings, want 2 rows from 1", q, n)
		}

		store.slow.Store(false)
		store.broken.Store(true)
		elapse(5 * time.Second)
		if q := p.queue("mail"); !strings.Contains(q.Error, "disk is gone") {
			t.Errorf("got %+v, want the store's error", q)
		}
	})
}
