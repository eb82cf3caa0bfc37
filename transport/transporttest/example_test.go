package transporttest_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// This example connects two nodes over the in-memory network, makes a call, and
// then kills one node. In a test, run such code in a testing/synctest bubble so
// that timeouts take no real time.
func Example() {
	ctx := context.Background()
	network := transporttest.New(1)
	defer network.Close()
	start := func(id string) *transport.Kernel {
		k, err := transport.Start(ctx, transport.Config{ID: id, Addr: id + ":7000", Network: network.Host(id), Insecure: true})
		if err != nil {
			panic(err)
		}
		return k
	}
	a, b := start("a"), start("b")
	defer a.Close()
	defer b.Close()
	s, err := genserver.Start(b, "greeter", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "hello", func(_ context.Context, _ genserver.From, name string) (string, error) {
			return "hello, " + name, nil
		})
		return nil
	})
	if err != nil {
		panic(err)
	}
	defer s.Kill()
	if _, err := a.Connect(ctx, "b:7000"); err != nil {
		panic(err)
	}

	fmt.Println(genserver.Call[string](ctx, a, "greeter@b", "hello", "a"))
	network.Kill("b")
	_, err = genserver.Call[string](ctx, a, "greeter@b", "hello", "a")
	fmt.Println(errors.Is(err, transport.ErrNodeDown) || errors.Is(err, transport.ErrNotConnected))
	// Output:
	// hello, a <nil>
	// true
}
