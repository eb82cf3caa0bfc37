// Command counter runs a stateful server on each of two nodes, and shows that local and
// remote calls use the same API. It then reads both counters with MultiCall.
//
//	go run ./examples/counter
//
// Both nodes run in one process and connect over loopback, where a cookie (the shared
// cluster secret) is optional. The hello example runs its nodes in separate processes.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func main() { os.Exit(run(context.Background(), os.Stdout, os.Stderr)) }

// run is the program. It returns the exit code: 0, or 1 for a failure.
func run(ctx context.Context, stdout, stderr io.Writer) int {
	if err := count(ctx, stdout); err != nil {
		fmt.Fprintf(stderr, "counter: %v\n", err)
		return 1
	}
	return 0
}

// add adds a number to a counter, and returns the total.
var add = genserver.Method[int, int]{Server: "counter", Name: "add"}

// counter is the server's init function. Its state is one number, which needs no lock
// because handlers run one at a time.
func counter(_ context.Context, s *genserver.Server) error {
	total := 0
	add.Handle(s, func(_ context.Context, _ genserver.From, n int) (int, error) {
		total += n
		return total, nil
	})
	return nil
}

// start starts a node with a counter.
func start(ctx context.Context, id string) (*transport.Kernel, error) {
	k, err := transport.Start(ctx, transport.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true})
	if err != nil {
		return nil, err
	}
	if _, err := genserver.Start(k, add.Server, counter); err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// addTo adds n to the counter on a node, which may be local or remote.
func addTo(ctx context.Context, out io.Writer, k *transport.Kernel, node string, n int) error {
	total, err := add.Call(ctx, k, node, n)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%s adds %d to the counter on %s: %d\n", k.ID(), n, node, total)
	return nil
}

// count starts two nodes, and makes each add to both counters.
func count(ctx context.Context, out io.Writer) error {
	a, err := start(ctx, "a")
	if err != nil {
		return err
	}
	defer a.Close()
	b, err := start(ctx, "b")
	if err != nil {
		return err
	}
	defer b.Close()
	if _, err := a.Connect(ctx, b.Addr()); err != nil {
		return err
	}
	for n, k := range []*transport.Kernel{a, b} {
		for _, node := range []string{"a", "b"} {
			if err := addTo(ctx, out, k, node, n+1); err != nil {
				return err
			}
		}
	}

	sum := 0
	var missing []string
	for node, r := range add.MultiCall(ctx, a, []string{"a", "b", "nowhere"}, 0) {
		if r.Err != nil {
			missing = append(missing, node)
			continue
		}
		sum += r.Reply
	}
	slices.Sort(missing)
	fmt.Fprintf(out, "total %d; no reply from %v\n", sum, missing)
	return nil
}
