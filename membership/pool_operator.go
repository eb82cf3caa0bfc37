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

// served returns the pools that an operator's drain would take this node out of.
func (t *poolTable) served() []string {
	if t.ledger.Withdrawn(time.Now()) {
		return nil
	}
	return t.ledger.Registered()
}

// drainAll takes the node out of its pools until resume, and waits for the work that they have
// accepted. If ctx ends first, the drain continues.
func (t *poolTable) drainAll(ctx context.Context) error {
	run, err := t.beginDrain()
	if run == nil || run.finished.Load() {
		return err
	}

	finish := func(ctx context.Context) error {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		defer context.AfterFunc(run.ctx, func() { cancel(context.Cause(run.ctx)) })()
		err := t.finish(ctx)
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

// beginDrain returns the current drain, which it starts if necessary. A node without pools has nothing
// to finish, but needs a drain too, because it may register later.
func (t *poolTable) beginDrain() (*drainRun, error) {
	d := &t.drain
	d.mu.Lock()
	defer d.mu.Unlock()
	if run := d.current.Load(); run != nil {
		return run, nil
	}

	if err := t.setDrained(true); err != nil {
		return nil, err
	}
	run := new(drainRun)
	run.finished.Store(len(t.ledger.Registered()) == 0)
	run.ctx, run.undo = context.WithCancelCause(t.c.life)
	d.current.Store(run)
	return run, nil
}

// resume undoes drainAll.
func (t *poolTable) resume() error {
	d := &t.drain
	d.mu.Lock()
	defer d.mu.Unlock()
	run := d.current.Load()
	if run == nil {
		return nil
	}

	if err := t.setDrained(false); err != nil {
		return err
	}
	if len(t.ledger.Registered()) > 0 {
		t.c.log.Info("resuming the pools for an operator")
	}
	run.undo(hosts.ErrResumed)
	d.current.Store(nil)
	return nil
}

// setDrained changes the ledger and the announcements together.
func (t *poolTable) setDrained(drained bool) error {
	t.ledger.SetDrained(drained)
	err := t.announce()
	if err != nil { // the program may have filled the metadata meanwhile
		t.ledger.SetDrained(!drained)
	}
	return errors.Unwrap(err) // without the package's prefix
}
