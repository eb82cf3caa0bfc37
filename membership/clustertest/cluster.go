package clustertest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/internal/nodelog"
	"github.com/clusterluck/clusterluck/membership/internal/prestart"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/hook"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// flushTime exceeds the delay with which nodes save the changes that they have received.
const flushTime = 6 * time.Second

// stopTime limits the graceful stop of a node.
const stopTime = time.Minute

// A StartFunc starts a server of the program under test on a node. It is called each
// time a node starts or restarts.
type StartFunc = func(*membership.Cluster) (*genserver.Server, error)

// A Config customizes a test cluster. [New] uses the zero Config.
type Config struct {
	// Seed seeds the random choice of which messages a lossy network drops. The default
	// is 1.
	Seed uint64

	// EncodeLocal sets the field of that name in each node's configuration, so that calls
	// within a node copy their values as remote calls do. The default is false.
	EncodeLocal bool

	// Node, if not nil, is called before each start or restart of a node to adjust its
	// configuration, such as its weight, zone or seed addresses.
	//
	// The configuration's Dir is preset to a temporary directory that serves as the
	// node's disk. Clear Dir to run the node without persistent state. If you set it to
	// a path outside the temporary directory, you must manage that path yourself: a
	// killed node may still write to it, and calling [Cluster.Wipe] fails the test.
	//
	// The Logger that it receives writes only recovered panics, to [slog.Default].
	Node func(*membership.Config)
}

// A Cluster is a set of nodes and the in-memory network between them. Call its methods
// only from the test's goroutine. The nodes themselves are safe for concurrent use.
type Cluster struct {
	t        testing.TB
	config   Config
	starts   []StartFunc
	cookie   string
	network  *transporttest.Network
	nodes    []*node           // in the order in which they were added
	sides    int               // the number of sides that Partition has created
	ended    chan struct{}     // closed by the test's cleanup; the OnStop functions of killed servers wait for that
	cleanups []<-chan struct{} // each is closed when those functions of one server have returned

	mu    sync.Mutex
	addrs map[string]string // of the members, by ID; the seeds of clients
}

// A node holds the state that outlives a killed process.
type node struct {
	id      string
	side    int    // nodes of one side reach each other
	dir     string // its disk
	foreign string // the Dir that Config.Node set, if it is outside dir
	client  bool
	minimum int // its Config.MinMembers
	process *process
	live    *membership.Cluster
	steps   prestart.Shutdown // of live
	servers []*genserver.Server
}

// New starts a cluster of n nodes named "n1", "n2" and so on, starts the given servers
// on each, and waits until the nodes have converged. It must be called inside
// [synctest.Test]. The nodes and servers are stopped when the test ends.
func New(t testing.TB, n int, servers ...StartFunc) *Cluster {
	t.Helper()
	return Config{}.New(t, n, servers...)
}

// New is like the function [New], but uses the configuration c.
func (c Config) New(t testing.TB, n int, servers ...StartFunc) *Cluster {
	t.Helper()
	if !inBubble() {
		t.Fatal("clustertest: New must be called inside synctest.Test")
	}
	if c.Seed == 0 {
		c.Seed = 1
	}
	all := &Cluster{t: t, config: c, starts: servers, cookie: transport.NewCookie(), network: transporttest.New(c.Seed)}
	all.addrs, all.ended = make(map[string]string), make(chan struct{})
	t.TempDir() // registers the removal of the directories, so that it runs after all.end
	t.Cleanup(all.end)
	for i := range n {
		all.Add(fmt.Sprintf("n%d", i+1))
	}
	if n > 1 {
		all.meet()
		all.WaitAgree()
		time.Sleep(flushTime)
	}
	return all
}

// inBubble reports whether the caller is in a bubble.
func inBubble() (in bool) {
	defer func() { in = recover() == nil }()
	synctest.Wait()
	return true
}

// meet joins all nodes to the first.
func (c *Cluster) meet() {
	c.t.Helper()
	errs := make([]error, len(c.nodes))
	var wait sync.WaitGroup
	for i, n := range c.nodes[1:] {
		wait.Go(func() { errs[i] = n.live.Meet(context.Background(), c.nodes[0].live.Addr()) })
	}
	wait.Wait()
	for _, err := range errs {
		if err != nil {
			c.t.Fatalf("clustertest: %v", err)
		}
	}
}

// end kills all nodes and closes the network.
func (c *Cluster) end() {
	if c.t.Failed() {
		c.t.Logf("clustertest: the network had seed %d", c.config.Seed)
	}
	c.kill(c.nodes)
	c.network.Close()
	c.cleanUpServers()
	synctest.Wait() // for handlers that still write to a disk: the directories are removed next
}

// cleanUpServers runs the OnStop functions of the killed servers. It waits for them, because the fake clock stops with
// the test, and a function that sleeps would then never return.
func (c *Cluster) cleanUpServers() {
	close(c.ended)
	timeout := time.After(stopTime)
	for _, cleaned := range c.cleanups {
		select {
		case <-cleaned:
		case <-timeout:
			return
		}
	}
}

// Network returns the in-memory network, for injecting other kinds of faults. Its host
// names are the node IDs. Its Kill method does not stop a node; use [Cluster.Kill] for that.
func (c *Cluster) Network() *transporttest.Network { return c.network }

// Nodes returns the running nodes, in the order in which they were added. It omits
// clients.
func (c *Cluster) Nodes() []*membership.Cluster {
	var running []*membership.Cluster
	for _, n := range c.nodes {
		if n.runs() && !n.client {
			running = append(running, n.live)
		}
	}
	return running
}

// runs reports whether the node was neither killed nor closed.
func (n *node) runs() bool {
	if n.live == nil {
		return false
	}
	select {
	case <-n.live.Kernel().Done():
		return false
	default:
		return true
	}
}

// Node returns the node with the given ID. It fails the test if that node does not
// exist or is not running.
func (c *Cluster) Node(id string) *membership.Cluster {
	c.t.Helper()
	n := c.find(id)
	if !n.runs() {
		c.t.Fatalf("clustertest: node %s is not running", id)
	}
	return n.live
}

func (c *Cluster) find(id string) *node {
	c.t.Helper()
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.id == id })
	if i < 0 {
		c.t.Fatalf("clustertest: unknown node %s", id)
	}
	return c.nodes[i]
}

// Add starts an additional node and its servers. The node is standalone until it calls
// [membership.Cluster.Meet] or a member inserts it.
func (c *Cluster) Add(id string) *membership.Cluster {
	c.t.Helper()
	return c.add(&node{id: id, dir: c.t.TempDir()})
}

// AddClient starts a client, which discovers all nodes as its seeds and runs none of the
// servers; see membership.Config.Client. Call [Cluster.WaitAgree] to wait for its ring. The
// other methods take id, not the result of the client's ID method.
//
// Config.Node is called for clients too. The fields that a client must not have are then cleared.
func (c *Cluster) AddClient(id string) *membership.Cluster {
	c.t.Helper()
	return c.add(&node{id: id, dir: c.t.TempDir(), client: true})
}

// seeds returns the addresses of all nodes other than clients, whether or not they run.
func (c *Cluster) seeds(context.Context) (addrs []string, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Values(c.addrs)), nil
}

func (c *Cluster) add(n *node) *membership.Cluster {
	c.t.Helper()
	c.network.Host(n.id)
	for _, o := range c.nodes {
		if o.side != n.side {
			c.network.Cut(n.id, o.id)
		}
	}
	c.nodes = append(c.nodes, n)
	return c.start(n)
}

// start starts a node and the servers on it.
func (c *Cluster) start(n *node) *membership.Cluster {
	c.t.Helper()
	n.process = new(process) // first, because the test may end in Config.Node
	config := membership.Config{ID: n.id, Addr: n.id + ":7022", Cookie: c.cookie, Network: c.network.Host(n.id), Dir: n.dir}
	config.EncodeLocal = c.config.EncodeLocal
	config.Logger = nodelog.PanicsOnly() // the faults that a test injects cause warnings
	if n.client {
		config.Client, config.Addr, config.Discover = true, "", c.seeds
	}
	if c.config.Node != nil {
		c.config.Node(&config)
	}
	if n.client {
		config.Dir, config.Weight, config.Meta, config.Eviction, config.Sign = "", 0, nil, membership.Eviction{}, nil
	}
	if config.Network != nil {
		n.process.Network, config.Network = config.Network, n.process
	}
	n.foreign, n.minimum = "", config.MinMembers
	if in, err := filepath.Rel(n.dir, config.Dir); config.Dir != "" && (err != nil || !filepath.IsLocal(in)) {
		n.foreign = config.Dir
	}
	var err error
	ctx := prestart.NewContext(context.Background(), 0, func(_ *transport.Kernel, steps prestart.Shutdown) { n.steps = steps })
	if n.live, err = membership.Start(ctx, config); err != nil {
		n.live = nil
		c.t.Fatalf("clustertest: start %s: %v", n.id, err)
	}
	if n.client {
		return n.live
	}
	c.mu.Lock()
	c.addrs[n.id] = n.live.Addr()
	c.mu.Unlock()
	for _, start := range c.starts {
		s, err := start(n.live)
		if err != nil {
			c.t.Fatalf("clustertest: start a server on %s: %v", n.id, err)
		}
		n.servers = append(n.servers, s)
	}
	return n.live
}

// Kill crashes the given nodes simultaneously, like kill -9: their peers see the
// connections break. Each node's disk is preserved for [Cluster.Restart].
//
// Every server of the node ends, whoever has started it. Its OnStop functions run only in the test's cleanup, so they
// can save nothing that the test sees. Use [Cluster.Stop] to run them. A running handler has its context canceled,
// and the program's own goroutines keep running unless they watch the context of their server.
//
// The disk is copied file by file, possibly while the node is still writing. If several
// files must be consistent with each other, call [synctest.Wait] first.
//
// To simulate a power failure, in which peers see only silence, call
// [Cluster.Partition] on the node first.
func (c *Cluster) Kill(ids ...string) {
	c.t.Helper()
	nodes := make([]*node, len(ids))
	for i, id := range ids {
		nodes[i] = c.find(id)
	}
	for _, n := range nodes {
		c.network.Freeze(n.id) // stops all traffic, so that no message makes the node write
	}
	for _, n := range nodes {
		c.copyDisk(n)
	}
	c.kill(nodes)
}

// kill stops nodes and their servers, and waits for them to exit.
func (c *Cluster) kill(nodes []*node) {
	for _, n := range nodes {
		n.process.killed.Store(true)
		c.network.Kill(n.id)
	}
	for _, n := range nodes {
		if n.live != nil {
			c.killServers(n.live.Kernel())
			n.live.Kernel().Abort()
			c.killServers(n.live.Kernel()) // any that has started meanwhile; an aborted kernel starts none
			n.live.Close()
		}
		n.live, n.servers = nil, nil
	}
}

// killServers kills the servers of a kernel, except those that the node needs in order to close.
func (c *Cluster) killServers(k *transport.Kernel) {
	var kills []func() <-chan struct{}
	for _, name := range k.Names() {
		service, _ := k.Lookup(name)
		if server, ok := service.(hook.Server); ok && name != "gossip" && name != membership.EndpointName {
			kills = append(kills, server.Abandon(c.ended))
		}
	}
	for _, kill := range kills {
		c.cleanups = append(c.cleanups, kill())
	}
}

// Stop shuts the given nodes down gracefully, one after the other, as a program does on SIGTERM. Each node leaves its
// pools, stops the servers of the [StartFunc] values in reverse order, and closes. Those servers handle their queued
// messages and run their OnStop functions. Any other server ends as with [Cluster.Kill].
//
// As in service.Run, a node that has left or was removed routes by its last ring meanwhile. Stop drains no entity host,
// so that requires the node's hosts to have drained.
//
// A member stays in the ring, and [Cluster.Restart] starts it again. Stop fails the test if a node is not running, or
// takes more than a minute.
func (c *Cluster) Stop(ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		c.Node(id)
		n := c.find(id)
		if err := n.stop(); err != nil {
			c.t.Fatalf("clustertest: stop %s: %v", id, err)
		}
		c.kill([]*node{n})
	}
}

func (n *node) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTime)
	defer cancel()

	// The last ring lists the node's entity hosts. One that has not drained would activate entities that have moved.
	ownsEntities := slices.ContainsFunc(n.live.Entities(), func(host membership.EntityStats) bool { return !host.Draining })
	if !ownsEntities {
		n.steps.KeepLastRing()
	}

	var errs []error
	self, _ := n.live.Member(n.live.ID())
	for _, pool := range self.Pools() {
		errs = append(errs, n.live.Pool(pool).Drain(ctx))
	}
	for _, s := range slices.Backward(n.servers) {
		errs = append(errs, s.Stop(ctx))
	}
	return errors.Join(append(errs, n.live.Close())...)
}

// copyDisk moves a node to a copy of its disk, which the dying process cannot modify.
func (c *Cluster) copyDisk(n *node) {
	c.t.Helper()
	for {
		dir := c.t.TempDir()
		err := os.CopyFS(dir, os.DirFS(n.dir))
		if err == nil {
			n.dir = dir
			return
		}
		if _, gone := os.Stat(n.dir); gone != nil || !errors.Is(err, fs.ErrNotExist) {
			c.t.Fatalf("clustertest: copy the disk of %s: %v", n.id, err)
		}
		// A file was removed or renamed during the copy, which may therefore lack it. Try
		// again.
	}
}

// Restart starts a killed, stopped or closed node again, from the state on its disk. If the node
// is still running, Restart kills it first.
func (c *Cluster) Restart(id string) *membership.Cluster {
	c.t.Helper()
	n := c.find(id)
	if n.runs() {
		c.Kill(id)
	}
	c.kill([]*node{n}) // cleans up after a node that was closed
	return c.start(n)
}

// Wipe erases a node's disk. It fails the test if the node is running.
func (c *Cluster) Wipe(id string) {
	c.t.Helper()
	n := c.find(id)
	if n.runs() {
		c.t.Fatalf("clustertest: cannot wipe the disk of node %s while it is running", id)
	}
	if n.foreign != "" {
		c.t.Fatalf("clustertest: cannot wipe node %s: Config.Node set its Dir to %s, which the test must wipe itself", id, n.foreign)
	}
	n.dir = c.t.TempDir()
}
