package service_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This worker serves a pool, handles one call, and shuts down. A real one takes its settings from
// [service.FromEnv], and its context from [os/signal.NotifyContext].
func ExampleRun() {
	greeter := func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "hello", func(_ context.Context, _ genserver.From, name string) (string, error) {
			return "hello, " + name, nil
		})
		return nil
	}

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	err := service.Run(ctx, service.Config{
		Node:    membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie(), Logger: slog.New(slog.DiscardHandler)},
		HTTP:    "127.0.0.1:0",
		Servers: map[string]func(context.Context, *genserver.Server) error{"greeter": greeter},
		OnReady: func(node *membership.Cluster) {
			pool := node.Pool("greeters")
			if err := pool.Register(ctx); err != nil {
				log.Fatal(err)
			}

			// Real calls come from an HTTP handler, or from other nodes.
			go func() {
				defer stop()
				call := membership.KeyCall{Key: "user:42", Server: "greeter", Event: "hello", Value: "Ada"}
				fmt.Println(membership.CallPool[string](ctx, pool, call))
			}()
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: hello, Ada <nil>
}

// An instance continues from the states that an earlier one has committed to the same store.
func ExampleStart() {
	add := entity.Method[int, int]{Kind: "counter", Name: "add"}
	counters := entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			*tx.State += n
			return *tx.State, nil
		}),
	}}
	store := service.NewStore(func(context.Context) (entity.Store, error) {
		return storetest.NewMemory(), nil // a real service uses pgstore, mysqlstore or sqlitestore
	})

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for range 2 {
		app, err := service.Start(ctx, store, service.Config{
			Kinds: []service.Kind{service.HostWithStore(counters, store)},
			Node:  membership.Config{Addr: "127.0.0.1:0"}, // omit this to accept instances on other machines
		})
		if err != nil {
			log.Fatal(err)
		}

		// A real service runs its HTTP server here, and stops that before it closes the app.
		fmt.Println(add.Call(ctx, app.Node(), "user:42", 1))

		if err := app.Close(); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// 1 <nil>
	// 2 <nil>
}

// This service hosts a kind, handles one call, and shuts down. A real one takes its settings from
// [service.FromEnv], and its context from [os/signal.NotifyContext].
func ExampleRun_entities() {
	add := entity.Method[int, int]{Kind: "counter", Name: "add"}
	counters := entity.Kind[int]{Name: "counter", Store: storetest.NewMemory(), Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], delta int) (int, error) {
			*tx.State += delta
			return *tx.State, nil
		}),
	}}

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	err := service.Run(ctx, service.Config{
		Node:  membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie(), Logger: slog.New(slog.DiscardHandler)},
		HTTP:  "127.0.0.1:0",
		Kinds: []service.Kind{service.Host(counters)},
		OnReady: func(node *membership.Cluster) {
			go func() {
				defer stop()
				fmt.Println(add.Call(ctx, node, "visits", 1))
			}()
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: 1 <nil>
}
