// Package chaos runs counters on a cluster of processes, while it injects process, disk
// and network faults and an operator changes the ring. It records everything in a history,
// which package history checks. A run alternates between storms, which are rounds of
// faults, and calm periods.
package chaos

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/history"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/lan"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// stormMax is the maximum length of a storm. Faults that start within a storm may outlast
// it.
const stormMax = 15 * time.Second

// The time limits of a run, which its history records.
const (
	downMax   = 5 * time.Second  // until a dead node is reported down
	settleMax = 15 * time.Second // until the cluster has recovered from a fault
)

// A Config holds the parameters of a run.
type Config struct {
	For     time.Duration
	Seed    uint64
	Nodes   int
	Callers int
	Net     lan.Net
	Log     string // the path prefix of the nodes' log files; empty disables logs
	Say     func(format string, args ...any)
}

// A Run is a chaos run in progress.
type Run struct {
	Config
	ids     []string
	nodes   map[string]*stage.Node
	kills   map[string]*sync.Mutex // serializes the kills of each node
	history *history.Writer
	tool    *transport.Kernel // for the operator and the watchers; exempt from network faults
	caller  *transport.Kernel
	planner *planner
	ring    map[string]int // the weights that the operator has set

	mu           sync.Mutex
	latest       map[string]look // the latest view of each node
	number       int             // the number of faults so far
	acknowledged atomic.Uint64
}

// A look is a node's view, with the time at which it was requested.
type look struct {
	at   time.Duration
	view history.View
}

// New starts the nodes and forms a cluster of them. The run's history is written to w.
func New(ctx context.Context, c Config, s *stage.Stage, w *history.Writer) (*Run, error) {
	r := &Run{
		Config: c, nodes: make(map[string]*stage.Node), kills: make(map[string]*sync.Mutex), history: w, ring: make(map[string]int),
		latest: make(map[string]look),
	}
	for i := range c.Nodes {
		r.ids = append(r.ids, fmt.Sprint("n", i+1))
	}
	w.Note(history.Line{Run: &history.Run{
		Seed: c.Seed, Network: c.Net.Kind(), Nodes: r.ids, Down: downMax, Settle: settleMax,
	}})
	if err := r.start(ctx, s); err != nil {
		r.Close()
		return nil, err
	}
	r.planner = newPlanner(c.Seed, r.ids, r.kinds())
	return r, nil
}

func (r *Run) start(ctx context.Context, s *stage.Stage) error {
	for _, k := range []struct {
		name   string
		kernel **transport.Kernel
	}{{"", &r.tool}, {"callers", &r.caller}} {
		host, err := r.Net.Add(k.name, "")
		if err != nil {
			return err
		}
		*k.kernel, err = transport.Start(context.WithoutCancel(ctx), transport.Config{
			ID: "chaos-" + k.name, Role: transport.RoleAdmin, Cookie: s.Cookie, Network: host,
			CallTimeout: callMax, PingEvery: time.Second, PingTimeout: 3 * time.Second,
			Backoff: transport.Backoff{Min: 50 * time.Millisecond, Max: time.Second}, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			return err
		}
	}
	var first []string
	for _, id := range r.ids {
		if ctx.Err() != nil { // the nodes themselves ignore Ctrl-C
			return ctx.Err()
		}
		if err := r.add(s, id, first); err != nil {
			return err
		}
		first = []string{r.nodes[r.ids[0]].Addr}
	}
	return nil
}

// add starts a node.
func (r *Run) add(s *stage.Stage, id string, join []string) error {
	if err := os.MkdirAll(s.Folder(id), 0o700); err != nil {
		return err
	}
	host, err := r.Net.Add(id, s.Folder(id))
	if err != nil {
		return err
	}
	setup := stage.Setup{ID: id, Join: join, Profile: membership.Local}
	if r.Log != "" {
		setup.Log = r.Log + "." + id + ".log"
	}
	at := r.history.Now()
	n, err := s.StartOn(host, setup)
	r.nodes[id], r.kills[id] = n, new(sync.Mutex)
	if err != nil {
		return err
	}
	r.ring[id] = membership.DefaultWeight
	r.history.Write(at, history.Line{Life: &history.Life{Node: id, State: history.Up}})
	r.history.Write(at, history.Line{Change: &history.Change{Do: "start", Node: id, Weight: r.ring[id], Via: id, Outcome: history.Done}})
	for _, k := range []*transport.Kernel{r.tool, r.caller} {
		if err := k.Keep(id, n.Addr); err != nil {
			return err
		}
	}
	return nil
}

// Close stops the nodes.
func (r *Run) Close() {
	for _, k := range []*transport.Kernel{r.tool, r.caller} {
		if k != nil {
			k.Abort()
		}
	}
	var ends sync.WaitGroup
	for _, n := range r.nodes {
		ends.Go(n.Stop)
	}
	ends.Wait()
}

// Storm runs storms, each followed by a calm period, until the run's time is up or ctx
// ends.
func (r *Run) Storm(ctx context.Context) error {
	began := time.Now()
	watching, stop := context.WithCancel(ctx)
	var others sync.WaitGroup
	defer others.Wait()
	defer stop()
	for _, id := range r.ids {
		others.Go(func() { r.watch(watching, id) })
	}
	for range r.Callers {
		others.Go(func() { r.call(watching) })
	}
	others.Go(func() { r.stalls(watching) })
	r.settle(ctx, false)
	for n := 1; (n == 1 || time.Since(began) < r.For) && ctx.Err() == nil; n++ { // always run at least one storm
		storm := r.planner.storm(min(r.For, stormMax))
		r.Say("%v of %v, %d faults, %d increments acknowledged; round %d: %v", time.Since(began).Round(time.Second), r.For, r.count(), r.acknowledged.Load(), n, storm)
		if err := r.runStorm(ctx, storm); err != nil {
			return err
		}
		r.settle(ctx, n%8 == 0)
	}
	return ctx.Err()
}

// runStorm executes the faults and the operator's orders of one storm.
func (r *Run) runStorm(ctx context.Context, s Storm) error {
	began := time.Now()
	errs := make(chan error, len(s.Steps))
	var all sync.WaitGroup
	for _, step := range s.Steps {
		all.Go(func() {
			if cli.Wait(ctx, time.Until(began.Add(step.At))) == nil {
				errs <- r.fault(ctx, step)
			}
		})
	}
	for _, order := range s.Orders {
		if cli.Wait(ctx, time.Until(began.Add(order.At))) == nil {
			r.order(ctx, order)
		}
	}
	all.Wait()
	close(errs)
	for err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// settle waits until all nodes agree on the ring that the operator has set. If they miss
// the time limit, the history shows the violation, and the operator continues from the
// actual ring. If long is set, settle waits out the whole limit, to check that the cluster
// stays healthy.
func (r *Run) settle(ctx context.Context, long bool) {
	began := r.history.Now()
	for (long || !r.agree(began)) && cli.Wait(ctx, 100*time.Millisecond) == nil {
		if r.history.Now() > began+settleMax+3*time.Second {
			r.adopt()
			break
		}
	}
	for _, id := range r.ids {
		if files, rss := r.nodes[id].Usage(); files > 0 {
			r.history.Note(history.Line{Usage: &history.Usage{Node: id, Files: files, RSS: rss}})
		}
	}
}

// adopt replaces the operator's expected ring with the ring of the first node that is in a
// cluster.
func (r *Run) adopt() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range r.ids {
		if v := r.latest[id].view; len(v.Ring) > 1 {
			r.ring = maps.Clone(v.Ring)
			return
		}
	}
}

// agree reports whether every node has reported the expected view since the given time.
func (r *Run) agree(since time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	var digests []uint64
	for _, id := range r.ids {
		l := r.latest[id]
		in := r.ring[id] > 0
		if l.at < since || l.view.Error != "" || l.view.Alone == in {
			return false
		}
		if in {
			digests = append(digests, l.view.Digest)
			if !maps.Equal(l.view.Ring, r.ring) || len(l.view.Status) > 0 {
				return false
			}
		}
	}
	return len(slices.Compact(digests)) == 1
}
