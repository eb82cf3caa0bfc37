package pages_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/sqlitestore"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// startNode starts a node on loopback that closes when ctx ends.
func startNode(ctx context.Context, id string, join ...string) *membership.Cluster {
	node, err := membership.Start(ctx, membership.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true, Join: join})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// startHost makes node a host of kind on store.
func startHost[S any](ctx context.Context, node *membership.Cluster, kind entity.Kind[S], store entity.Store) *entity.Host {
	kind.Store = store
	host, err := entity.Start(ctx, node, kind)
	if err != nil {
		log.Fatal(err)
	}
	return host
}

// The following kinds and examples are shown in docs/entities/concepts.md and in the guides beside it.

type Cart struct {
	Items []string // the fields must be exported
}

var (
	add   = entity.Method[string, int]{Kind: "cart", Name: "add"} // request and reply types
	items = entity.View[struct{}, []string]{Kind: "cart", Name: "items"}
)

var carts = entity.Kind[Cart]{Name: "cart", Handlers: []entity.Handler[Cart]{
	entity.Handle(add, func(_ context.Context, tx *entity.Tx[Cart], item string) (int, error) {
		tx.State.Items = append(tx.State.Items, item)
		return len(tx.State.Items), nil
	}),
	entity.HandleView(items, func(_ context.Context, c *Cart, _ struct{}) ([]string, error) {
		return c.Items, nil
	}),
}}

// This example keeps a cart in SQLite after its first host has stopped.
func Example_entities() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	db, err := sql.Open("sqlite", filepath.Join(dir, "entities.db"))
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	node, carts := startNode(ctx, "a"), carts

	store, err := sqlitestore.New(ctx, db, sqlitestore.Config{})
	if err != nil {
		log.Fatal(err)
	}
	carts.Store = store
	host, err := entity.Start(ctx, node, carts)
	if err != nil {
		log.Fatal(err)
	}
	n, err := add.Call(ctx, node, "user:42", "tea")

	fmt.Println(n, err)
	second := startNode(ctx, "b", node.Addr())
	defer second.Close()
	startHost(ctx, second, carts, store)

	drainCtx, stop := context.WithTimeout(context.Background(), 20*time.Second)
	defer stop()
	err = errors.Join(host.Drain(drainCtx), node.Close())

	fmt.Println(err)
	fmt.Println(items.Call(ctx, second, "user:42", struct{}{}))
	// Output:
	// 1 <nil>
	// <nil>
	// [tea] <nil>
}

// This example repeats an HTTP request, and then watches and scans the cart.
func Example_idempotencyKey() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	node, store, carts := startNode(ctx, "a"), storetest.NewMemory(), carts
	carts.Store = store
	startHost(ctx, node, carts, store)
	user := "user:42"
	serve := func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		n, err := add.CallWithID(ctx, node, user, r.Header.Get("Idempotency-Key"), r.FormValue("item"))
		switch {
		case err == nil:
			fmt.Fprintln(w, n) // a repetition gets the same reply
		case errors.Is(err, genserver.ErrBadReply): // it took effect, but its reply is lost
			w.WriteHeader(http.StatusNoContent)
		case errors.Is(err, entity.ErrKey), errors.Is(err, transport.ErrBadRequest): // no retry can succeed
			http.Error(w, "invalid request", http.StatusBadRequest)
		case errors.Is(err, entity.ErrRequestID): // add a case for each error of your handler
			http.Error(w, "the request ID was used for another request", http.StatusUnprocessableEntity)
		case errors.Is(err, entity.ErrUnknownOutcome), entity.SafeToRetry(err):
			http.Error(w, "send the request again", http.StatusServiceUnavailable)
		default:
			log.Printf("request failed: %q", err) // not for the client: it can hold internal details
			http.Error(w, "internal error", http.StatusInternalServerError)
		}
	}
	for _, sent := range []struct{ id, item string }{{"a", "tea"}, {"b", "tea"}, {"a", "tea"}, {"a", "milk"}, {"c", "%ff"}} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/?item="+sent.item, nil)
		r.Header.Set("Idempotency-Key", sent.id)
		serve(w, r)
		fmt.Print(w.Code, " ", w.Body)
	}

	for list, err := range items.Watch(ctx, node, "user:42", struct{}{}) {
		if err != nil || len(list) == 2 {
			fmt.Println(list, err)
			break
		}
	}

	for item, err := range carts.Scan(ctx, node) {
		fmt.Println(item.Key, item.State.Items, err)
	}

	fmt.Println(store.Backlog(ctx, "cart"))
	// Output:
	// 200 1
	// 200 2
	// 200 1
	// 422 the request ID was used for another request
	// 400 invalid request
	// [tea tea] <nil>
	// user:42 [tea tea] <nil>
	// {0 0 0s 0s} <nil>
}

// This example runs a periodic job on one node.
func Example_singleton() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	node, store, interval := startNode(ctx, "a"), storetest.NewMemory(), time.Millisecond
	ids := make(chan string)
	cleanUp := func(ctx context.Context, id string) error {
		select {
		case ids <- id:
		case <-ctx.Done():
		}
		return ctx.Err()
	}

	type Janitor struct{ Last time.Time }
	janitor := entity.Kind[Janitor]{Name: "janitor", Pinned: []string{"main"}, Store: store, Handlers: []entity.Handler[Janitor]{
		entity.Alarm(func(j *Janitor) time.Time { return j.Last.Add(interval) },
			func(ctx context.Context, tx *entity.Tx[Janitor]) error {
				tx.State.Last = time.Now()
				return cleanUp(ctx, tx.ID())
			}),
	}}

	startHost(ctx, node, janitor, store)
	first, second := <-ids, <-ids
	fmt.Println(first != second)
	// Output: true
}

// This example registers a handler in Init.
func Example_init() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	node, key := startNode(ctx, "a"), "user:42"

	visits := entity.Kind[int]{Name: "visits", Init: func(_ context.Context, e *entity.Entity[int]) error {
		entity.Update(e, "add", func(_ context.Context, count *int, n int) (int, error) {
			*count += n
			return *count, nil
		})
		return nil
	}}

	startHost(ctx, node, visits, nil)
	client := entity.NewClient(ctx, node, "visits")
	fmt.Println(entity.Call[int](ctx, client, key, "add", 1))
	// Output: 1 <nil>
}
