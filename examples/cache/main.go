// Command cache shards a cache across a cluster, and counts cache hits while one node
// joins, one leaves and one crashes.
//
//	go run ./examples/cache
//
// Each key is an entity in memory mode; see cache.go and docs/entities/memory-mode.md. Package entity
// moves the values when the node joins and when the other drains, so neither change causes
// a miss. The crash loses the values of one node, and their new owners load them again.
//
// The four nodes run in one process and connect over loopback without a cookie (the
// shared cluster secret). To run them as separate processes, set Cookie instead of
// Insecure, and give each node a fixed Addr that later nodes list in Join.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const keys = 600 // "user:0" and so on

func main() {
	if err := run(context.Background(), os.Stdout); err != nil {
		fmt.Fprintf(os.Stderr, "cache: %v\n", err)
		os.Exit(1)
	}
}

// run starts four standalone nodes on loopback, and passes them to show.
func run(ctx context.Context, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var nodes []*membership.Cluster
	for _, id := range []string{"n1", "n2", "n3", "n4"} {
		c, err := membership.Start(ctx, membership.Config{ID: id, Addr: "127.0.0.1:0", Insecure: true, Profile: membership.Local})
		if err != nil {
			return err
		}
		defer c.Close()
		nodes = append(nodes, c)
	}
	return show(ctx, out, nodes, nodes[1].Kernel().Abort) // Abort acts like kill -9
}

// show reads all keys through n1 after each step: n4 joins, n3 leaves and n2 crashes.
func show(ctx context.Context, out io.Writer, nodes []*membership.Cluster, killN2 func()) error {
	n1, n3, n4 := nodes[0], nodes[2], nodes[3]
	hosts := make(map[*membership.Cluster]*entity.Host)
	for _, c := range nodes[:3] {
		host, err := join(ctx, c, n1)
		if err != nil {
			return err
		}
		hosts[c] = host
	}

	nothing := func() error { return nil }
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"empty", nothing},
		{"full", nothing},
		{"n4 joined", func() error { _, err := join(ctx, n4, n1); return err }},
		{"n3 left", func() error { return leave(ctx, n3, hosts[n3]) }},
		{"n2 crashed", func() error { killN2(); return nil }},
		{"once more", nothing},
	} {
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		hits, err := readAll(ctx, n1)
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		fmt.Fprintf(out, "%-11s %3d hits, %3d loaded\n", step.name+":", hits, keys-hits)
	}
	return nil
}

// join adds c to the cluster of seed, and starts to host its share of the cache.
func join(ctx context.Context, c, seed *membership.Cluster) (*entity.Host, error) {
	if c != seed {
		if err := c.Meet(ctx, seed.Addr()); err != nil {
			return nil, err
		}
	}
	return entity.Start(ctx, c, cache)
}

// leave hands the values of c to the other hosts, and then removes c from the ring.
func leave(ctx context.Context, c *membership.Cluster, host *entity.Host) error {
	if err := host.Drain(ctx); err != nil {
		return err
	}
	_, err := c.Leave(ctx)
	return errors.Join(err, c.Close())
}

// readAll reads each key once, and returns the number of cache hits.
func readAll(ctx context.Context, c *membership.Cluster) (hits int, err error) {
	for i := range keys {
		a, err := get(ctx, c, "user:"+strconv.Itoa(i))
		if err != nil {
			return 0, err
		}
		if a.Hit {
			hits++
		}
	}
	return hits, nil
}
