package trial

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/harness/stage"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/visits"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// demoEntities is the number of entity counters in the demo.
const demoEntities = 100

func entityKey(i int) string { return fmt.Sprint("page:", i) }

// entities increments entity counters without pause, while one node replaces another.
func (d *show) entities(ctx context.Context) error {
	d.say("\nStarting %d entities: in-memory counters, one per key, that follow their key's owner.", demoEntities)
	for _, n := range d.nodes {
		if _, err := d.gateway(ctx, n, visits.Host, ""); err != nil {
			return err
		}
	}
	front := d.nodes[0]
	load := visitLoad{add: func(ctx context.Context, key string) (int, error) { return d.gateway(ctx, front, visits.Add, key) }}
	if err := load.round(ctx); err != nil {
		return err
	}
	held, err := d.placed(ctx)
	if err != nil {
		return err
	}
	d.say("  Counters per node: %s. Calls keep incrementing them during the next two steps.", held)
	if err := load.during(ctx, d.join, d.drain); err != nil {
		return err
	}
	d.say("  All %d calls succeeded, and every counter went from 1 to %d without losing or repeating a value.", load.rounds*demoEntities, load.rounds)
	return nil
}

// gateway sends a request to the entity gateway of n.
func (d *show) gateway(ctx context.Context, n *stage.Node, event, key string) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return genserver.Call[int](ctx, d.tool.Operator.Kernel, visits.Gateway+"@"+n.ID, event, key)
}

// join adds a fourth node, and waits until it has its counters.
func (d *show) join(ctx context.Context) error {
	began := time.Now()
	n, err := d.stage.Start("d", true, d.nodes[0].Addr)
	if err != nil {
		return err
	}
	d.nodes = append(d.nodes, n)
	if _, err := d.tool.At(ctx, n.Addr); err != nil {
		return err
	}
	if _, err := d.gateway(ctx, n, visits.Host, ""); err != nil {
		return err
	}
	held, err := d.placed(ctx)
	if err != nil {
		return err
	}
	d.say("  Node %s joined and received its share in %v: %s.", n.ID, took(began), held)
	return nil
}

// drain makes the second node leave, which first moves its counters to the others.
func (d *show) drain(ctx context.Context) error {
	began, n := time.Now(), d.nodes[1]
	leaving, cancel := context.WithTimeout(ctx, app.DrainTimeout)
	defer cancel()
	if _, err := d.at(n).Leave(leaving); err != nil {
		return err
	}
	n.Stop()
	d.nodes = slices.Delete(d.nodes, 1, 2)
	held, err := d.placed(ctx)
	if err != nil {
		return err
	}
	d.say("  Node %s drained and left in %v: %s.", n.ID, took(began), held)
	return nil
}

// placed waits until each node holds as many counters as the ring assigns to it, and
// returns the counts as text.
func (d *show) placed(ctx context.Context) (string, error) {
	if err := d.agree(ctx); err != nil {
		return "", err
	}
	want := make(map[string]int)
	for i := range demoEntities {
		owners, err := d.tool.Owners(ctx, entityKey(i), 1)
		if err != nil {
			return "", err
		}
		want[owners[0]]++
	}
	return d.tally(want), until(ctx, "the counters did not reach their owners", func(ctx context.Context) bool {
		for _, n := range d.nodes {
			kinds, err := d.at(n).Entities(ctx)
			if err != nil || len(kinds) != 1 || kinds[0].Moving > 0 || kinds[0].Active+kinds[0].Dormant != want[n.ID] {
				return false
			}
		}
		return true
	})
}

// A visitLoad increments all counters in rounds, and checks every reply.
type visitLoad struct {
	add    func(ctx context.Context, key string) (int, error)
	rounds int // the number of completed rounds, which is also the value of every counter
}

func (l *visitLoad) round(ctx context.Context) error {
	for i := range demoEntities {
		got, err := l.add(ctx, entityKey(i))
		if err != nil {
			return fmt.Errorf("counter %s: %w", entityKey(i), err)
		}
		if want := l.rounds + 1; got != want {
			return fmt.Errorf("counter %s: got %d, want %d", entityKey(i), got, want)
		}
	}
	l.rounds++
	return nil
}

// during runs rounds while the steps run in order, and one more round after the last.
// The first error of either ends both.
func (l *visitLoad) during(ctx context.Context, steps ...func(context.Context) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, step := range steps {
			if err := step(ctx); err != nil {
				fail(err)
				return
			}
		}
	}()
	for last := false; !last && ctx.Err() == nil; {
		select {
		case <-done:
			last = true
		default:
		}
		if err := l.round(ctx); err != nil {
			fail(err)
		}
	}
	<-done
	return context.Cause(ctx)
}
