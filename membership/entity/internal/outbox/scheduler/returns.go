package scheduler

import (
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/delivery"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A task is a row that this host holds, usually under a lease, which keeps other hosts from taking the row. To return a
// row is to end its lease in the store. Scheduler.returns holds the returns that have yet to be written.

const (
	// returnTimeout is how long a host keeps trying to return a row. One that it gives up counts as crashed.
	returnTimeout = time.Hour

	// faultMemory is the time without a blocked row after which a fault counts as over.
	faultMemory = time.Minute
)

// An ending is a task that has been removed without consuming its row, with the row's next state.
type ending struct {
	*task
	again   time.Time // when the row is due, unless it is parked; zero restores the state before the lease
	verdict policy.Verdict
	cause   string // the new last error, if any

	keepsTurn bool // the row is offered again before any other

	queued  time.Time
	sending bool // its change is in flight
	skipped bool // the store has skipped that change once
}

// endingLocked decides the next state of a row whose delivery has failed, or has come too early.
func (s *Scheduler) endingLocked(t *task, early time.Duration, err error) *ending {
	c := &s.config
	blocked := s.faults.note(t, err, c.Outcomes)
	if errors.Is(err, protocol.ErrRepeatedConflict) {
		blocked = time.Since(s.conflicts[t.ID].began)
	}
	verdict := policy.Judge(policy.Attempt{
		Err: err, Early: early, Failures: t.failures, Crashes: t.origin.Crashes,
		MaxAttempts: c.MaxAttempts, Exact: c.NoJitter, Blocked: blocked,
	})
	t.failures = verdict.Failures
	e := &ending{task: t, again: time.Now().Add(verdict.Delay), verdict: verdict}
	switch {
	case errors.Is(err, protocol.ErrExhausted): // an earlier attempt has the cause
		e.cause = c.Reporter.LastError(&t.Message)
	case protocol.IsRefusal(err) && c.Paused():
		return &ending{task: t}
	case err != nil && !policy.Routine(err):
		e.cause = delivery.ErrorText(err, store.MaxErrorLen)
	}
	return e
}

// returnLocked queues the change that returns a row to the table. A message that is released without a
// lease needs none, because its row is still as its sender wrote it.
//
// Successive alarms of a key can share an ID. The host can lease the next one after the previous run has
// committed, but before that run's task has ended. If both tasks then return the row, only the later one
// has a lease that matches it. Replacing its change would leave that lease to expire, which counts as a
// crash.
func (s *Scheduler) returnLocked(e *ending) {
	if !e.leased() && e.again.IsZero() {
		s.expectLocked(e.added.Add(maxWait + tendInterval))
		s.config.Schedule.Wake()
		return
	}
	if other := s.returns[e.ID]; other != nil && e.serial != 0 && other.serial > e.serial {
		return
	}
	e.queued = time.Now()
	s.returns[e.ID] = e
	s.addChore()
}

// change returns the change of the row.
func (e *ending) change(now time.Time) store.Change {
	c := store.Change{ID: e.ID, OldDue: e.lease.due, OldAttempts: e.lease.attempts, Attempts: e.failures}
	if e.again.IsZero() {
		c.Pos, c.Status, c.Crashes = store.Position(e.Key, e.IsAlarm()), e.origin.Status, e.origin.Crashes
		if e.origin.ID != "" && c.Crashes == 0 { // the row keeps its age and its place
			c.Due = e.origin.Due
		}
		return c
	}
	c.Delay, c.Punctual = policy.DelayUntil(e.again, now), e.verdict.Punctual
	c.Pos, c.Status, c.Crashes = store.NoPosition, e.verdict.Status, e.verdict.Crashes
	c.SetError, c.Error = e.cause != "", e.cause
	return c
}

// flushReturns sends one statement's worth of returns, or all once the host has closed.
//
// The same goroutine renews leases. If it sent returns until none was left, a steady stream of failing rows
// could keep it busy until the leases of the running rows had expired.
func (s *Scheduler) flushReturns() error {
	for {
		batch, changes := s.nextReturns()
		if len(batch) == 0 {
			return nil
		}
		rows, err := s.change(changes)
		applied := make(map[string]bool, len(rows))
		for _, row := range rows {
			applied[row.ID] = true
			if e := batch[row.ID]; e != nil && row.Status == store.StatusParked {
				s.config.Reporter.LogParked(&row.Message, e.cause)
			}
		}
		s.returned(batch, applied, keptTurns(batch, rows), err)
		if err != nil || s.config.Life.Err() == nil {
			return err
		}
	}
}

func (s *Scheduler) nextReturns() (batch map[string]*ending, changes []store.Change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.returns) == 0 {
		return nil, nil
	}
	batch, now := make(map[string]*ending), time.Now()
	for id, e := range s.returns {
		if len(batch) == queue.MaxChanges {
			s.addChore()
			break
		}
		e.sending = true
		batch[id] = e
		changes = append(changes, e.change(now))
	}
	return batch, changes
}

// returned records the result of a statement that has returned a batch of rows to the queue, and tells the hosts that
// take the rows next. The set applied has the IDs of the rows that the store has changed.
//
// A lease that is never returned expires, and counts as a crash. So a change stays queued after an error,
// for up to returnTimeout. A change that the store has skipped is sent once more, because a locked row
// looks the same as one that is gone. If a newer change of the row was queued during the statement, that
// one stays.
func (s *Scheduler) returned(batch map[string]*ending, applied map[string]bool, offerFirst []store.Row, err error) {
	p := s.router.Placement()
	defer s.config.Schedule.Wake()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.surplus = append(offerFirst, s.surplus...) // the queue offers these rows before any other

	// A change that stays in s.returns is sent again.
	for id, e := range batch {
		e.sending = false
		switch {
		case err != nil && time.Since(e.queued) < returnTimeout:
			continue
		case !applied[id] && e.leased() && !e.skipped && s.config.Queue.HasLeases():
			e.skipped = true // the row may only have been locked
			continue
		case !applied[id]: // give the change up
		case e.verdict.Status == store.StatusParked: // no host takes a parked row
		default:
			s.promptReadLocked(p, e)
		}
		if s.returns[id] == e {
			delete(s.returns, id)
		}
	}
}

// promptReadLocked prompts a read of the queue at the host that takes a returned row next, so that the row need not
// wait for the next poll.
func (s *Scheduler) promptReadLocked(p *route.Placement, e *ending) {
	switch {
	case !e.again.IsZero(): // it is due later
		s.expectLocked(e.again)
	case s.owns(p, e.Key): // it is due now, at this host
		s.hints.Enqueued = true

		// The row has its old Due again, which may be earlier than the reads of the queue now reach.
		if due := e.origin.Due; !due.IsZero() {
			s.hints.Restored = policy.Earliest(due, s.hints.Restored)
		}
	default: // it is due now, at another host
		s.courier.wake(p, e.Key)
	}
}

// faults records when each fault that blocks the host's rows began, by error code. The backoff of a blocked
// row grows with that time. If it grew with the row's age, an outage of a second would give a whole old
// backlog the longest delay.
type faults struct {
	byCode map[string]fault

	storeFailures uint64
	storeFailed   time.Time // when that count was seen to grow
}

type fault struct{ began, last time.Time }

// note records the error of a delivery, and returns the time for which its row may have been blocked. That
// is negative after a conflict with another writer, which is no fault. A run that has built on a failed
// commit ends in a conflict too.
func (fs *faults) note(t *task, err error, outcomes *store.Outcomes) time.Duration {
	now := time.Now()
	if policy.Classify(err) != policy.Blocked {
		return 0
	}
	if n, _ := outcomes.Failures(); n != fs.storeFailures {
		fs.storeFailures, fs.storeFailed = n, now
	}
	if errors.Is(err, protocol.ErrConflict) && now.Sub(fs.storeFailed) > faultMemory {
		return -1
	}
	code := protocol.CodeOf(err)
	f := fs.byCode[code]
	if now.Sub(f.last) > faultMemory {
		f.began = now
	}
	f.last = now
	fs.byCode[code] = f
	if t.IsAlarm() {
		return now.Sub(f.began)
	}
	return max(min(now.Sub(f.began), now.Sub(protocol.MessageTime(t.ID))), 0)
}
