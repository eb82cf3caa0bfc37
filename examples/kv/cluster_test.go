package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/vectorclock"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// A cluster is a test cluster with a store on every node.
type cluster struct {
	*testing.T
	*clustertest.Cluster
	dirs   map[string]string // the directory of each node's last run
	stores map[string]*store

	restores map[string]func(dir string) // changes a node's directory before its next start
	log      lockedText
}

// newCluster starts n nodes, and waits until their ring has settled.
func newCluster(t *testing.T, n int, config clustertest.Config) *cluster {
	c := &cluster{T: t, dirs: make(map[string]string), stores: make(map[string]*store), restores: make(map[string]func(string))}
	configure := config.Node
	config.Node = func(node *membership.Config) {
		node.Layout.Points = 2 // few ranges make the fills fast
		node.Logger = slog.New(slog.NewTextHandler(&c.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		if configure != nil {
			configure(node)
		}
		if restore := c.restores[node.ID]; restore != nil {
			delete(c.restores, node.ID)
			restore(node.Dir)
		}
		c.dirs[node.ID] = node.Dir
	}
	c.Cluster = config.New(t, n, func(node *membership.Cluster) (*genserver.Server, error) {
		noSync := func(*os.File) error { return nil } // a kill does not lose the page cache
		s := &store{disk: disk{c.dirs[node.ID()], noSync}}
		c.stores[node.ID()] = s
		return genserver.Start(node.Kernel(), "kv", s.init)
	})
	c.settle("n1")
	return c
}

// bubble runs a test on n nodes and the fake clock.
func bubble(t *testing.T, n int, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		defer elapse(2 * callTimeout) // for the last calls of ask
		test(newCluster(t, n, clustertest.Config{}))
	})
}

func elapse(d time.Duration) { <-time.After(d) }

func (c *cluster) ok(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// kill crashes nodes between two of their steps, so that each copied disk is consistent.
func (c *cluster) kill(ids ...string) {
	synctest.Wait()
	c.Kill(ids...)
}

// settle waits until the ring of a node has settled, as an operator does.
func (c *cluster) settle(id string) {
	c.Helper()
	node := c.Node(id)
	ctx, cancel := context.WithTimeout(c.Context(), 3*time.Minute)
	defer cancel()
	if awaitSettled(ctx, node, node.Ring().Len()) != nil {
		c.Fatalf("the ring %v does not settle, because of %v", membersOf(node.Ring()), unfilled(c.Context(), node, node.Ring()))
	}
}

// backUp copies a part of a node's directory. The result makes the node's next start begin with only that copy.
func (c *cluster) backUp(id, part string) (restore func()) {
	synctest.Wait()
	backup := c.TempDir()
	c.ok(os.CopyFS(backup, os.DirFS(filepath.Join(c.dirs[id], part))))
	return func() {
		c.restores[id] = func(dir string) {
			c.ok(os.RemoveAll(dir))
			c.ok(os.CopyFS(filepath.Join(dir, part), os.DirFS(backup)))
		}
	}
}

// stored returns the state of a key on one node, and whether the node has it.
func (c *cluster) stored(id, key string) (versions, bool) {
	s := c.stores[id]
	s.mu.Lock()
	defer s.mu.Unlock()
	state, ok := s.keys[key]
	return state, ok
}

// wantStored checks the values of a key on one node.
func (c *cluster) wantStored(id, key string, want ...string) {
	c.Helper()
	if state, _ := c.stored(id, key); !slices.Equal(valuesOf(state), want) {
		c.Errorf("%s has %q for %s, want %q", id, valuesOf(state), key, want)
	}
}

// add writes a value without replacing any.
func (c *cluster) add(id, key, value string) error {
	return put(c.Context(), c.Node(id), key, value, vectorclock.Clock{})
}

// findKey returns a key whose replicas satisfy a condition.
func (c *cluster) findKey(ok func(replicas []string) bool) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); ok(c.Node("n1").Owners(key, copies)) {
			return key
		}
	}
}

// lockedText is a log that is safe for concurrent use.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
