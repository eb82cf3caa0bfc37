// Command cache shards a cache across a cluster, and counts cache hits while one node
// joins, one leaves and one dies.
//
//	go run ./examples/cache
//
// Each value is cached on its key's owner, to which [membership.CallKey] routes requests.
// When the ring changes, each node uses package hashring to find the keys that it no
// longer owns, and hands only those to their new owners; see cache.go.
//
// When a node dies, requests for its keys fail over to the next node in each key's
// preference list, which reloads the values. That node becomes the owner when the dead
// node is removed, so the removal causes no further misses.
//
// The four nodes run in one process and connect over loopback without a cookie (the
// shared cluster secret). To run them as separate processes, set Cookie instead of
// Insecure, and give each node a fixed Addr that later nodes pass to Meet to join the
// cluster.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const keys = 600 // "user:0" and so on

func main() { os.Exit(run(context.Background(), os.Stdout, os.Stderr)) }

// run is the program. It returns the exit code: 0, or 1 for a failure.
func run(ctx context.Context, stdout, stderr io.Writer) int {
	var nodes []*membership.Cluster
	defer func() {
		for _, c := range nodes {
			c.Close()
		}
	}()
	err := func() error {
		for _, id := range []string{"n1", "n2", "n3", "n4"} {
			c, err := start(ctx, id)
			if err != nil {
				return err
			}
			nodes = append(nodes, c)
		}
		for _, c := range nodes[1:3] { // n4 comes later
			if err := c.Meet(ctx, nodes[0].Addr()); err != nil {
				return err
			}
		}
		if err := nodes[0].WaitConverged(ctx); err != nil {
			return err
		}
		killN2 := nodes[1].Kernel().Abort // as kill -9 ends a process
		return show(ctx, stdout, nodes[0], nodes[2], nodes[3], killN2)
	}()
	if err != nil {
		fmt.Fprintf(stderr, "cache: %v\n", err)
		return 1
	}
	return 0
}

// start starts a node with its part of the cache.
func start(ctx context.Context, id string) (*membership.Cluster, error) {
	c, err := membership.Start(ctx, membership.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true, Profile: membership.Local})
	if err != nil {
		return nil, err
	}
	if _, err = startCache(c); err == nil {
		_, err = startMover(c)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// show reads all keys again and again from n1, while n4 joins, n3 leaves and n2 dies.
func show(ctx context.Context, out io.Writer, n1, n3, n4 *membership.Cluster, killN2 func()) error {
	if err := report(ctx, out, n1, "empty"); err != nil {
		return err
	}
	if err := report(ctx, out, n1, "full"); err != nil {
		return err
	}

	moved, err := join(ctx, n4, n1)
	if err != nil {
		return err
	}
	if err := report(ctx, out, n1, fmt.Sprintf("n4 joined and got %d keys", moved)); err != nil {
		return err
	}

	during := make(chan error)
	go func() { during <- report(ctx, out, n1, "while n3 leaves") }()
	moved, err = leave(ctx, n3, n1)
	if err := <-during; err != nil {
		return err
	}
	if err != nil {
		return err
	}
	if err := report(ctx, out, n1, fmt.Sprintf("n3 left and gave away %d keys", moved)); err != nil {
		return err
	}

	killN2()
	if err := report(ctx, out, n1, "n2 died"); err != nil {
		return err
	}
	if err := report(ctx, out, n1, "once more"); err != nil {
		return err
	}
	if err := n1.Remove(ctx, "n2"); err != nil {
		return err
	}
	return report(ctx, out, n1, "n2 was removed")
}

// report reads each key once, and prints how many the cache had.
func report(ctx context.Context, out io.Writer, c *membership.Cluster, when string) error {
	hits := 0
	for i := range keys {
		key := "user:" + strconv.Itoa(i)
		a, err := membership.CallKey[answer](ctx, c, membership.KeyCall{
			Key: key, Server: "cache", Event: "get", Value: key,
			Copies: 2, Idempotent: true, // if the owner is away the next may load it
		})
		if err != nil {
			return err
		}
		if a.Hit {
			hits++
		}
	}
	fmt.Fprintf(out, "%-33s %d hits, %d loaded\n", when+":", hits, keys-hits)
	return nil
}

// join puts a node into the ring of another, and returns how many keys the members have
// handed over since they started.
// The movers do that by themselves when they learn of the new node. They are called here
// to wait until they have.
func join(ctx context.Context, c, member *membership.Cluster) (moved int, err error) {
	if err := c.Meet(ctx, member.Addr()); err != nil {
		return 0, err
	}
	if err := member.WaitConverged(ctx); err != nil {
		return 0, err
	}
	var movers []string
	for _, m := range member.Members() {
		movers = append(movers, "mover@"+m.ID)
	}
	for _, r := range genserver.MultiCall[int](ctx, member.Kernel(), movers, "follow", nil) {
		if r.Err != nil {
			return 0, r.Err
		}
		moved += r.Reply
	}
	return moved, nil
}

// leave takes a node out of the ring, after it has handed over its keys, and waits until
// another has heard of it.
func leave(ctx context.Context, c, member *membership.Cluster) (moved int, err error) {
	moved, err = genserver.Call[int](ctx, c.Kernel(), "mover", "prepare", nil)
	if err != nil {
		return 0, err
	}
	if _, err := c.Leave(ctx); err != nil {
		return 0, err
	}
	for e := range member.EventsSince(ctx, 0) {
		if e.Kind == membership.Exited && e.Node == c.ID() {
			return moved, nil
		}
	}
	return moved, ctx.Err()
}
