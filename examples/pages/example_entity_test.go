package pages_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// startNode starts a node on loopback that closes when ctx ends.
func startNode(ctx context.Context, id string, join ...string) *membership.Cluster {
	node, err := membership.Start(ctx, membership.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true, Join: join})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// This example, shown in README.md, keeps a counter at its key's owner.
func Example_counter() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	node := startNode(ctx, "a")

	host, err := entity.Start(ctx, node, entity.Kind[int]{
		Name: "counter",
		Init: func(_ context.Context, e *entity.Entity[int]) error {
			entity.Update(e, "add", func(_ context.Context, count *int, n int) (int, error) {
				*count += n // needs no lock: one call runs at a time
				return *count, nil
			})
			return nil
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	total, err := entity.Call[int](ctx, host.Client(), "user:42", "add", 1) // on any node

	fmt.Println(total, err)
	// Output: 1 <nil>
}

// The kind Cart is shown in docs/entities.md.

type Cart struct {
	Items []string // exported, so that it moves
}

var carts = entity.Kind[Cart]{
	Name: "cart",
	Init: func(_ context.Context, e *entity.Entity[Cart]) error {
		entity.Update(e, "add", func(_ context.Context, c *Cart, item string) (int, error) {
			c.Items = append(c.Items, item)
			return len(c.Items), nil
		})
		entity.Read(e, "count", func(_ context.Context, c *Cart, _ struct{}) (int, error) {
			return len(c.Items), nil
		})
		return nil
	},
}

// This example, shown in docs/entities.md, keeps a cart after its first host has stopped.
func Example_entities() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	node := startNode(ctx, "a")

	host, err := entity.Start(ctx, node, carts)
	if err != nil {
		log.Fatal(err)
	}
	client := entity.NewClient(ctx, node, "cart")
	n, err := entity.Call[int](ctx, client, "user:42", "add", "tea")

	fmt.Println(n, err)
	second, err := entity.Start(ctx, startNode(ctx, "b", node.Addr()), carts)
	if err != nil {
		log.Fatal(err)
	}

	drainCtx, stop := context.WithTimeout(context.Background(), 20*time.Second)
	defer stop()
	err = errors.Join(host.Drain(drainCtx), node.Close())

	fmt.Println(err)
	fmt.Println(entity.Call[int](ctx, second.Client(), "user:42", "count", nil))
	// Output:
	// 1 <nil>
	// <nil>
	// 1 <nil>
}

// This example, shown in docs/entities.md, runs a periodic job on one node.
func Example_singleton() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	node, store, interval := startNode(ctx, "a"), storetest.NewMemory(), time.Millisecond
	tokens := make(chan uint64)
	cleanUp := func(_ context.Context, token uint64) error {
		select {
		case tokens <- token:
		case <-ctx.Done():
		}
		return nil
	}

	janitor := entity.Kind[struct{}]{
		Name:   "janitor",
		Pinned: []string{"main"},
		Store:  store,
		Init: func(_ context.Context, e *entity.Entity[struct{}]) error {
			e.Every(interval, func(ctx context.Context, _ *struct{}) error {
				token, err := e.Fence(ctx)
				if err != nil {
					return err
				}
				return cleanUp(ctx, token)
			})
			return nil
		},
	}

	if _, err := entity.Start(ctx, node, janitor); err != nil {
		log.Fatal(err)
	}
	first, second := <-tokens, <-tokens
	fmt.Println(first < second)
	// Output: true
}
