// Command kv is a Dynamo-style replicated key-value store that combines the hash ring,
// vector clocks, servers and cluster membership.
//
//	go run ./examples/kv
//
// The demonstration runs three nodes in one process. It writes to one key concurrently
// from two nodes, and then stops two nodes, one at a time. Read the files in this
// order:
//
//   - client.go finds a key's three replicas with package membership, reads from a
//     quorum of two, and performs read repair.
//   - store.go is the genserver that each node runs. It stores values as
//     vectorclock.Siblings, so concurrent writes are both kept.
//   - disk.go makes writes durable across crashes.
//   - ring.go implements anti-entropy, and transfers keys to their new owners when the
//     ring changes.
//   - minority.go stops the minority side of a partition from serving, and
//     resynchronizes it afterward.
//   - kv_test.go uses package clustertest to check the guarantees below during node
//     failures and partitions.
//
// # Guarantees
//
// A write is acknowledged once it is on disk on two replicas, and every later read
// includes at least one of those two. A key with only one reachable replica can be
// neither read nor written.
//
// A node that sees more than half of the members as down or stopped rejects all
// requests. When it regains a majority, it waits 2 seconds for more members to
// reconnect, syncs with those that it can reach, and resumes. Before a partition is
// detected, or if it splits the cluster evenly, each key is served by the side that has
// two of its replicas. The read guarantee depends only on this quorum overlap.
//
// A node that restarts with its data syncs with the live members, and with each dead
// member within a minute of that member's return. After a restart or a partition, a
// node resumes with two or more members unreachable only if the reachable ones have
// caught up with the current ring.
//
// # Operation
//
// Nodes can join at any time, and start serving once they have synced with every
// member. Remove nodes one at a time, and let the others catch up in between. Keep at
// least three nodes: in a cluster of two, a restarted node waits for a third. A node
// shuts down if its disk returns an error or hangs for 20 seconds.
//
// # Limitations
//
// A key and all its values are limited to 1 MiB. The clock of a deleted key is never
// removed, and a node keeps its copies of keys that it no longer owns. All values are
// held in memory, and each write waits for its own fsyncs. Every node reads all of its
// keys from all other nodes once a minute, and whenever the ring changes.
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

// run runs the demonstration, and returns the exit code.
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

// show starts three nodes, and prints the results of some reads and writes. config
// returns the configuration of the node with a given ID.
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

	var none vectorclock.Clock // neither writer has read the key, so the writes are concurrent
	if err := errors.Join(a.put(ctx, "cart", "milk", none), b.put(ctx, "cart", "eggs", none)); err != nil {
		return err
	}
	values, seen, err := c.get(ctx, "cart")
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "a and b wrote concurrently, creating siblings: %q\n", values)

	a.node.Close()
	if err := c.put(ctx, "cart", "eggs and milk", seen); err != nil {
		return err
	}
	values, seen, err = b.get(ctx, "cart")
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "c read both siblings and replaced them while a was down: %q\n", values)

	b.node.Close()
	if err = c.put(ctx, "cart", "tea", seen); err == nil {
		return errors.New("a write succeeded without a quorum")
	} else if !errors.Is(err, errQuorum) {
		return err
	}
	fmt.Fprintf(out, "c cannot write without a quorum: %v\n", errQuorum)
	return nil
}
