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
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/vectorclock"
)

// onLoopback returns the configurations of the nodes of one demonstration, by ID.
func onLoopback() func(id string) membership.Config {
	cookie := transport.NewCookie()
	return func(id string) membership.Config {
		return membership.Config{ID: id, Addr: "127.0.0.1:0", Cookie: cookie, Profile: membership.Local}
	}
}

// A demo is a cluster in one process.
type demo struct {
	config  func(id string) membership.Config
	dir     string
	nodes   map[string]*membership.Cluster
	servers []*genserver.Server
}

// demonstrate writes to one key while a node joins, one leaves and two stop. It prints the results.
func demonstrate(ctx context.Context, out io.Writer, config func(id string) membership.Config) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp("", "kv")
	if err != nil {
		return err
	}
	d := &demo{config: config, dir: dir, nodes: make(map[string]*membership.Cluster)}
	defer d.close()

	if err := d.join(ctx, "a", "b", "c"); err != nil {
		return err
	}
	a, b, c := d.nodes["a"], d.nodes["b"], d.nodes["c"]
	var none vectorclock.Clock // neither writer has read the key, so the writes are concurrent
	if err := errors.Join(put(ctx, a, "cart", "milk", none), put(ctx, b, "cart", "eggs", none)); err != nil {
		return err
	}
	cart, err := get(ctx, c, "cart")
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "a and b wrote concurrently, creating siblings: %q\n", valuesOf(cart))

	if err := d.join(ctx, "d"); err != nil {
		return err
	}
	if _, err := a.Leave(ctx); err != nil {
		return err
	}
	if err := awaitSettled(ctx, b, 3); err != nil {
		return err
	}
	b.Close()
	if cart, err = get(ctx, d.nodes["d"], "cart"); err != nil {
		return err
	}
	fmt.Fprintf(out, "d joined, a left and b stopped; d reads: %q\n", valuesOf(cart))

	if err := put(ctx, c, "cart", "eggs and milk", cart.Context()); err != nil {
		return err
	}
	if cart, err = get(ctx, c, "cart"); err != nil {
		return err
	}
	fmt.Fprintf(out, "c replaced both siblings: %q\n", valuesOf(cart))

	d.nodes["d"].Close()
	if err := put(ctx, c, "cart", "tea", cart.Context()); !errors.Is(err, errQuorum) {
		return fmt.Errorf("a write without a quorum returned %v", err)
	}
	fmt.Fprintf(out, "d stopped too, and c cannot write: %v\n", errQuorum)
	return nil
}

// join starts nodes, and waits until the ring has settled.
func (d *demo) join(ctx context.Context, ids ...string) error {
	for _, id := range ids {
		config := d.config(id)
		config.Dir = filepath.Join(d.dir, id)
		if seed := d.nodes["a"]; seed != nil {
			config.Join = []string{seed.Addr()}
		}
		node, err := membership.Start(ctx, config)
		if err != nil {
			return err
		}
		d.nodes[id] = node

		s := &store{disk: disk{config.Dir, (*os.File).Sync}}
		server, err := genserver.Start(node.Kernel(), "kv", s.init)
		if err != nil {
			return err
		}
		d.servers = append(d.servers, server)
	}
	return awaitSettled(ctx, d.nodes["a"], len(d.nodes))
}

func (d *demo) close() {
	for _, server := range d.servers {
		server.Kill()
	}
	for _, node := range d.nodes {
		node.Close()
	}
	os.RemoveAll(d.dir)
}

// awaitSettled waits until a node's ring has the given number of members, and all have filled.
func awaitSettled(ctx context.Context, node *membership.Cluster, members int) error {
	for sleep(ctx, retryInterval/5) {
		if ring := node.Ring(); ring.Len() == members && len(unfilled(ctx, node, ring)) == 0 {
			return nil
		}
	}
	return ctx.Err()
}
