package scheduler

import (
	"context"
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/delivery"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
)

// A task is a stored message or alarm that this host holds, and a lane holds the tasks of one key. A task that has been
// released has no lane. The gate grants turns under MaxDeliveries and MaxRate, and a ticket reserves a turn.

// Begin reports whether the handler of a message or an alarm may start. If so, the entity calls
// [Scheduler.End] after it.
//
// Suppose that a message waits in the entity's mailbox behind a slow call, and an operator drops it. The
// drop releases the task, but the message is still in the mailbox. Begin then finds no task, and the
// handler does not run. Both take the same lock, so a task is either released or started, never both.
//
// A task starts at most once. A drop leaves a started task alone. If the entity is then killed and the call
// is repeated, a second start would run a message that has been deleted.
func (s *Scheduler) Begin(inv *protocol.Invocation) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if inv.Task == 0 { // another host holds the row
		return !s.drops.deleted(inv.Message)
	}
	t := s.tasks[inv.Task]
	if t == nil || t.started() || s.drops.since(&t.Message, t.added) {
		return false
	}
	if s.missedTurnLocked(t) {
		// The key rests only once its other late rows have been returned too.
		l := t.lane
		s.releaseWaitingLocked(func(other *task) bool { return other.lane == l && s.missedTurnLocked(other) })
		return false
	}

	s.advanceLocked(t, running)
	s.fillLocked(t.lane)
	if s.config.Limits.MaxRate > 0 && s.room().Opens > 0 { // the search must learn when the next turn comes
		s.config.Schedule.Wake()
	}
	return true
}

// LeasedAt returns a time at which the row of a task still existed, as its lease proves, or the zero time.
func (s *Scheduler) LeasedAt(serial uint64) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tasks[serial]; t != nil {
		return t.leasedAt
	}
	return time.Time{}
}

// End frees the slot of a handler that has returned. The next row need not wait for its commit. If the handler
// has skipped the user code, as for an alarm that is not quite due, the task has not started after all.
func (s *Scheduler) End(inv *protocol.Invocation, skipped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch t := s.tasks[inv.Task]; {
	case t == nil:
	case skipped:
		s.advanceLocked(t, sent)
	default:
		s.endRunLocked(t)
	}
}

func (s *Scheduler) endRunLocked(t *task) {
	if t.stage == running {
		took := time.Since(t.since)
		t.lane.run = policy.EstimateRun(t.lane.run, took)
		s.load.Run = policy.EstimateRun(s.load.Run, took)
		s.beginTurnLocked(s.router.Placement(), t) // the host may have noticed a separated instance during the run
		t.lane.turn.NoteRun(t.IsAlarm())
		s.advanceLocked(t, committing)
	}
}

// A turnSource is the gate of a key's owner, or the router that reaches it.
type turnSource interface {
	AwaitTurn(ctx context.Context, key string, urgent bool) (ticket uint64)
	ForfeitTurn(key string, ticket uint64)
}

// deliver makes one attempt to run a task. The argument failures counts the task's earlier attempts that have failed.
//
// If the host is at MaxDeliveries or MaxRate, the entity refuses the call. deliver then waits at the gate
// for a turn, and calls again with its ticket. The task can be released during that wait, and the call can
// fail before it reaches the entity. In both cases deliver returns the turn, which other keys would
// otherwise lack until it expires.
func (s *Scheduler) deliver(ctx context.Context, t *task, failures int) {
	flow.GrowStack()
	inv := protocol.Invocation{Retries: failures}

	// A task is local if this host owns its key. A local entity reports the start of its handler through Begin, which
	// finds the task by inv.Task. Another host does not report it, so there the task counts as running at once.
	stageDuringCall := running
	var turns turnSource = s.router
	if t.local {
		stageDuringCall = sent
		turns = s.config.Gate
		inv.Task = t.serial
	}

	// Under MaxRate, every call waits for a turn first. Otherwise the first call goes without a ticket. If the entity
	// refuses that call, it has at least loaded its state without occupying a turn.
	needsTurn := s.config.Limits.MaxRate > 0
	for {
		if needsTurn && s.advance(t, awaitingTurn) {
			const urgent = false
			inv.Ticket = turns.AwaitTurn(ctx, t.Key, urgent)
		}

		// advance reports false if the task has been released.
		if !s.advance(t, stageDuringCall) {
			turns.ForfeitTurn(t.Key, inv.Ticket)
			return
		}

		// If the program has set MaxDeliveries, which Enforced reports, at most that many handlers run at once, each in a
		// slot. An entity that is busy with a call may keep the task waiting for long, so let another key have the slot
		// meanwhile. A task that has waited for a turn keeps its slot.
		if !needsTurn && s.config.Limits.Enforced && s.config.Busy(t.Key) {
			s.noteBusy(t)
		}

		began := time.Now()
		early, err := s.invoke(ctx, t, inv)

		// A call that was not delivered, or was canceled, may have left its ticket unused.
		if inv.Ticket != 0 && (transport.NotDelivered(err) || ctx.Err() != nil) {
			turns.ForfeitTurn(t.Key, inv.Ticket)
		}
		if !errors.Is(err, protocol.ErrNoTurn) {
			s.finish(t, time.Since(began), early, err)
			return
		}
		needsTurn = true
	}
}

// advance moves a task to a stage, and reports false if it has been released.
func (s *Scheduler) advance(t *task, to stage) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.lane != nil && t.stage != to {
		s.advanceLocked(t, to)
	}
	return t.lane != nil
}

// noteBusy frees the slot of a task whose entity is running a call; see stallLocked. If the lane has other
// tasks in flight, the entity may be busy with one of those, so the slot stays in use.
func (s *Scheduler) noteBusy(t *task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := t.lane; l != nil && l.inFlight() == 1 {
		s.stallLocked(l)
	}
}

// invoke calls the handler of a task. For an alarm that is not yet due at its key, it returns the time that
// remains.
//
// Unlike an ordinary call, a message is not repeated here after a conflict. The conflict may mean that
// another host has consumed the row. Each repetition would then conflict again, and fail the other
// transactions in its group commit. The row goes back to the queue instead, which offers it only if it
// still exists.
func (s *Scheduler) invoke(ctx context.Context, t *task, inv protocol.Invocation) (early time.Duration, err error) {
	c := &s.config
	if t.IsAlarm() {
		inv.Counted = t.added.UnixMicro()
		return delivery.InvokeAlarm(ctx, c.Routes.Alarm(c.Kind), t.Key, inv)
	}
	ctx, inv, err = delivery.InvocationOf(ctx, &t.Message, inv)
	if err != nil {
		return 0, err
	}
	inv.Store = c.StoreID
	inv.Deletes = c.Drop != nil
	result, err := c.Routes.Method(c.Kind, t.Method).Invoke(ctx, t.Key, inv, route.UntilRun)
	if err != nil || len(result) == 0 || result[0] != protocol.ResultConsumed || c.Drop == nil {
		return 0, err
	}
	return 0, s.deleteConsumed(ctx, t.ID)
}

// deleteConsumed deletes the row of a message that has run at a host in memory mode, which cannot delete
// the row in a commit. It retries for up to five minutes.
//
// Until the row is gone it can be delivered again, and only the receiver's memory of recent IDs prevents a
// second run. The task keeps its place in the lane's window meanwhile, so that later messages do not pile
// up more IDs than the receiver remembers.
func (s *Scheduler) deleteConsumed(ctx context.Context, id string) error {
	const patience = 5 * time.Minute
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var backoff flow.Backoff
	for {
		err := s.deleteRow(ctx, id)
		if err == nil || !backoff.Wait(ctx, time.Second, nil) {
			return err
		}
	}
}

func (s *Scheduler) deleteRow(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, s.config.StoreTimeout)
	defer cancel()
	_, err := s.config.Drop(ctx, id)
	return err
}

// finish ends a delivery that has taken the given time, and returns its row to the queue unless the row is consumed. If
// early is positive, the task is an alarm that was not due yet, by that much.
//
// The report of a failure calls the user's logger, so it runs without the lock. A drop or a move can
// release the task meanwhile, and that returns the row. finish therefore checks the task again afterward,
// or it would remove it twice.
func (s *Scheduler) finish(t *task, took, early time.Duration, err error) {
	s.mu.Lock()
	released := t.lane == nil
	m := t.Message
	failures := t.failures
	m.Attempts = failures + 1 // includes this attempt, for the report
	if !released {
		err = s.conflicts.note(t, err, time.Now()) // repeated conflicts become an error that is logged and backs off
	}
	s.mu.Unlock()
	if released { // the release has returned the row
		return
	}

	// If the host has closed, the closing may have caused the error, which must then not count against the row. Leave the
	// task to Scheduler.Run, which releases it.
	if err != nil && s.config.Life.Err() != nil {
		return
	}

	s.reportAttempt(&m, failures, err)

	s.mu.Lock()
	defer s.mu.Unlock()
	l := t.lane
	if l == nil { // the task was released during the report
		return
	}
	l.window.Observe(took) // adapts the number of the key's calls that may be in flight
	s.endRunLocked(t)
	s.removeLocked(t)
	s.drops.endRun(t.ID, err) // an operator's drop of this alarm must not apply to a later one

	// A successful run has consumed its row. Any other row goes back to the queue, with the status and the delay that
	// endingLocked chooses.
	if err != nil || early > 0 {
		s.returnLocked(s.endingLocked(t, early, err))
	}
	if errors.Is(err, protocol.ErrConflict) {
		s.releaseUnleasedLocked(l)
	}
	s.fillLocked(l) // starts the key's next deliveries
}

// reportAttempt records and logs the result of an attempt of m, which follows the given failures.
func (s *Scheduler) reportAttempt(m *store.Message, failures int, err error) {
	// Record the error for the operator's listings. A blocked row is one whose delivery has failed outside its handler,
	// as when its entity cannot start. BlockedReturn tells when to expect such a row again.
	s.config.Reporter.Note(m, err, policy.BlockedReturn(s.config.Queue.HasLeases(), m.Attempts))

	// This verdict only chooses the log message. The row's next state is decided by endingLocked.
	verdict := policy.Judge(policy.Attempt{Err: err, Failures: failures, MaxAttempts: s.config.MaxAttempts, Exact: true})
	if verdict.Status == store.StatusParked && s.config.Queue.HasLeases() {
		s.config.Reporter.ReportFailure(m, err) // flushReturns logs the parking
	} else {
		s.config.Reporter.LogFailure(m, err)
	}
}

// releaseUnleasedLocked releases the queued tasks of a lane that have no lease, after a conflict. After a move, the
// entity does not recognize the messages that it has consumed, and each of them would fail a commit. Only a lease proves
// that a row still exists.
func (s *Scheduler) releaseUnleasedLocked(l *lane) {
	for _, next := range l.queue {
		if next.lane != nil && !next.leased() {
			s.releaseLocked(next)
		}
	}
}
