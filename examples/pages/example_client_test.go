package pages_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// This example, shown in docs/how-to/run-a-cluster-with-seeds.md, follows a ring without joining it.
func Example_client() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cookie := transport.NewCookie()
	member, err := membership.Start(ctx, membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: cookie})
	if err != nil {
		log.Fatal(err)
	}
	defer member.Close()
	seeds := []string{member.Addr()}

	node, err := membership.Start(ctx, membership.Config{Client: true, Join: seeds, Cookie: cookie})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if err := node.WaitConverged(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println(node.Owner("user:42"))
	// Output: a
}
