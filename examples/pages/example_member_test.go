package pages_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// member runs a node that counts visits. It is shown in docs/tutorials/tour.md.
func member(ctx context.Context, id, addr, cookie, dir string, join ...string) (*membership.Cluster, error) {
	node, err := membership.Start(ctx, membership.Config{
		ID:     id,     // stable across restarts
		Addr:   addr,   // the address to listen on
		Cookie: cookie, // the shared cluster secret
		Dir:    dir,    // the state directory
		Join:   join,   // seed addresses
	})
	if err != nil {
		return nil, err
	}
	_, err = genserver.Start(node.Kernel(), "visits", func(_ context.Context, s *genserver.Server) error {
		seen := make(map[string]int) // needs no lock: one handler runs at a time
		genserver.Handle(s, "visit", func(_ context.Context, _ genserver.From, user string) (int, error) {
			seen[user]++
			return seen[user], nil
		})
		return nil
	})
	if err != nil {
		node.Close()
		return nil, err
	}
	return node, nil
}

// This example, shown in docs/tutorials/tour.md, routes calls to the owner of a key, and then
// moves an entity between the two members.
func Example_member() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "member-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	cookie := transport.NewCookie()
	a, err := member(ctx, "a", "127.0.0.1:0", cookie, filepath.Join(dir, "a"))
	if err != nil {
		log.Fatal(err)
	}
	defer a.Close()
	b, err := member(ctx, "b", "127.0.0.1:0", cookie, filepath.Join(dir, "b"), a.Addr())
	if err != nil {
		log.Fatal(err)
	}
	defer b.Close()
	if err := b.WaitConverged(ctx); err != nil {
		log.Fatal(err)
	}

	visit := membership.KeyCall{Key: "user:42", Server: "visits", Event: "visit", Value: "user:42"}
	first, err := membership.CallKey[int](ctx, a, visit)
	if err != nil {
		log.Fatal(err)
	}
	second, err := membership.CallKey[int](ctx, b, visit) // the same counter
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(first, second)

	add := entity.Method[int, int]{Kind: "counter", Name: "add"} // request and reply types
	counters := entity.Kind[int]{Name: "counter", Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			*tx.State += n
			return *tx.State, nil
		}),
	}}
	hostA, err := entity.Start(ctx, a, counters)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(add.Call(ctx, b, "user:42", 1)) // 1 <nil>, from a, the only host

	if _, err := entity.Start(ctx, b, counters); err != nil {
		log.Fatal(err)
	}
	if err := hostA.Drain(ctx); err != nil { // moves the states to b
		log.Fatal(err)
	}
	a.Close()
	fmt.Println(add.Call(ctx, b, "user:42", 1)) // 2 <nil>
	// Output:
	// 1 2
	// 1 <nil>
	// 2 <nil>
}
