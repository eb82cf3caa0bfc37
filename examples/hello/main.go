// Command hello makes a remote call between two processes. In one terminal, run
//
//	go run ./examples/hello serve 127.0.0.1:7022
//
// This starts a node with a server that replies to "hello" with "world", and calls that
// server locally. In a second terminal, run
//
//	go run ./examples/hello call 127.0.0.1:7022
//
// This starts another node, which makes the same call over the network.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// run is the program. It returns the exit code: 0, 1 for a failure or 2 for wrong usage.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if len(args) != 2 || args[0] != "serve" && args[0] != "call" {
		fmt.Fprintln(stderr, "usage: hello serve|call HOST:PORT")
		return 2
	}
	do := call
	if args[0] == "serve" {
		do = serve
	}
	if err := do(ctx, args[1], stdout); err != nil {
		fmt.Fprintln(stderr, "hello:", err)
		return 1
	}
	return 0
}

// serve runs a node with the server until ctx ends.
func serve(ctx context.Context, addr string, out io.Writer) error {
	// Without a cookie a node listens on loopback only. Give both nodes a Cookie
	// made by transport.NewCookie for anything else.
	k, err := transport.Start(ctx, transport.Config{ID: "ada", Addr: addr, Insecure: true})
	if err != nil {
		return err
	}
	defer k.Close()
	greeter := func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "hello", func(_ context.Context, from genserver.From, name string) (string, error) {
			return fmt.Sprintf("world, says ada to %s on %s", name, from.Node()), nil
		})
		return nil
	}
	if _, err := genserver.Start(k, "greeter", greeter); err != nil {
		return err
	}
	fmt.Fprintln(out, "listening on", k.Addr())
	if err := ask(ctx, k, "greeter", out); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// call asks the server from a node of its own.
func call(ctx context.Context, addr string, out io.Writer) error {
	k, err := transport.Start(ctx, transport.Config{ID: "bob", Insecure: true})
	if err != nil {
		return err
	}
	defer k.Close()
	node, err := k.Connect(ctx, addr)
	if err != nil {
		return err
	}
	return ask(ctx, k, "greeter@"+node, out)
}

// ask is the same for a server on this node and on another.
func ask(ctx context.Context, k *transport.Kernel, server string, out io.Writer) error {
	answer, err := genserver.Call[string](ctx, k, server, "hello", "you")
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s: %s\n", server, answer)
	return nil
}
