package entity

import (
	"context"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// Drain hands all entities over to the other hosts, and keeps this host from getting new
// ones. Call it before [membership.Cluster.Close] or [membership.Cluster.Leave]. It
// returns once the host holds nothing, and the other hosts have the same view and no
// handoff open to it. The node can still call entities afterward. A node that hosts several
// kinds should drain them concurrently.
//
// If ctx ends first, the error counts the remaining states, and the handoff continues in
// the background. If no other host is ready, as when all hosts drain at once, Drain waits
// for one to start, and its error also wraps [ErrNoHost]; a standalone node returns that
// error without waiting. If the node has left or was removed while it held states, they
// are lost and the error wraps [membership.ErrOut].
//
// Drain also waits for a running Kind.FailoverDelay, so give it a longer deadline than that.
// It waits for messages that exist only in the
// host's memory. During a rollout from memory mode, the last host with a Store keeps its keys
// until the hosts in memory mode have drained.
func (h *Host) Drain(ctx context.Context) error {
	h.stopping.Store(true)
	return h.drain(ctx)
}

// drain implements Drain, for the program and for operators.
func (h *Host) drain(ctx context.Context) error {
	if err := h.migration.awaitSuccessor(ctx); err != nil {
		return fmt.Errorf("entity: drain %q: %w", h.name, err)
	}
	resumes, err := h.setDraining(ctx, true)
	for b := backoff(0); err == nil; {
		h.lock()
		v, viewCtx, changed, empty, abandoned := h.view, h.viewCtx, h.changed, len(h.records) == 0, h.losses.abandoned
		stranded := v.alone && !empty && h.stats.Active+h.stats.Moving == 0
		resumed, waiting := h.resumes != resumes, h.failover.waiting() || h.courier.pending() > 0
		h.unlock()
		switch {
		case h.life.Err() != nil:
			err = transport.ErrClosed
		case resumed:
			err = errors.New("the host has resumed")
		case stranded:
			err = errors.New("the node is standalone")
		case empty && abandoned > 0:
			return fmt.Errorf("entity: drain %q: %s discarded: %w", h.name, countStates(abandoned), membership.ErrOut)
		case empty && !waiting && !v.ring.Has(h.self) && h.settler.released(ctx, viewCtx, v, resumes):
			return nil
		case !b.wait(ctx, pollMax, changed):
			err = context.Cause(ctx)
		}
	}
	h.lock()
	defer h.unlock()
	if len(h.records) > 0 && h.view.ring.Len() == 0 {
		err = fmt.Errorf("%w: %w", ErrNoHost, err)
	}
	if n := h.courier.pending(); n > 0 {
		err = fmt.Errorf("%d undelivered messages: %w", n, err)
	}
	if h.failover.waiting() {
		err = fmt.Errorf("waiting for the failover delay of a member that is down: %w", err)
	}
	return fmt.Errorf("entity: drain %q: %s left: %w", h.name, countStates(len(h.records)), err)
}

// Resume undoes [Host.Drain]: the host owns keys again, and the other hosts hand their
// states back. A Drain in progress fails. Resume does nothing if the host is not draining.
// An operator can undo only an operator's drain, because the program may be about to exit.
func (h *Host) Resume(ctx context.Context) error {
	h.stopping.Store(false)
	return h.resume(ctx)
}

func (h *Host) resume(ctx context.Context) error {
	if _, err := h.setDraining(ctx, false); err != nil {
		return fmt.Errorf("entity: resume %q: %w", h.name, err)
	}
	return nil
}

// setDraining withdraws or restores the host's announcement, and returns h.resumes.
func (h *Host) setDraining(ctx context.Context, draining bool) (resumes int, err error) {
	h.announcing.Lock()
	defer h.announcing.Unlock()
	if h.life.Err() != nil {
		return 0, transport.ErrClosed
	} else if !draining && h.stopping.Load() {
		return 0, errors.New("the node's own program has drained the host")
	}
	h.lock()
	was := h.stats.Draining
	if h.stats.Draining = draining; was && !draining {
		h.resumes++
		h.broadcast()
	}
	resumes = h.resumes
	h.unlock()
	switch {
	case draining:
		err = h.station.announce(ctx, h.name, "")
	case was:
		err = h.station.announce(ctx, h.name, h.instance)
	}
	return resumes, err
}

func countStates(n int) string {
	if n == 1 {
		return "1 state"
	}
	return fmt.Sprintf("%d states", n)
}
