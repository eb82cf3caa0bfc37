package scheduler

import (
	"context"
	"maps"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file shares a key between its rows and its calls, among separated instances.

// lookLife is the age of a look at which an update asks for another.
const lookLife = 50 * time.Millisecond

// rests holds the keys whose rows the host does not lease for now, so that calls can update them. Each has
// the end of that time.
type rests map[string]time.Time

func (rs rests) prune(now time.Time) {
	maps.DeleteFunc(rs, func(_ string, end time.Time) bool { return now.After(end) })
}

// Contention returns an epoch, which changes whenever another host may have written this host's keys. It also
// reports whether separated instances can do so at any time.
func (s *Scheduler) Contention() (epoch uint64, separated bool) {
	return s.epoch.Load(), s.separated(s.router.Placement())
}

// AdmitUpdate returns protocol.ErrHeld while a separated instance runs a row of key. The caller sets loaded
// if it has loaded the state since its last admission. If the leases cannot be read, the error wraps ErrStore.
//
// Suppose that instance A leases a row, changes the key's version, and starts the handler. If this instance
// loaded the state before that change, its update conflicts, and A is unharmed. If it loaded the state
// afterward, its update would commit, and A's handler would have to run again. But then A's lease existed
// before the load, so a look that begins now finds it. Only a newly loaded state therefore needs a new
// look; for any other, a recent one is enough.
func (s *Scheduler) AdmitUpdate(ctx context.Context, key string, loaded bool) error {
	if !s.awaitLook(ctx, key, loaded) {
		return protocol.ErrRetry
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holds.failure != nil {
		return store.ReadError(s.holds.failure)
	}
	if s.holds.byKey[key].StopsCalls() {
		return protocol.ErrHeld
	}
	if _, rested := s.rests[key]; rested || s.lanes[key] != nil {
		s.watchUpdateLocked(key)
	}
	return nil
}

// watchUpdateLocked ends the rest of a key early if the update that begins now is slow.
//
// Suppose that the key has a backlog, and the update takes longer than a rest. Another instance would lease
// the next row and change the version, so the update would conflict. The same would happen to each
// repetition until the backlog is gone. So if the update still runs after half of a rest, this instance
// leases the next row first. That row waits in the mailbox behind the update, and its lease keeps the other
// instances from the key.
func (s *Scheduler) watchUpdateLocked(key string) {
	began := time.Now()
	s.updates[key] = began
	time.AfterFunc(s.keyRest()/2, func() {
		running := s.config.Busy(key)
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.updates[key].Equal(began) { // a later update has its own timer
			return
		}
		delete(s.updates, key)
		if running {
			delete(s.rests, key)
			s.hints.Room = true
			s.hints.Enqueued = true
			s.config.Schedule.Wake()
		}
	})
}

// awaitLook waits for the result of askForLook, and reports false if ctx or the host has ended first.
func (s *Scheduler) awaitLook(ctx context.Context, key string, force bool) bool {
	looked := s.askForLook(key, force)
	if looked == nil {
		return true
	}
	select {
	case <-looked:
	case <-time.After(s.term() / 2): // the store hangs, which the caller's own write reports
	case <-ctx.Done():
		return false
	case <-s.config.Life.Done():
		return false
	}
	return true
}

// askForLook returns a channel that is closed after the next look, which concurrent calls share. Unless force is
// set, it returns nil if the last look at key is recent.
func (s *Scheduler) askForLook(key string, force bool) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.holds
	recent := time.Since(h.looked) < lookLife || time.Since(h.checked) < lookLife && h.covered.has(key)
	if recent && !force {
		return nil
	}
	h.called[key] = time.Now()
	if h.asked == nil {
		h.asked = make(chan struct{})
		s.config.Schedule.Wake()
	}
	return h.asked
}

// mustWaitLocked reports whether the host must not take a row of a lane's key now, because that is held or
// rests. If so, a look follows, after which the queue offers the row again.
func (s *Scheduler) mustWaitLocked(l *lane) bool {
	s.endTurnLocked(l)
	end, resting := s.rests[l.key]
	wait := resting && time.Now().Before(end) || l.turnIsOver() || s.heldLocked(s.router.Placement(), l.key)
	if wait {
		s.noteWaitLocked()
	}
	return wait
}

// beginTurnLocked makes a task of a separated instance the first of a turn, unless its lane has one.
func (s *Scheduler) beginTurnLocked(p *route.Placement, t *task) {
	if s.separated(p) && t.lane.turn.Ends.IsZero() {
		t.lane.turn = policy.Turn{Ends: t.added.Add(policy.KeyTurn)}
	}
}

// turnIsOver reports whether the lane may lease no further row before its key has rested.
func (l *lane) turnIsOver() bool { return !l.turn.Ends.IsZero() && time.Now().After(l.turn.Ends) }

// missedTurnLocked reports whether a task that has not started must wait until its key has rested.
func (s *Scheduler) missedTurnLocked(t *task) bool {
	l := t.lane
	return l.turnIsOver() && l.turn.Excludes(t.IsAlarm(), time.Now(), s.room().Horizon())
}

// endTurnLocked lets the key of a lane rest once the last row of its turn has ended.
//
// Updates on other instances wait while this one has a lease on any row of the key. With a backlog it would
// always have one, and they would starve. The rest starts only when the last row has committed, because a
// long handler would otherwise use it up.
func (s *Scheduler) endTurnLocked(l *lane) {
	if l.turnIsOver() && l.rows() == 0 {
		l.turn = policy.Turn{}
		s.rests[l.key] = time.Now().Add(s.keyRest())
	}
}

func (s *Scheduler) keyRest() time.Duration { return policy.KeyRest(time.Duration(s.latency.Load())) }
