package entitytest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/harness"
	"github.com/clusterluck/clusterluck/membership/internal/suspend"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A Kind is an [entity.Kind] of any state type.
type Kind interface {
	Start(context.Context, *membership.Cluster) (*entity.Host, error)
}

// A Config customizes an [Env]. [Start] uses the zero Config.
type Config struct {
	// Strict runs every method, view and alarm twice and discards the first run, as a conflict or a
	// crash can. It also makes each entity dormant after every call. The test fails if the two runs
	// differ in their state, reply, messages or error, or if saving a state loses a field. An
	// effect outside the transaction happens twice, and a handler's time limit doubles. If a
	// handler takes time, its two runs may differ only in times and durations. The default is
	// false.
	Strict bool

	// Random lists the handlers whose runs may differ under Strict, such as those that draw random
	// numbers. Each is "kind.method" or "kind.view", or "kind.alarm" for a kind's alarms. They
	// still run twice. The default is none.
	Random []string

	// AllowFailures lets messages and alarms fail. They are repeated after their backoff, as the
	// test advances the clock. By default the first failure fails the test.
	AllowFailures bool

	// MaxRuns limits the messages and alarms that run after one call, or during one [Env.Advance].
	// Exceeding it fails the test, which ends an endless chain. The default is 10,000.
	MaxRuns int

	// Nodes, if positive, runs the kinds on each node of a cluster of that size; see [Env.Cluster].
	// The default is one standalone node.
	Nodes int
}

// An Env runs some kinds for one test. Call its methods, and the functions that take it, only from
// the test's goroutine.
type Env struct {
	t        testing.TB
	config   Config
	kinds    []Kind
	store    *recorder
	referee  *referee
	node     *membership.Cluster  // nil if cluster is set
	gate     suspend.Gate         // of node
	cluster  *clustertest.Cluster // nil unless Config.Nodes is set
	programs map[string]harness.Host

	mu    sync.Mutex // the referee stops the hosts from other goroutines
	hosts []host
}

// A host is one kind on one node. It may have closed.
type host struct {
	harness.Host
	public *entity.Host
	node   *membership.Cluster
}

func (h host) closed() bool {
	select {
	case <-h.public.Server().Done():
		return true
	default:
		return false
	}
}

// Start runs kinds on one node until the test ends. It must be called inside [synctest.Test].
// Every kind uses [Env.Store] instead of its own Store. As in production, a kind that has one cannot send
// messages to a kind that has none.
func Start(t testing.TB, kinds ...Kind) *Env {
	t.Helper()
	return Config{}.Start(t, kinds...)
}

// Start is like the function [Start], but uses the configuration c.
func (c Config) Start(t testing.TB, kinds ...Kind) *Env {
	t.Helper()
	if !inBubble() {
		t.Fatal("entitytest: Start must be called inside synctest.Test")
	}
	if c.MaxRuns < 0 || c.Nodes < 0 {
		t.Fatal("entitytest: MaxRuns or Nodes is negative")
	}
	c.MaxRuns = cmp.Or(c.MaxRuns, 10_000)
	e := &Env{t: t, config: c, kinds: slices.Clone(kinds), store: newRecorder(), programs: make(map[string]harness.Host)}
	e.referee = newReferee(t, c, e.abort)
	t.Cleanup(e.awaitHandlers) // runs after the nodes stop
	if c.Nodes > 0 {
		e.startCluster()
	} else {
		e.startNode()
	}
	t.Cleanup(e.finish) // runs before the nodes stop
	e.RunUntilIdle()    // a pinned key may have an alarm that is due
	return e
}

func inBubble() (in bool) {
	defer func() { in = recover() == nil }()
	synctest.Wait()
	return true
}

func (e *Env) startNode() {
	e.t.Helper()
	network := transporttest.New(1)
	config := membership.Config{ID: "n1", Addr: "n1:7022", Cookie: transport.NewCookie(), Network: network.Host("n1")}
	e.configure(&config)
	var err error
	e.node, err = membership.Start(suspend.NewContext(context.Background(), &e.gate), config)
	if err != nil {
		network.Close()
		e.t.Fatalf("entitytest: %v", err)
	}
	e.t.Cleanup(func() {
		e.node.Kernel().Abort()
		e.node.Close()
		network.Close()
		synctest.Wait()
	})
	e.startHosts()
}

func (e *Env) startCluster() {
	e.t.Helper()
	var starts []clustertest.StartFunc
	for _, k := range e.kinds {
		starts = append(starts, func(node *membership.Cluster) (*genserver.Server, error) {
			return serverOf(e.startHost(node, k))
		})
	}
	e.cluster = clustertest.Config{Node: e.configure}.New(e.t, e.config.Nodes, starts...)
}

// configure sends a node's warnings to the test's log.
func (e *Env) configure(c *membership.Config) {
	handler := slog.NewTextHandler(e.referee, &slog.HandlerOptions{Level: slog.LevelWarn})
	c.Logger = slog.New(handler)
	if e.config.Strict {
		// Strict runs each handler twice, so double the default timeout.
		c.CallTimeout = 10 * time.Second
	}
}

// startHosts starts every kind on the standalone node.
func (e *Env) startHosts() {
	e.t.Helper()
	for _, k := range e.kinds {
		if _, err := e.startHost(e.node, k); err != nil {
			e.referee.check()
			e.t.Fatalf("entitytest: %v", err)
		}
	}
}

func (e *Env) startHost(node *membership.Cluster, k Kind) (*entity.Host, error) {
	h := host{node: node}
	ctx := harness.NewContext(context.Background(), &harness.Hooks{
		Store:    e.store,
		InMemory: e.inMemory,
		Strict:   e.config.Strict,
		Run:      e.referee.run,
		Encoded:  e.referee.checkEncoding,
		Failed:   e.referee.deliveryFailed,
		Started:  func(started harness.Host) { h.Host = started },
	})
	var err error
	h.public, err = k.Start(ctx, node)
	if err != nil {
		return nil, err
	}
	if h.Kind == "" {
		return nil, fmt.Errorf("the Start method of %T did not pass its context to entity.Start", k)
	}
	e.programs[h.Kind] = h.Host
	e.mu.Lock()
	defer e.mu.Unlock()
	e.hosts = append(slices.DeleteFunc(e.hosts, host.closed), h)
	return h.public, nil
}

// running returns the hosts that have not closed.
func (e *Env) running() []host {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(e.hosts), host.closed)
}

// inMemory implements harness.Hooks.InMemory.
func (e *Env) inMemory(kind string) bool {
	return slices.ContainsFunc(e.running(), func(h host) bool { return h.Kind == kind && !h.Stored })
}

// stopHosts stops every kind on the standalone node, until restart is called. Their states are in the store.
func (e *Env) stopHosts() (restart func()) {
	unmute := e.referee.mute() // the test has not caused this outage
	for _, h := range e.running() {
		h.public.Close()
	}
	synctest.Wait()
	return func() {
		defer unmute()
		e.startHosts()
	}
}

// abort stops the nodes of a test that has failed, which ends the calls and watches that it waits for.
func (e *Env) abort() {
	for _, h := range e.running() {
		h.node.Kernel().Abort()
	}
}

// finish lets the messages that are in flight arrive, so that the test cannot miss their failures.
func (e *Env) finish() {
	defer e.referee.finish()
	if !e.t.Failed() {
		e.awaitIdle(time.Now().Add(time.Second))
	}
}

// awaitHandlers gives a handler that ignores its context the time to return. The clock stops with
// the test, so the bubble would otherwise report a deadlock.
func (e *Env) awaitHandlers() {
	deadline := time.Now().Add(e.idleTimeout())
	for e.referee.anyRunning(nil) != "" && time.Now().Before(deadline) {
		time.Sleep(time.Second)
	}
	synctest.Wait()
}

// Node returns a running node, for the calls of the code under test. Without Config.Nodes it is
// always the same. In a cluster, call Node again after a crash or a long [Env.Advance].
func (e *Env) Node() *membership.Cluster {
	e.t.Helper()
	if e.cluster == nil {
		return e.node
	}
	nodes := e.cluster.Nodes()
	if len(nodes) == 0 {
		e.referee.check()
		e.t.Fatal("entitytest: no node is running")
	}
	return nodes[0]
}

// Cluster returns the cluster, whose methods crash, restart and partition nodes. Each node that
// starts or restarts hosts all kinds. Cluster fails the test unless Config.Nodes is set.
func (e *Env) Cluster() *clustertest.Cluster {
	e.t.Helper()
	if e.cluster == nil {
		e.t.Fatal("entitytest: Cluster needs Config.Nodes")
	}
	return e.cluster
}

// Store returns the in-memory store that all kinds use.
func (e *Env) Store() entity.TxStore { return e.store }

// Enqueuer returns the queue of [Env.Store], for code that calls [entity.Method.Enqueue]. Each message
// commits at once, and [Sent] lists it without a sender.
func (e *Env) Enqueuer() entity.Enqueuer { return e.store }

// Host returns a function that starts k unchanged on a node of [clustertest.New]. Use it to test
// what only memory mode does, such as Kind.Expire and Kind.Merge.
func Host(k Kind) clustertest.StartFunc {
	return func(node *membership.Cluster) (*genserver.Server, error) {
		return serverOf(k.Start(context.Background(), node))
	}
}

func serverOf(h *entity.Host, err error) (*genserver.Server, error) {
	if err != nil {
		return nil, err
	}
	return h.Server(), nil
}
