package entity_test

import (
	"cmp"
	"context"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

// This file holds the work with which the schedules check progress: a backlog, an alarm that keeps
// failing, and a slow handler during a drain.

const (
	backlogKey  = "backlog"
	backlogLen  = 100
	backlogWork = 20 * time.Millisecond // of each message

	failingKey = "failing"

	slowKey  = "slow"
	slowWork = 6 * time.Second // longer than a call may delay a move
)

var (
	sendBacklog = entity.Method[scheduleRequest, scheduleCounter]{Kind: "counter", Name: "send-backlog"}
	sendSlow    = entity.Method[scheduleRequest, scheduleCounter]{Kind: "counter", Name: "send-slow"}
	runSlow     = entity.Method[scheduleMessage, struct{}]{Kind: "counter", Name: "slow"}
	armFailing  = entity.Method[scheduleRequest, scheduleCounter]{Kind: "counter", Name: "arm-failing"}
)

func backlogMessage(i int) string { return fmt.Sprint("backlog message ", i) }

func (s *schedule) progressHandlers() []entity.Handler[scheduleState] {
	return []entity.Handler[scheduleState]{
		counted(s.runs, sendBacklog, func(_ context.Context, tx *scheduleTx, _ scheduleRequest) (scheduleCounter, error) {
			due := time.Now().Add(backlogLen * s.backlogPace()) // messages are unordered, so any may be the last
			for i := range backlogLen {
				notifyCounter.Send(tx, backlogKey, scheduleMessage{Name: backlogMessage(i), Work: backlogWork, Sent: due})
			}
			return scheduleCounter{}, nil
		}),
		counted(s.runs, sendSlow, func(_ context.Context, tx *scheduleTx, r scheduleRequest) (scheduleCounter, error) {
			runSlow.Send(tx, slowKey, scheduleMessage{Name: r.message(), Work: slowWork, Sent: time.Now()})
			return scheduleCounter{}, nil
		}),
		counted(s.runs, runSlow, func(ctx context.Context, tx *scheduleTx, m scheduleMessage) (struct{}, error) {
			s.ran(m.Name, tx.ID())
			s.count("slow-runs")
			tx.State.Effects = append(tx.State.Effects, effect{m.Name, time.Since(m.Sent)})
			select {
			case <-time.After(m.Work):
				return struct{}{}, nil
			case <-ctx.Done():
				s.errorf("%s was canceled on %s: %v", m.Name, tx.Node().ID(), context.Cause(ctx))
				return struct{}{}, ctx.Err()
			}
		}),
		counted(s.runs, armFailing, func(_ context.Context, tx *scheduleTx, _ scheduleRequest) (scheduleCounter, error) {
			if tx.State.Failing.IsZero() {
				tx.State.Failing = time.Now()
			}
			tx.State.Counter.N++ // every call is a write
			return scheduleCounter{}, nil
		}),
		countedAlarm(s.runs, s.kind.Name, func(st *scheduleState) time.Time { return st.Failing }, func(_ context.Context, tx *scheduleTx) error {
			s.count("failed-alarms")
			if id := tx.ID(); s.firstID("the failing alarm", id) != id {
				s.errorf("the failing alarm changed its ID to %s", id)
			}
			return errTallyRefused
		}),
	}
}

// backlogPace returns the time that one message of the backlog may take. If MaxActive is low, the other
// keys can evict the receiver after each, and the next has to activate it. That takes two more round trips.
func (s *schedule) backlogPace() time.Duration {
	if s.kind.MaxActive > 0 {
		return backlogWork + 200*time.Millisecond + 4*s.delay
	}
	return backlogWork
}

// firstID returns the ID of the first run of a transaction, which may be this one.
func (s *schedule) firstID(name, id string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids[name] = cmp.Or(s.ids[name], id)
	return s.ids[name]
}

// callOnce calls a method that has no effect on a counter, and returns its outcome.
func (s *schedule) callOnce(c caller, m entity.Method[scheduleRequest, scheduleCounter], key string, r scheduleRequest) outcome {
	ctx, cancel := context.WithTimeout(s.t.Context(), scheduleTimeout)
	defer cancel()
	g := s.guarantees()
	_, err := m.Call(ctx, c.node, key, r)
	return s.outcomeOf(ctx, g, key, r, byMethod, err)
}

// startBacklog sends a backlog to one key. It returns a function that checks the number of runs, once
// checkEffects has seen each message take effect in time.
func (s *schedule) startBacklog(c caller) (check func()) {
	if s.model == initModel {
		return func() {}
	}
	o := s.callOnce(c, sendBacklog, "k0", scheduleRequest{ID: s.nextID()})
	for i := range backlogLen {
		s.expect(backlogMessage(i), expectation{key: backlogKey, outcome: o, message: true})
	}
	return func() {
		s.update(func() {
			// A failed commit repeats all messages of its group.
			if runs := s.counts["backlog-runs"]; runs > 2*backlogLen {
				s.errorf("a backlog of %d messages took %d runs", backlogLen, runs)
			}
		})
	}
}

// startFailingAlarm gives a key an alarm that always fails, and keeps writing the key. It returns a
// function that stops that, and checks that the alarm has kept both running and backing off.
func (s *schedule) startFailingAlarm(c caller, seed uint64) (check func()) {
	if s.model == initModel {
		return func() {}
	}
	began := time.Now()
	stop := s.repeat(1, seed, func(*rand.Rand, int) {
		s.callOnce(c, armFailing, failingKey, scheduleRequest{ID: s.nextID()})
		elapse(300 * time.Millisecond)
	})
	return func() {
		stop()
		// The delay doubles from a second, in memory mode up to 30 s. A rollout starts it again, and a
		// run that a move or a fault interrupts may be repeated at once.
		elapsed := time.Since(began)
		doublings := bits.Len(uint(elapsed / time.Second))
		limit := 1 + doublings + int(elapsed/(30*time.Second)) + 2
		if s.mode == rolloutMode || s.faulty {
			limit += doublings
		}
		s.update(func() {
			if runs := s.counts["failed-alarms"]; runs > limit || runs < 2 && elapsed > s.guarantees().lateness {
				s.errorf("a failing alarm ran %d times in %v, want 2 to %d", runs, elapsed, limit)
			}
		})
	}
}

// startSlowMessage starts a handler that the following drains must let finish. Its time is costly to
// simulate under load, so only some schedules have one.
func (s *schedule) startSlowMessage(c caller) (check func()) {
	if s.model == initModel || s.faulty || s.rand.IntN(3) != 0 {
		return func() {}
	}
	s.awaitDirectLinks()
	r := scheduleRequest{ID: s.nextID()}
	s.expect(r.message(), expectation{key: slowKey, outcome: s.callOnce(c, sendSlow, "k1", r), message: true})
	elapse(time.Second)
	return func() {
		s.update(func() {
			if runs := s.counts["slow-runs"]; runs != 1 {
				s.errorf("a slow message ran %d times during the drains, want once", runs)
			}
		})
	}
}

// awaitDirectLinks waits until the links that a stall has moved to a relay are direct again. A relay
// that leaves gives the calls through it less time than slowWork; see TestMessageOutlastsItsRelay.
func (s *schedule) awaitDirectLinks() {
	deadline := time.Now().Add(time.Minute)
	isRelayed := func(p transport.PeerInfo) bool { return p.Via != "" }
	for _, n := range s.cluster.Nodes() {
		for slices.ContainsFunc(n.Kernel().Peers(), isRelayed) {
			if time.Now().After(deadline) {
				s.errorf("%s still has a relayed link a minute after the last stall", n.ID())
				return
			}
			elapse(100 * time.Millisecond)
		}
	}
}
