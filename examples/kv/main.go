// Command kv is a replicated key-value store: what the packages are for, together.
//
//	go run ./examples/kv
//
// runs three nodes in one process, writes to a key from two of them, neither of which knows
// of the other's write, and then stops two, one after the other. Read it in this order:
//
//   - client.go: how a client finds the owners of a key, reads from two of three, and
//     mends what one of them missed. The owners come from package membership.
//   - store.go: the server that each node runs, of package genserver. It keeps values as
//     vectorclock.Siblings, so that of two concurrent writes neither is lost.
//   - disk.go: how a write outlives a crash.
//   - ring.go: how a node gets what it missed, and how keys come to new owners.
//   - minority.go: how the smaller side of a partition stops, and comes back.
//   - kv_test.go: how all this is held to its promises while nodes die and the network is
//     cut, with package clustertest.
//
// A write that was acknowledged is on the disks of two owners, and each later read asks
// one of the two. With one owner left a key can neither be read nor written. Nodes may
// join at any time; they serve once all members have told them what they have. Take nodes
// out one at a time, let the others catch up before the next, and leave three: one of two
// that starts again waits for a third. A node ends if its disk returns an error, or hangs
// for 20 s. A key with all its values may take 1 MiB.
//
// A node that knows more than half of the members to be away refuses all keys. When
// they are back it waits 2 s for more, syncs with those that it reaches, and serves again.
// Until a partition is noticed, and between two equal halves, each key is served on the side
// that has two of its owners: the promise above rests on that alone.
//
// A node that starts again with its disk syncs with the members that live; what the dead
// have it gets within a minute of their return. After a partition as after a start, it does
// without two or more members only if the others have caught up with the ring.
//
// Left out: of a deleted key its clock stays, and a node keeps what it had of keys that are
// others' now. All values are in memory, and each write waits for its own fsyncs. Whenever
// the ring changes, and once a minute, each node reads all its keys from all others.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/vectorclock"
)

func main() { os.Exit(run(context.Background(), os.Stdout, os.Stderr)) }

// run is the program. It returns the exit code: 0, or 1 for a failure.
func run(ctx context.Context, stdout, stderr io.Writer) int {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	cookie := transport.NewCookie()
	err := show(ctx, stdout, func(id string) membership.Config {
		return membership.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie, Profile: membership.Local}
	})
	if err != nil {
		fmt.Fprintln(stderr, "kv:", err)
		return 1
	}
	return 0
}

// show prints what the store does. Config says how a node of an id is to be started.
func show(ctx context.Context, out io.Writer, config func(id string) membership.Config) error {
	dir, err := os.MkdirTemp("", "kv")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var clients []client
	for _, id := range []string{"a", "b", "c"} {
		conf := config(id)
		conf.Dir = filepath.Join(dir, id)
		if len(clients) > 0 {
			conf.Join = []string{clients[0].node.Addr()}
		}
		node, err := membership.Start(ctx, conf)
		if err != nil {
			return err
		}
		defer node.Close()
		server, err := startStore(node, conf.Dir)
		if err != nil {
			return err
		}
		defer server.Stop(ctx)
		clients = append(clients, client{node})
	}
	a, b, c := clients[0], clients[1], clients[2]
	if err := errors.Join(a.wait(ctx), b.wait(ctx), c.wait(ctx)); err != nil {
		return err
	}

	var none vectorclock.Clock // neither has read what the other writes
	if err := errors.Join(a.put(ctx, "cart", "milk", none), b.put(ctx, "cart", "eggs", none)); err != nil {
		return err
	}
	values, seen, err := c.get(ctx, "cart")
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "a and b wrote, and neither had read the other's: %q\n", values)

	a.node.Close()
	if err := c.put(ctx, "cart", "eggs and milk", seen); err != nil {
		return err
	}
	values, seen, err = b.get(ctx, "cart")
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "c had read both, and wrote without a: %q\n", values)

	b.node.Close()
	if err = c.put(ctx, "cart", "tea", seen); err == nil {
		return errors.New("one owner alone took a write")
	} else if !errors.Is(err, errQuorum) {
		return err
	}
	fmt.Fprintf(out, "c alone may not write: %v\n", errQuorum)
	return nil
}
