package pages_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// This example, shown in docs/how-to/run-a-cluster-with-seeds.md, forms a cluster of two nodes.
func Example_cluster() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cookie := transport.NewCookie()
	first, err := membership.Start(ctx, membership.Config{ID: "ams-1", Addr: "127.0.0.1:0", Cookie: cookie})
	if err != nil {
		log.Fatal(err)
	}
	defer first.Close()

	node, err := membership.Start(ctx, membership.Config{
		ID: "ams-2", Addr: "127.0.0.1:0", Cookie: cookie, Join: []string{first.Addr()},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if err := node.WaitConverged(ctx); err != nil {
		log.Fatal(err)
	}
	owner := node.Owner("user:42") // the same on every member

	fmt.Println(len(node.Members()), owner == first.Owner("user:42"))
	// Output: 2 true
}
