package keys

import (
	"context"
	"fmt"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// Seize acquires a key for an operator. It deactivates the key's holder, and keeps calls from starting
// another, so a busy key cannot starve it. The caller passes the key's final state and metadata to release.
//
// The errors are those of [Table.Check], and that of ctx.
func (t *Table) Seize(ctx context.Context, key string, hold func(state, meta string) Holder) (release func(state, meta string), err error) {
	s := seizure{table: t, key: key}
	var backoff flow.Backoff
	for {
		acquired, changed, err := s.try(hold)
		switch {
		case acquired:
			return s.release, nil
		case err == nil && backoff.Wait(ctx, flow.PollMax, changed):
			continue
		case err == nil:
			err = fmt.Errorf("%w: the key's handler is still running, or the key is moving; nothing was changed", protocol.ContextError(ctx))
		}
		s.end()
		return nil, err
	}
}

// PreemptMoving cuts short the handler that delays the move of key from this host, if there is one, because
// an operator is changing the key at its new owner.
func (t *Table) PreemptMoving(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[key]; e != nil && e.held && !t.ownsLocked(key) {
		t.deactivateLocked(e)
		t.holders[e].Preempt()
	}
}

// A seizure is one call of [Table.Seize].
type seizure struct {
	table    *Table
	key      string
	reserved bool // it has put its key in Table.seized
}

// try takes the next step: it reserves the key, deactivates its holder, or acquires it.
func (s *seizure) try(hold func(state, meta string) Holder) (acquired bool, changed <-chan struct{}, err error) {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if !s.reserved && t.seized[s.key] { // another seizure has the key
		return false, t.changed, nil
	}

	// checkLocked reports whether the host owns the key, and no other host or merge can hold its state. It refuses a
	// reserved key, so lift this seizure's own reservation during the check. Then reserve the key even if it is not
	// ready, so that no call can start the entity before the next try.
	delete(t.seized, s.key)
	ready, err := t.checkLocked(s.key)
	s.reserved = true
	t.seized[s.key] = true
	if !ready {
		return false, t.changed, err
	}

	// An active entity must stop first. Preempt denies its handler the extra time that a move would allow.
	e := t.entries[s.key] // e.held reports that the key is active
	if e != nil && e.held {
		t.deactivateLocked(e)
		t.holders[e].Preempt()
		return false, t.changed, nil
	}

	// Create a key that does not exist. On a standalone node the new state is provisional, because the node may have
	// yet to rejoin its cluster. If the cluster has the key too, the cluster's state wins the default merge.
	if e == nil {
		provisional := t.epoch.Alone
		e = t.addLocked(s.key, "", t.now(), provisional)
	}

	// The holder takes over the state and its metadata, and returns both through release. The entry keeps no copy.
	t.holdLocked(e, hold(e.state, e.meta))
	e.meta = ""
	return true, nil, nil
}

func (s *seizure) release(state, meta string) {
	s.table.Release(s.key, state, meta, 0)
	s.end()
}

// end lifts the reservation. The calls that wait for the key notice that by polling.
func (s *seizure) end() {
	s.table.mu.Lock()
	defer s.table.mu.Unlock()
	if s.reserved {
		delete(s.table.seized, s.key)
	}
}
