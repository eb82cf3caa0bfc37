package pages_test

// This file has the code of docs/how-to/handle-overload.md.

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A catalog stands for a database with 10 connections, which it grants in order.
type catalog struct {
	connections chan struct{}
	queryTime   time.Duration
}

func (db catalog) price(ctx context.Context, item string) (int, error) {
	select {
	case db.connections <- struct{}{}:
		defer func() { <-db.connections }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	select {
	case <-time.After(db.queryTime):
		return len(item), nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

var (
	Price = genserver.Method[string, int]{Server: "prices", Name: "price"}
	Quote = genserver.Method[string, int]{Server: "quotes", Name: "quote"}
)

// startPrices starts a worker that can answer 10 calls in each queryTime.
func startPrices(t *testing.T, node *membership.Cluster, queryTime time.Duration) {
	db := catalog{make(chan struct{}, 10), queryTime}

	priceServer := func(_ context.Context, s *genserver.Server) error {
		s.SetMaxAsync(10) // db has 10 connections
		Price.Handle(s, func(ctx context.Context, from genserver.From, item string) (int, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) (int, error) {
				return db.price(ctx, item)
			})
		})
		return nil
	}

	startServer(t, node, "prices", priceServer)
	if err := node.Pool("prices").Register(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func startServer(t *testing.T, node *membership.Cluster, name string, init func(context.Context, *genserver.Server) error) {
	server, err := genserver.Start(node.Kernel(), name, init)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
}

func priceRoute(node *membership.Cluster) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		item := r.FormValue("item")
		price, err := node.Pool("prices").Call(ctx, Price, item, item) // Price is a genserver.Method[string, int]
		switch {
		case errors.Is(err, transport.ErrOverload):
			w.Header().Set("Retry-After", "1")
			http.Error(w, "try again later", http.StatusServiceUnavailable)
		case err != nil:
			log.Printf("lookup failed: %q", err)
			http.Error(w, "the lookup failed", http.StatusBadGateway)
		default:
			fmt.Fprintln(w, price)
		}
	}
}

// callWithRetries makes up to three attempts, which share the deadline of ctx.
func callWithRetries(ctx context.Context, pool *membership.Pool, item string) (int, error) {
	for attempt := 1; ; attempt++ {
		reply, err := pool.Call(ctx, Price, item, item)
		refused := errors.Is(err, transport.ErrOverload) && transport.NotDelivered(err)
		if !refused || attempt == 3 {
			return reply, err
		}
		select {
		case <-time.After(rand.N(50 * time.Millisecond << attempt)):
		case <-ctx.Done():
			return reply, err
		}
	}
}

// A bulkhead limits the open calls to each member.
type bulkhead struct {
	limit int
	mu    sync.Mutex
	open  map[string]int // by member
}

func (b *bulkhead) enter(member string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open[member] == b.limit {
		return false
	}
	b.open[member]++
	return true
}

func (b *bulkhead) leave(member string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open[member]--
	if b.open[member] == 0 {
		delete(b.open, member)
	}
}

func quoteServer(_ context.Context, s *genserver.Server) error {
	members := &bulkhead{limit: 32, open: make(map[string]int)}
	s.SetMaxAsync(256) // fewer than eight slow members cannot take all of these

	Quote.Handle(s, func(ctx context.Context, from genserver.From, item string) (int, error) {
		return genserver.Async(ctx, from, func(ctx context.Context) (int, error) {
			pool := service.NodeOf(ctx).Pool("prices")
			owner, _ := pool.Ring().Owner(item)
			if !members.enter(owner) {
				return 0, transport.ErrOverload
			}
			defer members.leave(owner)

			return pool.Call(ctx, Price, item, item)
		})
	})
	return nil
}

// successes starts perSecond requests a second, and returns the number that succeed in the given seconds after the first 4.
func successes(perSecond, seconds int, request func(context.Context) bool) int {
	var n atomic.Int64
	var all sync.WaitGroup
	for i := range (4 + seconds) * perSecond {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			if request(ctx) && i >= 4*perSecond {
				n.Add(1)
			}
		})
		<-time.After(time.Second / time.Duration(perSecond))
	}
	all.Wait()
	return int(n.Load())
}

func TestOverloadedWorkerKeepsItsCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 2)
		startPrices(t, c.Node("n2"), 100*time.Millisecond)
		c.WaitAgree()
		route := priceRoute(c.Node("n1"))

		// The ten functions waste their runs together, about every 4 s, so the goodput of a few seconds varies widely.
		const seconds, want = 20, 1900

		var refusals atomic.Int64
		answers := successes(200, seconds, func(context.Context) bool {
			w := httptest.NewRecorder()
			route(w, httptest.NewRequest("GET", "/?item=tea", nil))
			if w.Code == http.StatusServiceUnavailable {
				refusals.Add(1)
			}
			return w.Body.String() == "3\n"
		})
		if answers < want || refusals.Load() < want {
			t.Errorf("got %d answers and %d refusals at twice the capacity, want at least %d of each", answers, refusals.Load(), want)
		}
	})
}

func TestOnlyRefusalsAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := clustertest.New(t, 1).Node("n1")
		var runs atomic.Int64
		startServer(t, node, "prices", func(ctx context.Context, s *genserver.Server) error {
			s.SetMailbox(genserver.Mailbox{Len: 1, Policy: genserver.Reject})
			Price.Handle(s, func(_ context.Context, _ genserver.From, item string) (int, error) {
				runs.Add(1)
				time.Sleep(time.Microsecond)
				if item == "busy" {
					return 0, transport.ErrOverload
				}
				return len(item), nil
			})
			return node.Pool("prices").Register(ctx)
		})
		price := func(item string) error {
			_, err := callWithRetries(t.Context(), node.Pool("prices"), item)
			return err
		}

		if err := price("busy"); !errors.Is(err, transport.ErrOverload) || runs.Load() != 1 {
			t.Errorf("a handler's own refusal gave %v after %d runs, want one run", err, runs.Load())
		}

		// One call runs, one waits, and the mailbox refuses the third at first.
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				if err := price("tea"); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		all.Wait()
	})
}

func TestSlowMemberLeavesTheHealthyOneAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3)
		startPrices(t, c.Node("n2"), 100*time.Millisecond)
		startServer(t, c.Node("n3"), "prices", func(ctx context.Context, s *genserver.Server) error {
			Price.Handle(s, func(context.Context, genserver.From, string) (int, error) { return 0, genserver.Later })
			return c.Node("n3").Pool("prices").Register(ctx)
		})
		node := c.Node("n1")
		startServer(t, node, "quotes", quoteServer)
		c.WaitAgree()

		// quote returns a request for an item of the given member.
		quote := func(member string) func(context.Context) bool {
			var item string
			for owner := ""; owner != member; owner, _ = node.Pool("prices").Ring().Owner(item) {
				item += "x"
			}
			return func(ctx context.Context) bool {
				_, err := Quote.Call(ctx, node.Kernel(), node.ID(), item)
				return err == nil
			}
		}

		// n3 never replies, so without the bulkhead its calls would take all of the Async functions.
		var slow sync.WaitGroup
		slow.Go(func() { successes(400, 5, quote("n3")) })
		if got := successes(50, 5, quote("n2")); got != 250 {
			t.Errorf("%d of the healthy member's 250 calls were answered", got)
		}
		slow.Wait()
	})
}
