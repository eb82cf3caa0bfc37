package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

const (
	retryInterval = 250 * time.Millisecond
	warnInterval  = 10 * time.Second // while a change has not settled
)

// A change is the work that one ring causes on this node.
type change struct {
	ring   *hashring.Snapshot
	copied map[string]bool // the sources whose export has arrived
	done   bool
	began  time.Time
	warned time.Time
}

// follow compares the data with the ring at the start and after each change. It does not use
// RingChanges, because failed work must be repeated, even after a restart.
func (s *store) follow(ctx context.Context) {
	// An earlier process may have acknowledged writes that this disk lacks. Those that can
	// still succeed have reached their second replica after callTimeout.
	if s.filled() == nil && !sleep(ctx, callTimeout) {
		return
	}

	var c *change
	for ctx.Err() == nil {
		updated, ring := s.node.Updated(), s.node.Ring()
		if c == nil || !c.ring.Equal(ring) {
			c = &change{ring: ring, copied: make(map[string]bool), began: time.Now(), warned: time.Now()}
		}

		var retry <-chan time.Time
		if err := s.advance(ctx, c); err != nil {
			retry = time.After(retryInterval)
			if time.Since(c.warned) > warnInterval {
				s.node.Logger().Warn("the ring has not settled", "err", err)
				c.warned = time.Now()
			}
		}

		select {
		case <-updated:
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// advance does the remaining work of a change.
func (s *store) advance(ctx context.Context, c *change) error {
	switch {
	case c.done:
		return nil
	case s.node.Out():
		return s.forget(c)
	case c.ring.Len() < copies:
		return errors.New("the ring has fewer than three members")
	}

	if err := s.fill(ctx, c); err != nil {
		return err
	}
	if ids := unfilled(ctx, s.node, c.ring); len(ids) > 0 {
		return fmt.Errorf("%v have not reported their fill", ids)
	}
	if time.Since(c.began) < callTimeout {
		// If the old ring returned, a write that this node has acknowledged could still find its second replica.
		return errors.New("writes by the old ring may be in flight")
	}
	if err := s.drop(c.ring); err != nil {
		return err
	}
	c.done = true
	s.node.Logger().Info("the ring has settled", "members", membersOf(c.ring))
	return nil
}

// forget erases the progress of a node that is out of the ring. It will miss writes, so it is new if
// it returns. It keeps its keys, which may be the second copy of some writes until the others have filled.
func (s *store) forget(c *change) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.saveLocked(progress{})
	s.dated, c.done = "", err == nil
	return err
}

// Rule 3, report: a node confirms a ring once it has filled. The next change must wait for all
// members, because its fill relies on the replicas of this ring.

// handleFilled fails unless the node has all of its data for the sender's ring.
func (s *store) handleFilled(_ context.Context, _ genserver.From, ring string) (bool, error) {
	return true, s.fenced(ring, func() error {
		if s.progress.Filled == nil || nameOf(s.progress.Filled) != ring {
			return errBehind
		}
		return nil
	})
}

// unfilled returns the members of a ring that do not confirm it. The ring has settled if there are none.
func unfilled(ctx context.Context, node *membership.Cluster, ring *hashring.Snapshot) []string {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	ids := membersOf(ring)
	for ref, r := range genserver.MultiCall[bool](ctx, node.Kernel(), genserver.Refs("kv", ids...), "filled", nameOf(ring)) {
		if r.Err == nil {
			ids = slices.DeleteFunc(ids, func(id string) bool { return ref == "kv@"+id })
		}
	}
	return ids
}

// Rule 4, drop: a node deletes the keys that it has lost once the ring has settled. Until then,
// their new replicas may need them.

// drop deletes the keys that the node does not hold in a ring.
func (s *store) drop(ring *hashring.Snapshot) error {
	return s.fenced(nameOf(ring), func() error {
		for key := range s.keys {
			if s.holds(ring, key) {
				continue
			}
			if err := s.disk.removeKey(key); err != nil {
				return err
			}
			delete(s.keys, key)
			delete(s.actors, key) // the count of its writes is gone with the key
		}
		return nil
	})
}
