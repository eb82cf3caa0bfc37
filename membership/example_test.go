package membership_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This example runs two nodes, which would normally be separate processes. The second
// joins through the first and then shuts down. It stays in the ring and keeps its keys,
// because it did not call Leave.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cookie := transport.NewCookie() // the same for all nodes; keep it in a file
	ada, err := membership.Start(ctx, membership.Config{ID: "ada", Addr: "127.0.0.1:0", Cookie: cookie})
	if err != nil {
		log.Fatal(err)
	}
	defer ada.Close()
	bob, err := membership.Start(ctx, membership.Config{
		ID: "bob", Addr: "127.0.0.1:0", Cookie: cookie, Join: []string{ada.Addr()},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer bob.Close()
	if err := bob.WaitConverged(ctx); err != nil {
		log.Fatal(err)
	}
	for _, m := range ada.Members() {
		fmt.Println(m.ID, "is", m.Status)
	}

	events := ada.Events(ctx) // from now on
	bob.Close()
	for e := range events {
		if e.Kind == membership.Stopped {
			break
		}
	}
	m, _ := ada.Member("bob")
	fmt.Println(m.ID, "is", m.Status, "and has its place:", ada.Ring().Has("bob"))
	// Output:
	// ada is alive
	// bob is alive
	// bob is stopped and has its place: true
}

// Every member runs the same server, and a call reaches the one on the key's owner.
func ExampleCallKey() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cookie := transport.NewCookie()
	start := func(id string, seeds ...string) *membership.Cluster {
		node, err := membership.Start(ctx, membership.Config{
			ID: id, Addr: "127.0.0.1:0", Cookie: cookie, Join: seeds, Logger: slog.Default(),
		})
		if err != nil {
			log.Fatal(err)
		}
		_, err = genserver.Start(node.Kernel(), "greeter", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "hello", func(_ context.Context, _ genserver.From, name string) (string, error) {
				return id + " greets " + name, nil
			})
			return nil
		})
		if err != nil {
			log.Fatal(err)
		}
		return node
	}

	ams := start("ams-1")
	defer ams.Close()
	fra := start("fra-1", ams.Addr())
	defer fra.Close()
	if err := fra.WaitConverged(ctx); err != nil {
		log.Fatal(err)
	}

	call := membership.KeyCall{Key: "user:42", Server: "greeter", Event: "hello", Value: "Ada"}
	fmt.Println(membership.CallKey[string](ctx, fra, call))
	// Output: ams-1 greets Ada <nil>
}

// A cast is one-way, and does not fail over. If it is lost, the sender's Logger reports that.
func Example_castByKey() {
	greetings := make(chan string, 1)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cookie := transport.NewCookie()
	start := func(id string, seeds ...string) *membership.Cluster {
		node, err := membership.Start(ctx, membership.Config{
			ID: id, Addr: "127.0.0.1:0", Cookie: cookie, Join: seeds, Logger: slog.Default(),
		})
		if err != nil {
			log.Fatal(err)
		}
		_, err = genserver.Start(node.Kernel(), "greeter", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "hello", func(_ context.Context, _ genserver.From, name string) (struct{}, error) {
				greetings <- id + " greets " + name
				return struct{}{}, nil
			})
			return nil
		})
		if err != nil {
			log.Fatal(err)
		}
		return node
	}

	ams := start("ams-1")
	defer ams.Close()
	fra := start("fra-1", ams.Addr())
	defer fra.Close()
	if err := fra.WaitConverged(ctx); err != nil {
		log.Fatal(err)
	}

	// Owner names a member even if this node must not route, as after its removal from the ring.
	if err := fra.CheckRouting(); err != nil {
		log.Fatal(err)
	}
	if err := genserver.Cast(ctx, fra.Kernel(), "greeter@"+fra.Owner("user:42"), "hello", "Ada"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-greetings)
	// Output: ams-1 greets Ada
}

// This example follows the ring while a second node joins. A program that stores data by
// key would pass before and after to hashring.Diff, and hand over the keys that moved.
func ExampleCluster_RingChanges() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cookie := transport.NewCookie()
	ada, err := membership.Start(ctx, membership.Config{ID: "ada", Addr: "127.0.0.1:0", Cookie: cookie})
	if err != nil {
		log.Fatal(err)
	}
	defer ada.Close()
	changes := ada.RingChanges(ctx) // from now on

	bob, err := membership.Start(ctx, membership.Config{
		ID: "bob", Addr: "127.0.0.1:0", Cookie: cookie, Join: []string{ada.Addr()},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer bob.Close()
	for before, after := range changes {
		if after.Has("bob") {
			fmt.Println("from", before.Len(), "member to", after.Len())
			break
		}
	}
	// Output: from 1 member to 2
}
