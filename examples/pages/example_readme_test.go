package pages_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This example, shown in README.md, forms a cluster and calls a server on a key's owner.
func Example_callPool() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	cookie := transport.NewCookie() // the secret that all nodes share
	start := func(id string, seeds ...string) (*membership.Cluster, *genserver.Server) {
		node, err := membership.Start(ctx, membership.Config{
			ID: id, Addr: "127.0.0.1:0", Cookie: cookie, Join: seeds,
		})
		if err != nil {
			log.Fatal(err)
		}
		server, err := genserver.Start(node.Kernel(), "greeter", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "hello", func(_ context.Context, _ genserver.From, name string) (string, error) {
				return id + " greets " + name, nil
			})
			return nil
		})
		if err != nil {
			log.Fatal(err)
		}
		return node, server
	}
	ams, server := start("ams-1")
	defer ams.Close()
	fra, _ := start("fra-1", ams.Addr())
	defer fra.Close()
	if err := fra.WaitConverged(ctx); err != nil {
		log.Fatal(err)
	}

	node := ams
	pool := node.Pool("greeters") // node is from membership.Start, and runs the server "greeter"
	if err := pool.Register(ctx); err != nil {
		log.Fatal(err)
	}
	call := membership.KeyCall{Key: "user:42", Server: "greeter", Event: "hello", Value: "Ada"}
	reply, err := membership.CallPool[string](ctx, pool, call) // runs on the owner of user:42
	fmt.Println(reply, err)
	drainErr := pool.Drain(ctx) // leave the pool; senders now choose other members
	stopErr := server.Stop(ctx) // finish the requests that this node has accepted
	fmt.Println(drainErr, stopErr)
	// Output:
	// ams-1 greets Ada <nil>
	// <nil> <nil>
}
