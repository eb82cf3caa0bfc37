package entity_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
)

// Each key has a counter of its own, which commits to the store before a call returns.
func Example() {
	add := entity.Method[int, int]{Kind: "counter", Name: "add"}
	counters := entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			*tx.State += n
			return *tx.State, nil
		}),
	}}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})
	app, err := service.Start(ctx, store, service.Config{
		Kinds: []service.Kind{service.HostWithStore(counters, store)},
		Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
	})
	if err != nil {
		log.Fatal(err)
	}
	defer app.Close()

	fmt.Println(add.Call(ctx, app.Node(), "user:42", 1))
	fmt.Println(add.Call(ctx, app.Node(), "user:42", 1))
	fmt.Println(add.Call(ctx, app.Node(), "user:7", 1))
	// Output:
	// 1 <nil>
	// 2 <nil>
	// 1 <nil>
}

// Without a store, a counter keeps its value only if its host drains before it closes.
func ExampleHost_Drain() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	add := entity.Method[int, int]{Kind: "counter", Name: "add"}
	counters := entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], delta int) (int, error) {
			*tx.State += delta
			return *tx.State, nil
		}),
	}}
	cookie := transport.NewCookie()
	start := func(id string, seeds ...string) (*membership.Cluster, *entity.Host) {
		node, err := membership.Start(ctx, membership.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie, Join: seeds})
		if err != nil {
			log.Fatal(err)
		}
		host, err := entity.Start(ctx, node, counters)
		if err != nil {
			log.Fatal(err)
		}
		return node, host
	}

	a, hostA := start("a")
	fmt.Println(add.Call(ctx, a, "visits", 1))

	b, _ := start("b", a.Addr())
	defer b.Close()
	if err := hostA.Drain(ctx); err != nil {
		log.Fatal(err)
	}
	a.Close()

	fmt.Println(add.Call(ctx, b, "visits", 1))
	// Output:
	// 1 <nil>
	// 2 <nil>
}

// A singleton is a pinned key with a timer. In store mode it can get a fencing token, with
// which a resource refuses the writes of an earlier leader.
func ExampleEntity_Fence() {
	ctx := context.Background()
	node, err := membership.Start(ctx, membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	type job struct{ Runs int }
	ran := make(chan string, 1)
	_, err = entity.Start(ctx, node, entity.Kind[job]{
		Name:   "job",
		Pinned: []string{"cleanup"},
		Store:  storetest.NewMemory(), // use package pgstore in production
		Init: func(ctx context.Context, e *entity.Entity[job]) error {
			token, err := e.Fence(ctx)
			if err != nil {
				return err
			}
			e.Every(10*time.Millisecond, func(_ context.Context, j *job) error {
				if j.Runs++; j.Runs == 1 {
					ran <- fmt.Sprintf("%s runs with token %d", e.Key(), token)
				}
				return nil
			})
			return nil
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-ran)
	// Output: cleanup runs with token 1
}
