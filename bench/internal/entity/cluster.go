package entity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

const kindName = "bench"

// state is the state of every entity.
type state struct {
	Calls int
	Data  []byte

	Received int `cbor:",omitempty"` // number of messages received

	Due int64 `cbor:",omitempty"` // the alarm's time in Unix nanoseconds; 0 if there is none
}

// newKind returns the measured kind, with the default limits.
func newKind() entity.Kind[state] {
	return entity.Kind[state]{Name: kindName, Init: func(_ context.Context, e *entity.Entity[state]) error {
		entity.Update(e, "echo", func(_ context.Context, s *state, body []byte) ([]byte, error) {
			s.Calls++
			return body, nil
		})
		entity.Read(e, "read", func(_ context.Context, _ *state, body []byte) ([]byte, error) { return body, nil })
		entity.Update(e, "fill", func(_ context.Context, s *state, size int) (was int, _ error) {
			was, s.Data = len(s.Data), make([]byte, size)
			return was, nil
		})
		return nil
	}}
}

// A cluster is a set of nodes that share a configuration. Its context ends after
// stepTimeout.
type cluster struct {
	ctx    context.Context
	cancel context.CancelFunc
	cookie string
	nodes  []*node
	meter  *meter // nil unless traffic is counted

	profile membership.Profile
}

// A node is a member, which may host entities.
type node struct {
	*membership.Cluster
	client *entity.Client
	host   *entity.Host
}

func newCluster() *cluster {
	c := &cluster{cookie: transport.NewCookie()}
	c.ctx, c.cancel = context.WithTimeout(context.Background(), stepTimeout)
	return c
}

// close stops all nodes.
func (c *cluster) close() {
	_ = each(c.nodes, (*node).Close)
	c.cancel()
}

// join starts a node that hosts nothing. It joins the cluster in the background.
func (c *cluster) join(id string) (*node, error) {
	if len(c.nodes) == 0 {
		return c.start(id)
	}
	return c.start(id, c.nodes[0].Addr())
}

// start starts a node with the given seeds.
func (c *cluster) start(id string, seeds ...string) (*node, error) {
	config := membership.Config{ID: id, Addr: "127.0.0.1:0", Cookie: c.cookie, Profile: c.profile, Join: seeds}
	if c.meter != nil {
		config.Network, config.Addr = c.meter.Host(id), id+":7022"
		config.CallTimeout = stepTimeout // includes the wait for the meter
		config.Interceptors = []transport.Interceptor{{Outgoing: c.meter.intercept}}
	}
	m, err := membership.Start(c.ctx, config)
	if err != nil {
		return nil, err
	}
	n := &node{Cluster: m, client: entity.NewClient(c.ctx, m, kindName)}
	c.nodes = append(c.nodes, n)
	return n, nil
}

// form starts n members that host nothing, and waits until they know each other.
func (c *cluster) form(n int) error {
	for i := range n {
		if _, err := c.join(fmt.Sprint("n", i)); err != nil {
			return err
		}
	}
	return c.converge()
}

// startHosts adds a member for each ID, and then makes all of them hosts of k.
func (c *cluster) startHosts(k entity.Kind[state], ids ...string) error {
	for _, id := range ids {
		if _, err := c.join(id); err != nil {
			return err
		}
	}
	return c.host(k, c.nodes[len(c.nodes)-len(ids):])
}

// host waits for the cluster to converge, and then makes nodes hosts of k.
func (c *cluster) host(k entity.Kind[state], nodes []*node) error {
	if err := c.converge(); err != nil {
		return err
	}
	return each(nodes, func(n *node) (err error) {
		n.host, err = entity.Start(c.ctx, n.Cluster, k)
		return err
	})
}

// converge waits until every node knows all the others.
func (c *cluster) converge() error {
	return c.await("all nodes to join", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *node) bool {
			return n.Ring().Len() != len(c.nodes) || slices.ContainsFunc(n.Members(), func(m membership.Member) bool {
				return m.Status != membership.StatusAlive
			})
		})
	})
}

// fill sets the size of the data of each key, which must have had the size was.
func (c *cluster) fill(n *node, keys []string, was, size int) error {
	const callers = 16
	return each(split(keys, callers), func(keys []string) error {
		for _, key := range keys {
			got, err := entity.Call[int](c.ctx, n.client, key, "fill", size)
			if err != nil {
				return err
			}
			if got != was {
				return fmt.Errorf("key %s has %d bytes, want %d", key, got, was)
			}
		}
		return nil
	})
}

// await polls until done reports true.
func (c *cluster) await(what string, done func() bool) error {
	for !done() {
		select {
		case <-time.After(time.Duration(max(10, len(c.nodes))) * time.Millisecond):
		case <-c.ctx.Done():
			return fmt.Errorf("waiting for %s: %w", what, c.ctx.Err())
		}
	}
	return nil
}

// keysWhere returns the first n keys for which ok is true. All keys have 12 bytes.
func keysWhere(n int, ok func(key string) bool) []string {
	keys := make([]string, 0, n)
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprintf("user:%07d", i); ok(key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// ownedKeys returns count keys that belong to n.
func (n *node) ownedKeys(count int) []string {
	return keysWhere(count, func(key string) bool { return n.Owner(key) == n.ID() })
}

// split divides keys into at most n parts of about equal length.
func split(keys []string, n int) [][]string {
	return slices.Collect(slices.Chunk(keys, len(keys)/n+1))
}

// each calls f for all items concurrently.
func each[T any](items []T, f func(T) error) error {
	errs := make([]error, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { errs[i] = f(item) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
