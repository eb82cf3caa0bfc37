package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Events of the command endpoint. A node has them if it reports State.Drains.
const (
	cmdDrain    = "drain"
	cmdResume   = "resume"
	cmdHold     = "hold"
	cmdRelease  = "release"
	cmdHoldings = "holdings"
	cmdAwaited  = "awaited"
)

// Drain hands the entities of every kind on the remote node over to the other hosts, and
// keeps it from getting new ones until [Operator.Resume] or a restart. The node stays in
// the ring.
//
// If the node has states that no other host can take, nothing is drained and the error wraps
// [ErrStatesAtRisk]. If ctx ends first, the handoff continues, and Drain may be called again.
// The error wraps [errors.ErrUnsupported] for a host of a release that cannot be told to drain.
func (o Operator) Drain(ctx context.Context) error { return o.commandHosts(ctx, cmdDrain) }

// Resume undoes [Operator.Drain], so that the remote node gets its share of the entities
// back. The error wraps [ErrLeaving] while the node is being drained in order to leave the ring.
func (o Operator) Resume(ctx context.Context) error { return o.commandHosts(ctx, cmdResume) }

func (o Operator) commandHosts(ctx context.Context, event string) error {
	s, err := o.State(ctx)
	switch {
	case err != nil || s.EntityKinds == 0:
		return err
	case !s.Drains:
		return fmt.Errorf("membership: %s: node %q runs a release without this command%.0w", event, o.Node, errors.ErrUnsupported)
	}
	_, err = genserver.Call[struct{}](ctx, o.Kernel, o.ref(), event, struct{}{})
	return err
}

// endpointDrains registers the commands that concern the node's entity hosts.
func (c *Cluster) endpointDrains(s *genserver.Server) {
	none := struct{}{}
	s.AllowObservers(cmdHoldings, cmdAwaited, cmdCensus)
	answer(s, cmdCensus, func(ctx context.Context, _ struct{}) ([]MemberEntities, error) {
		return c.departure(nil, false).census(ctx)
	})
	answer(s, cmdHoldings, func(ctx context.Context, ids []string) ([]Holding, error) {
		return c.departure(ids, false).holdings(ctx)
	})
	answer(s, cmdAwaited, func(_ context.Context, ids []string) (map[string][]string, error) { return c.awaited(ids), nil })
	answer(s, cmdDrain, func(ctx context.Context, _ struct{}) (struct{}, error) { return none, c.drain(ctx) })
	answer(s, cmdResume, func(ctx context.Context, _ struct{}) (struct{}, error) { return none, c.resume(ctx) })
	answer(s, cmdHold, func(ctx context.Context, q holdRequest) (struct{}, error) { return none, c.hold(ctx, q) })
	answer(s, cmdRelease, func(_ context.Context, id uint64) (struct{}, error) { c.holds.release(id); return none, nil })
}

// awaited returns, for each of the members ids, the kinds whose hosts on this node wait for it.
func (c *Cluster) awaited(ids []string) map[string][]string {
	kinds := make(map[string][]string)
	for _, h := range c.entities.load() {
		for _, id := range ids {
			if h.Awaits != nil && h.Awaits(id) {
				kinds[id] = append(kinds[id], h.Stats().Kind)
			}
		}
	}
	return kinds
}

// drain serves [Operator.Drain].
func (c *Cluster) drain(ctx context.Context) error {
	if c.Out() {
		return nil // it holds nothing
	}
	d := c.departure([]string{c.cfg.ID}, false)
	if _, err := d.check(ctx, false); err != nil {
		return fmt.Errorf("membership: drain: %w", err)
	}
	c.holds.mu.Lock()
	clear(c.holds.undo) // this drain outlasts the holds
	c.holds.mu.Unlock()
	c.log.Info("draining the entity hosts for an operator")
	ctx, cancel := early(ctx)
	defer cancel()
	if err := drainHosts(ctx, c.entities.load()); err != nil {
		return fmt.Errorf("membership: %w", err)
	}
	return nil
}

// resume serves [Operator.Resume].
func (c *Cluster) resume(ctx context.Context) error {
	c.holds.mu.Lock()
	defer c.holds.mu.Unlock()
	if len(c.holds.active) > 0 {
		return fmt.Errorf("membership: resume: %w", ErrLeaving)
	}
	c.log.Info("resuming the entity hosts for an operator")
	if err := resumeHosts(ctx, c.entities.load()); err != nil {
		return fmt.Errorf("membership: %w", err)
	}
	return nil
}

// drainHosts drains hosts concurrently, so that a slow one cannot use up the time of the others.
func drainHosts(ctx context.Context, hosts []*EntityHost) error {
	return each(hosts, func(h *EntityHost) error {
		if h.Drain == nil {
			return fmt.Errorf("the host of kind %q cannot be told to drain", h.Stats().Kind)
		}
		return h.Drain(ctx)
	})
}

func resumeHosts(ctx context.Context, hosts []*EntityHost) error {
	return each(hosts, func(h *EntityHost) error {
		if h.Resume == nil {
			return nil
		}
		return h.Resume(ctx)
	})
}

// each calls f for all items concurrently, and joins the errors into one line.
func each[T any](items []T, f func(T) error) (err error) {
	errs := make([]error, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { errs[i] = f(item) })
	}
	wg.Wait()
	for _, e := range errs {
		if err == nil {
			err = e
		} else if e != nil {
			err = fmt.Errorf("%w; %w", err, e)
		}
	}
	return err
}

// A holdRequest asks for a hold: a drain that lasts only while a departure is in progress. It
// ends when the node is out, when it is released, or when it expires. So a departure that
// fails leaves no node drained, even if the node that ran it has crashed.
type holdRequest struct {
	ID    uint64        `cbor:"id"`
	Kinds []string      `cbor:"kinds"`
	For   time.Duration `cbor:"for"` // the time that the departure has left
}

// holdGrace is the number of probe intervals by which a hold outlasts its departure, so that
// the node learns of its removal first.
const holdGrace = 10

// holds are the holds on a node. The hosts resume when the last one ends.
type holds struct {
	mu     sync.Mutex           // also held while hosts resume
	active map[uint64]func()    // by ID; each function ends its hold, and waits for that
	undo   map[*EntityHost]bool // the hosts that are drained only because of holds
}

// hold starts a hold, and returns when its hosts have drained.
func (c *Cluster) hold(ctx context.Context, q holdRequest) error {
	hosts := slices.DeleteFunc(slices.Clone(c.entities.load()), func(h *EntityHost) bool {
		return h.Drain == nil || !slices.Contains(q.Kinds, h.Stats().Kind)
	})
	lease, end := context.WithTimeout(c.life, q.For+holdGrace*c.cfg.Profile.period())
	ended := make(chan struct{})
	c.holds.add(q.ID, hosts, func() { end(); <-ended })
	c.log.Info("draining the entity hosts before leaving the ring")

	draining, cancel := early(ctx)
	defer cancel()
	defer context.AfterFunc(lease, cancel)()
	err := drainHosts(draining, hosts)
	if errors.Is(ctx.Err(), context.Canceled) {
		end() // the caller has gone, and may be unable to release the hold
	}
	go func() {
		defer close(ended)
		defer end()
		for updated := c.Updated(); !c.Out() && lease.Err() == nil; updated = c.Updated() {
			select {
			case <-updated:
			case <-lease.Done():
			}
		}
		c.endHold(q.ID)
	}()
	return err
}

// endHold forgets a hold, and resumes the hosts after the last one. A node that is out resumes
// too, so that it hosts entities again if it rejoins.
func (c *Cluster) endHold(id uint64) {
	h := &c.holds
	h.mu.Lock()
	defer h.mu.Unlock()
	if delete(h.active, id); len(h.active) > 0 || c.life.Err() != nil {
		return
	}
	if err := resumeHosts(c.life, slices.Collect(maps.Keys(h.undo))); err != nil && c.life.Err() == nil {
		c.log.Warn("failed to resume the entity hosts", "err", err)
	}
	clear(h.undo)
}

func (h *holds) add(id uint64, hosts []*EntityHost, end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.active == nil {
		h.active, h.undo = make(map[uint64]func()), make(map[*EntityHost]bool)
	}
	h.active[id] = end
	for _, host := range hosts {
		if !host.Stats().Draining {
			h.undo[host] = true
		}
	}
}

// release ends a hold, if it is still active, and waits until its hosts have resumed.
func (h *holds) release(id uint64) {
	h.mu.Lock()
	end := h.active[id]
	h.mu.Unlock()
	if end != nil {
		end()
	}
}
