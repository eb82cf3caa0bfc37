package membership

// This file drains the pools of a node for an operator, until that is undone.

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/hosts"
)

// An operatorDrain is the state of [Operator.Drain] on a node's pools. The zero value is no drain.
type operatorDrain struct {
	mu      sync.Mutex // held while a drain begins or ends
	current atomic.Pointer[drainRun]
}

// A drainRun is one drain, from its start until it is undone.
type drainRun struct {
	ctx        context.Context // ends when the drain is undone, or the node closes
	undo       context.CancelCauseFunc
	finished   atomic.Bool
	background sync.Once
}

func (d *operatorDrain) state() DrainState {
	switch run := d.current.Load(); {
	case run == nil:
		return ""
	case run.finished.Load():
		return Drained
	}
	return Draining
}

// servedPools returns the pools that an operator's drain would take this node out of.
func (c *Cluster) servedPools() []string {
	if c.pools.ledger.Withdrawn(time.Now()) {
		return nil
	}
	return c.pools.ledger.Registered()
}

// drainPools takes the node out of its pools until resumePools, and waits for the work that they have
// accepted. If ctx ends first, the drain continues.
func (c *Cluster) drainPools(ctx context.Context) error {
	run, err := c.beginPoolDrain()
	if run == nil || run.finished.Load() {
		return err
	}

	finish := func(ctx context.Context) error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		defer context.AfterFunc(run.ctx, func() { cancel(context.Cause(run.ctx)) })()
		err := c.finishPools(ctx)
		if err == nil {
			run.finished.Store(true)
		}
		return err
	}
	if err := finish(ctx); err != nil {
		run.background.Do(func() { go finish(run.ctx) })
		return fmt.Errorf("drain the pools: %w", err)
	}
	return nil
}

// beginPoolDrain returns the current drain, which it starts if necessary. A node without pools has nothing
// to finish, but needs a drain too, because it may register later.
func (c *Cluster) beginPoolDrain() (*drainRun, error) {
	d := &c.pools.drain
	d.mu.Lock()
	defer d.mu.Unlock()
	if run := d.current.Load(); run != nil {
		return run, nil
	}

	if err := c.setPoolsDrained(true); err != nil {
		return nil, err
	}
	run := new(drainRun)
	run.finished.Store(len(c.pools.ledger.Registered()) == 0)
	run.ctx, run.undo = context.WithCancelCause(c.life)
	d.current.Store(run)
	return run, nil
}

// resumePools undoes drainPools.
func (c *Cluster) resumePools() error {
	d := &c.pools.drain
	d.mu.Lock()
	defer d.mu.Unlock()
	run := d.current.Load()
	if run == nil {
		return nil
	}

	if err := c.setPoolsDrained(false); err != nil {
		return err
	}
	if len(c.pools.ledger.Registered()) > 0 {
		c.log.Info("resuming the pools for an operator")
	}
	run.undo(hosts.ErrResumed)
	d.current.Store(nil)
	return nil
}

// setPoolsDrained changes the ledger and the announcements together.
func (c *Cluster) setPoolsDrained(drained bool) error {
	c.pools.ledger.SetDrained(drained)
	err := c.announcePools()
	if err != nil { // the program may have filled the metadata meanwhile
		c.pools.ledger.SetDrained(!drained)
	}
	return errors.Unwrap(err) // without the package's prefix
}
