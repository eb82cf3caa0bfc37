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
		server, err := genserver.Start(node.Kernel(), Hello.Server, func(_ context.Context, s *genserver.Server) error {
			Hello.Handle(s, func(_ context.Context, _ genserver.From, name string) (string, error) {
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
	hello := genserver.Method[string, string]{Server: "greeter", Name: "hello"} // request and reply types
	pool := node.Pool("greeters")                                               // node runs a server that handles hello
	if err := pool.Register(ctx); err != nil {
		log.Fatal(err)
	}
	reply, err := pool.Call(ctx, hello, "user:42", "Ada") // runs on the owner of user:42
	fmt.Println(reply, err)
	drainErr := pool.Drain(ctx) // leave the pool; senders now choose other members
	stopErr := server.Stop(ctx) // finish the requests that this node has accepted
	fmt.Println(drainErr, stopErr)
	// Output:
	// ams-1 greets Ada <nil>
	// <nil> <nil>
}
