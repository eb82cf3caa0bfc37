// Package soak has a cluster of processes count while they are killed and started again,
// one after the other, and holds what they answer against what they have in the end.
package soak

import (
	"context"
	"errors"
	"fmt"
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

// A Config says how long, and how rough.
type Config struct {
	For     time.Duration
	Nodes   int
	Every   time.Duration // between two kills
	Away    time.Duration // from a kill to the next start
	Callers int
}

// callMax is how long a call may take. It is more than a node is away for, so that calls
// wait for its return.
const callMax = 5 * time.Second

// A Report says what happened.
type Report struct {
	Kills        int    `json:"kills"`
	Acknowledged uint64 `json:"acknowledged"`           // increments that were answered
	Unanswered   uint64 `json:"unanswered"`             // that may have been counted, or not
	Refused      uint64 `json:"refused"`                // that certainly reached no node
	Wrong        uint64 `json:"wrong"`                  // answers to another call, and totals that fell
	Lost         uint64 `json:"lost"`                   // acknowledged increments that no node has in the end
	Invented     uint64 `json:"invented"`               // increments that nobody made
	RSSEarly     uint64 `json:"memory_early,omitempty"` // bytes of a node in the second minute; 0 in a short run
	RSSLate      uint64 `json:"memory_late,omitempty"`  // in the last
}

// Err returns what was not as it must be.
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

// A Run is a soak that is under way.
type Run struct {
	Config
	nodes  []*stage.Node
	kernel *transport.Kernel // calls the nodes, and is none
	ledger []*ledger         // by node

	wrong atomic.Uint64
	kills atomic.Int64
	rss   memory
}

// New starts the nodes, which meet each other.
func New(ctx context.Context, c Config, s *stage.Stage) (*Run, error) {
	r := &Run{Config: c}
	var err error
	r.kernel, err = transport.Start(context.WithoutCancel(ctx), transport.Config{
		ID: "soak", Role: transport.RoleAdmin, Cookie: s.Cookie, CallTimeout: callMax,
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

// Close ends the nodes.
func (r *Run) Close() {
	r.kernel.Abort()
	for _, n := range r.nodes {
		n.Stop()
	}
}

// Soak calls and kills until the time is over, and then looks at what there is. It gives up
// when ctx ends.
func (r *Run) Soak(ctx context.Context) (Report, error) {
	storm, cancel := context.WithTimeout(ctx, r.For)
	defer cancel()
	var callers, watchers sync.WaitGroup
	for range r.Callers {
		callers.Go(func() {
			last := make([]uint64, len(r.nodes)) // totals that this caller was told
			for storm.Err() == nil {
				r.call(ctx, last) // one that has begun is ended: else nobody would know what came of it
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

// kill kills one node after the other, and starts each again.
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

// alive returns an error if a node has ended though nobody ended it.
func alive(n *stage.Node) error {
	if last, died := n.Died(); died {
		return fmt.Errorf("node %s exited unexpectedly: %s", n.ID, last)
	}
	return nil
}

// call has a node count, by chance one of them.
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
		_ = cli.Wait(ctx, time.Millisecond) // such as while the counter is not there yet
	default:
		r.ledger[i].close(token, unanswered)
	}
}

// settle has each node answer once more, and compares what it has on disk with what callers
// know.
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

// answers waits until a node, which may just have started, says its total.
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

// Now returns what is known so far.
func (r *Run) Now() Report {
	report := Report{Wrong: r.wrong.Load(), Kills: int(r.kills.Load())}
	for _, l := range r.ledger {
		l.add(&report)
	}
	return report
}
