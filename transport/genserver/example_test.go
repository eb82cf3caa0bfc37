package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// node starts a node for an example. Without a cookie it may listen on loopback
// only.
func node(id string) *transport.Kernel {
	k, err := transport.Start(context.Background(), transport.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true})
	if err != nil {
		panic(err)
	}
	return k
}

// This example starts a server on node b, and calls it both locally and from node a.
func Example() {
	ctx := context.Background()
	a, b := node("a"), node("b")
	defer a.Close()
	defer b.Close()
	if _, err := a.Connect(ctx, b.Addr()); err != nil {
		panic(err)
	}

	_, err := genserver.Start(b, "greeter", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "hello", func(_ context.Context, from genserver.From, name string) (string, error) {
			return "world, " + name + " on " + from.Node(), nil
		})
		return nil
	})
	if err != nil {
		panic(err)
	}

	fmt.Println(genserver.Call[string](ctx, b, "greeter", "hello", "Bo"))
	fmt.Println(genserver.Call[string](ctx, a, "greeter@b", "hello", "Al"))
	// Output:
	// world, Bo on b <nil>
	// world, Al on a <nil>
}

// A Target looks its server up once, and again when another server has taken the name.
func ExampleResolve() {
	ctx := context.Background()
	k := node("a")
	defer k.Close()
	counter := genserver.Resolve(k, "counter")

	for range 2 {
		s, err := genserver.Start(k, "counter", func(_ context.Context, s *genserver.Server) error {
			sum := 0
			genserver.Handle(s, "add", func(_ context.Context, _ genserver.From, n int) (int, error) {
				sum += n
				return sum, nil
			})
			return nil
		})
		if err != nil {
			panic(err)
		}
		if err := counter.Cast(ctx, "add", 2); err != nil {
			panic(err)
		}
		fmt.Println(genserver.CallTarget[int](ctx, counter, "add", 3))
		if err := s.Stop(ctx); err != nil {
			panic(err)
		}
	}
	fmt.Println(errors.Is(counter.Cast(ctx, "add", 1), transport.ErrNoServer))
	// Output:
	// 5 <nil>
	// 5 <nil>
	// true
}

// The caller matches a handler's error with errors.Is. Errors are compared by code, so
// this also works across nodes.
func ExampleNewError() {
	errEmpty := genserver.NewError("empty", "the queue is empty")
	k := node("a")
	defer k.Close()
	_, err := genserver.Start(k, "queue", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "take", func(context.Context, genserver.From, any) (string, error) {
			return "", fmt.Errorf("since noon: %w", errEmpty)
		})
		return nil
	})
	if err != nil {
		panic(err)
	}

	_, err = genserver.Call[string](context.Background(), k, "queue", "take", nil)
	fmt.Println(err)
	fmt.Println(errors.Is(err, errEmpty))

	_, err = genserver.Call[string](context.Background(), k, "nobody", "take", nil)
	fmt.Println(errors.Is(err, transport.ErrNoServer), transport.NotDelivered(err))
	// Output:
	// genserver: request "take" to server "queue": since noon: the queue is empty
	// true
	// true true
}

// Async computes a reply in another goroutine, so the server can handle other messages
// in the meantime.
func ExampleAsync() {
	k := node("a")
	defer k.Close()
	_, err := genserver.Start(k, "prices", func(_ context.Context, s *genserver.Server) error {
		s.SetMaxAsync(10)
		asked := 0
		genserver.Handle(s, "price", func(ctx context.Context, from genserver.From, item string) (int, error) {
			asked++
			return genserver.Async(ctx, from, func(ctx context.Context) (int, error) {
				return len(item), nil // in a real program, a slow lookup
			})
		})
		genserver.Handle(s, "asked", func(context.Context, genserver.From, any) (int, error) { return asked, nil })
		return nil
	})
	if err != nil {
		panic(err)
	}
	fmt.Println(genserver.Call[int](context.Background(), k, "prices", "price", "apple"))
	fmt.Println(genserver.Call[int](context.Background(), k, "prices", "asked", nil))
	// Output:
	// 5 <nil>
	// 1 <nil>
}

// MultiCall yields results in order of completion. The failure of one call does not
// affect the others.
func ExampleMultiCall() {
	k := node("a")
	defer k.Close()
	for _, name := range []string{"one", "two"} {
		_, err := genserver.Start(k, name, func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "name", func(context.Context, genserver.From, any) (string, error) { return s.Name(), nil })
			return nil
		})
		if err != nil {
			panic(err)
		}
	}
	for ref, r := range genserver.MultiCall[string](context.Background(), k, []string{"one", "two", "three"}, "name", nil) {
		if r.Err != nil {
			fmt.Println(ref, "failed")
			continue
		}
		fmt.Println(ref, "replied", r.Reply)
	}
	// Unordered output:
	// one replied one
	// two replied two
	// three failed
}

// A handler replies with a stream, which the caller reads after the handler has
// returned.
func ExampleOpenStream() {
	k := node("a")
	defer k.Close()
	_, err := genserver.Start(k, "files", func(_ context.Context, s *genserver.Server) error {
		genserver.HandleStream(s, "get",
			func(_ context.Context, _ genserver.From, name string, _ io.Reader) (int, io.Reader, error) {
				text := strings.Repeat(name, 3)
				return len(text), strings.NewReader(text), nil
			})
		return nil
	})
	if err != nil {
		panic(err)
	}
	size, body, err := genserver.OpenStream[int](context.Background(), k, genserver.Message{Ref: "files", Event: "get", Value: "abc"})
	if err != nil {
		panic(err)
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	fmt.Println(size, string(text), err)
	// Output: 9 abcabcabc <nil>
}

// A supervisor restarts a child that has crashed. The child's init function runs again,
// so the counter restarts from zero.
func ExampleSupervise() {
	ctx := context.Background()
	k := node("a")
	defer k.Close()
	counter := func(_ context.Context, s *genserver.Server) error {
		n := 0
		genserver.Handle(s, "add", func(_ context.Context, _ genserver.From, by int) (int, error) {
			if by > 100 {
				panic("that is a lot")
			}
			n += by
			return n, nil
		})
		return nil
	}
	sup, err := genserver.Start(k, "sup", genserver.Supervise(genserver.Group{
		Strategy: genserver.OneForOne,
		Children: []genserver.Child{{Name: "counter", Init: counter}},
	}))
	if err != nil {
		panic(err)
	}
	fmt.Println(genserver.Call[int](ctx, k, "counter", "add", 1))
	_, err = genserver.Call[int](ctx, k, "counter", "add", 1000)
	fmt.Println(errors.Is(err, transport.ErrCrashed))
	fmt.Println(genserver.Call[int](ctx, k, "counter", "add", 2))
	fmt.Println(sup.Stop(ctx))
	// Output:
	// 1 <nil>
	// true
	// 2 <nil>
	// <nil>
}

// With the Reject policy, a cast to a full mailbox fails with ErrOverload.
func ExampleServer_SetMailbox() {
	k := node("a")
	defer k.Close()
	s, err := genserver.Start(k, "slow", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "work", func(context.Context, genserver.From, int) (bool, error) { return true, nil })
		return s.SetMailbox(genserver.Mailbox{Len: 2, Policy: genserver.Reject})
	})
	if err != nil {
		panic(err)
	}
	s.Pause()
	for n := range 3 {
		err := genserver.Cast(context.Background(), k, "slow", "work", n)
		fmt.Println(errors.Is(err, transport.ErrOverload))
	}
	s.Resume()
	// Output:
	// false
	// false
	// true
}

// Many mostly idle servers share one set of workers, and have no goroutine of their own.
func ExampleServer_SetWorkers() {
	workers := genserver.NewWorkers()
	defer workers.Close()
	k := node("a")
	defer k.Close()

	for i := range 1000 {
		_, err := genserver.Start(k, fmt.Sprint("room-", i), func(_ context.Context, s *genserver.Server) error {
			s.SetWorkers(workers)
			genserver.Handle(s, "number", func(context.Context, genserver.From, any) (int, error) { return i, nil })
			return nil
		})
		if err != nil {
			panic(err)
		}
	}

	fmt.Println(genserver.Call[int](context.Background(), k, "room-42", "number", nil))
	// Output: 42 <nil>
}

// A monitor reports that a server has terminated, and the reason.
func ExampleMonitor() {
	k := node("a")
	defer k.Close()
	s, err := genserver.Start(k, "worker", func(context.Context, *genserver.Server) error { return nil })
	if err != nil {
		panic(err)
	}
	downs := make(chan genserver.Down)
	genserver.Monitor(k, "worker", func(d genserver.Down) { downs <- d })

	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := s.Stop(ctx); err != nil {
		panic(err)
	}
	d := <-downs
	fmt.Println(d.Ref, errors.Is(d.Err, transport.ErrStopped))
	// Output: worker true
}

// This example logs the final result of each handler, and refuses one event.
func Example_interceptor() {
	ctx := context.Background()
	logging := func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
		return ctx, func(err error) { fmt.Printf("%s/%s: %v\n", r.Label, r.Event, err) }, nil
	}
	readOnly := func(ctx context.Context, r transport.RequestInfo) (context.Context, func(error), error) {
		if r.Event == "clear" {
			return nil, nil, errors.New("node is read-only")
		}
		return ctx, nil, nil
	}
	k, err := transport.Start(ctx, transport.Config{
		ID: "a", Insecure: true,
		Interceptors: []transport.Interceptor{{Incoming: logging}, {Incoming: readOnly}},
	})
	if err != nil {
		panic(err)
	}
	defer k.Close()

	s, err := genserver.Start(k, "$cart/42", func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "total", func(ctx context.Context, from genserver.From, _ any) (int, error) {
			return genserver.Async(ctx, from, func(context.Context) (int, error) { return 0, errors.New("database is down") })
		})
		genserver.Handle(s, "clear", func(context.Context, genserver.From, any) (int, error) { return 0, nil })
		return nil
	})
	if err != nil {
		panic(err)
	}
	defer s.Kill()

	for _, event := range []string{"total", "clear"} {
		_, err := genserver.Call[int](ctx, k, "$cart/42", event, nil)
		fmt.Println("not delivered:", transport.NotDelivered(err))
	}
	// Output:
	// $cart/total: database is down
	// not delivered: false
	// $cart/clear: refused by an interceptor: node is read-only
	// not delivered: true
}
