// Command kv is a Dynamo-style replicated key-value store that combines the hash ring,
// vector clocks, servers and cluster membership.
//
//	go run ./examples/kv         # a demonstration, with four nodes in one process
//	go run ./examples/kv serve   # one node, configured by the environment
//
// The guide docs/how-to/replicate-data.md explains the program, its guarantee and its limits,
// and shows how to run it. Read the files in this order:
//
//   - client.go reads from and writes to a quorum of a key's replicas.
//   - store.go is the replica that each node runs, and disk.go makes its writes durable.
//   - fence.go, fill.go and follow.go have the four rules by which the data follows the ring.
//   - transfer.go copies ranges of keys, for a fill and for anti-entropy.
//   - routes.go is the HTTP interface.
//   - ledger_test.go checks the guarantee through changes of the ring and faults.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal terminates the process immediately
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run implements main, and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	var err error
	switch {
	case len(args) == 0:
		err = demonstrate(ctx, stdout, onLoopback())
	case len(args) == 1 && args[0] == "serve":
		err = serve(ctx)
	default:
		fmt.Fprintln(stderr, "usage: kv [serve]")
		return 2
	}
	if err != nil {
		fmt.Fprintln(stderr, "kv:", err)
		return 1
	}
	return 0
}

// serve runs one node until ctx ends.
func serve(ctx context.Context) error {
	config, err := service.FromEnv()
	switch {
	case err != nil:
		return err
	case config.Node.Dir == "":
		return errors.New("no directory for the data: set CLUSTERLUCK_DATA_DIR")
	case config.Leave || config.Node.Eviction.After > 0:
		return errors.New("CLUSTERLUCK_LEAVE_ON_EXIT and CLUSTERLUCK_EVICT_AFTER change the ring before it has settled: unset them")
	}

	s := &store{disk: disk{config.Node.Dir, (*os.File).Sync}}
	config.Node.Layout.Copies = copies // for clusterluck plan
	config.Servers = map[string]func(context.Context, *genserver.Server) error{"kv": s.init}
	config.Handler = routes
	return service.Run(ctx, config)
}
