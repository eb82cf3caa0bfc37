// Package soak increments counters on a cluster of processes while it kills and restarts
// them one at a time. At the end it checks the replies against the nodes' stored
// increments.
package soak

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/counter"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A Config holds the parameters of a run.
type Config struct {
	For     time.Duration
	Nodes   int
	Every   time.Duration // the interval between kills
	Away    time.Duration // the time from a kill to the restart
	Callers int
}

// callMax is the timeout of a call. It is longer than a node's downtime, so that calls
// wait for the restart.
const callMax = 5 * time.Second

// A Report holds the results of a run.
type Report struct {
	Kills        int    `json:"kills"`
	Acknowledged uint64 `json:"acknowledged"`           // increments that were confirmed
	Unanswered   uint64 `json:"unanswered"`             // increments that may or may not have been applied
	Refused      uint64 `json:"refused"`                // increments that were certainly not delivered
	Wrong        uint64 `json:"wrong"`                  // replies to another call, and totals that decreased
	Lost         uint64 `json:"lost"`                   // acknowledged increments that are missing at the end
	Invented     uint64 `json:"invented"`               // increments that were applied without a request
	RSSEarly     uint64 `json:"memory_early,omitempty"` // a node's RSS in the second minute, in bytes; 0 in a short run
	RSSLate      uint64 `json:"memory_late,omitempty"`  // the same in the last minute
}

// Err returns the failures in the report, or nil if there are none.
func (r Report) Err() error {
	var errs []error
	add := func(n uint64, what string) {
		if n > 0 {
			errs = append(errs, fmt.Errorf("%d %s", n, what))
		}
	}
	add(r.Lost, "acknowledged increments were lost")
	add(r.Invented, "increments were applied without a request")
	add(r.Wrong, "replies were wrong")
	if r.RSSEarly > 0 && float64(r.RSSLate) > 1.1*float64(r.RSSEarly) {
		errs = append(errs, fmt.Errorf("memory of a node grew from %.1f to %.1f MiB", float64(r.RSSEarly)/(1<<20), float64(r.RSSLate)/(1<<20)))
	}
	return errors.Join(errs...)
}

// A Run is a soak in progress.
type Run struct {
	Config
	nodes  []*stage.Node
	kernel *transport.Kernel // the client that calls the nodes
	ledger []*ledger         // by node

	wrong atomic.Uint64
	kills atomic.Int64
	rss   memory
}

// New starts the nodes and forms a cluster of them.
func New(ctx context.Context, c Config, s *stage.Stage) (*Run, error) {
	r := &Run{Config: c}
	var err error
	r.kernel, err = transport.Start(context.WithoutCancel(ctx), transport.Config{
		ID: "soak", Role: transport.RoleAdmin, Cookie: s.Cookie, CallTimeout: callMax, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	var first []string
	for i := range c.Nodes {
		if ctx.Err() != nil { // the nodes themselves ignore Ctrl-C
			r.Close()
			return nil, ctx.Err()
		}
		n, err := s.Start(fmt.Sprint("n", i+1), false, first...)
		if err == nil {
			r.nodes = append(r.nodes, n)
			r.ledger = append(r.ledger, &ledger{first: uint64(i) << 56})
			first = []string{r.nodes[0].Addr}
			err = r.kernel.Keep(n.ID, n.Addr)
		}
		if err != nil {
			r.Close()
			return nil, err
		}
	}
	return r, nil
}

// Close stops the nodes.
func (r *Run) Close() {
	r.kernel.Abort()
	for _, n := range r.nodes {
		n.Stop()
	}
}

// Soak sends calls and kills nodes until the run's time is up, and then audits the
// counters. It returns early if ctx ends.
func (r *Run) Soak(ctx context.Context) (Report, error) {
	storm, cancel := context.WithTimeout(ctx, r.For)
	defer cancel()
	var callers, watchers sync.WaitGroup
	for range r.Callers {
		callers.Go(func() {
			last := make([]uint64, len(r.nodes)) // the last total that this caller received from each node
			for storm.Err() == nil {
				r.call(ctx, last) // uses ctx, so that the end of the run does not make the outcome unknown
			}
		})
	}
	watchers.Go(func() { r.rss.watch(storm, r.nodes) })
	err := r.kill(storm)
	cancel()
	callers.Wait()
	watchers.Wait()
	if err = errors.Join(err, ctx.Err()); err != nil {
		return Report{}, err
	}
	return r.settle(ctx)
}

// kill kills and restarts the nodes in turn.
func (r *Run) kill(ctx context.Context) error {
	for i := 0; cli.Wait(ctx, r.Every-r.Away) == nil; i++ {
		n := r.nodes[i%len(r.nodes)]
		if err := alive(n); err != nil {
			return err
		}
		n.Kill()
		r.kills.Add(1)
		_ = cli.Wait(ctx, r.Away)
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}

// alive returns an error if a node has exited unexpectedly.
func alive(n *stage.Node) error {
	if last, died := n.Died(); died {
		return fmt.Errorf("node %s exited unexpectedly: %s", n.ID, last)
	}
	return nil
}

// call increments the counter of a random node.
func (r *Run) call(ctx context.Context, last []uint64) {
	i := rand.IntN(len(r.nodes))
	token := r.ledger[i].open()
	got, err := genserver.Call[counter.Count](ctx, r.kernel, counter.Name+"@"+r.nodes[i].ID, counter.Add, token)
	switch {
	case err == nil:
		r.ledger[i].close(token, acknowledged)
		if got.Token != token || got.Total <= last[i] {
			r.wrong.Add(1)
		}
		last[i] = got.Total
	case transport.NotDelivered(err):
		r.ledger[i].close(token, refused)
		_ = cli.Wait(ctx, time.Millisecond) // back off, for example while the counter has not started yet
	default:
		r.ledger[i].close(token, unanswered)
	}
}

// settle waits until each node replies, and compares its stored increments with its ledger.
func (r *Run) settle(ctx context.Context) (Report, error) {
	report := r.Now()
	for i, n := range r.nodes {
		if err := alive(n); err != nil {
			return report, err
		}
		if err := r.answers(ctx, n); err != nil {
			return report, fmt.Errorf("total of %s: %w", n.ID, err)
		}
		tokens, err := counter.Tokens(n.Folder())
		if err != nil {
			return report, err
		}
		lost, invented := r.ledger[i].audit(tokens)
		report.Lost += lost
		report.Invented += invented
	}
	report.RSSEarly, report.RSSLate = r.rss.compare()
	return report, nil
}

// answers waits until a node, which may have just started, returns its total.
func (r *Run) answers(ctx context.Context, n *stage.Node) error {
	ctx, cancel := context.WithTimeout(ctx, 2*callMax)
	defer cancel()
	for {
		_, err := genserver.Call[counter.Count](ctx, r.kernel, counter.Name+"@"+n.ID, counter.Total, 0)
		if err == nil || cli.Wait(ctx, 10*time.Millisecond) != nil {
			return err
		}
	}
}

// Now returns the results so far.
func (r *Run) Now() Report {
	report := Report{Wrong: r.wrong.Load(), Kills: int(r.kills.Load())}
	for _, l := range r.ledger {
		l.add(&report)
	}
	return report
}
