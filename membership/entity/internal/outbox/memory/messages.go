package memory

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/delivery"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// maxCascade limits the messages in memory, including those that messages and alarms have sent.
const maxCascade = 1 << 18

// Send queues the messages of a transaction, or returns ErrFull.
//
// Suppose that the outbox is full of messages whose handlers each send another. A message leaves only after
// its handler has committed, and no handler can commit until a message has left. To avoid that deadlock,
// the transaction of a message or an alarm sets fromDelivery, and gets a far higher limit.
func (x *Dispatcher) Send(messages []store.Message, fromDelivery bool) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.fitsLocked(len(messages), fromDelivery) {
		return protocol.ErrFull
	}
	now := time.Now()
	for _, m := range messages {
		m.Created = now
		x.addLocked(&Delivery{Message: m, Pool: &x.messages, Progress: new(route.Message)}, math.MaxInt)
	}
	return nil
}

// fitsLocked reports whether n further messages are within the usual limits, or the higher ones.
func (x *Dispatcher) fitsLocked(n int, higher bool) bool {
	maxCount, maxBytes := x.MaxQueue, policy.MaxPoolBytes
	if higher {
		maxCount, maxBytes = max(2*maxCount, maxCascade), 2*maxBytes
	}
	return x.messages.Shares.Total()+n <= maxCount+x.extraCount && x.messages.Bytes < maxBytes+x.extraBytes
}

// Obstacle implements outbox.Outbox. A host in either mode accepts a message from memory.
func (x *Dispatcher) Obstacle(store.Message) error { return nil }

// Undelivered returns the number of messages that the outbox holds.
func (x *Dispatcher) Undelivered() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.messages.Shares.Total() - x.handedOver
}

// Pending implements outbox.Outbox.
func (x *Dispatcher) Pending(ctx context.Context, _ int, _ bool) ([]store.Row, error) {
	running := x.askRunning(ctx)
	rows := x.Schedule.Late(time.Now())
	for i := range rows {
		rows[i].Kind = x.Kind
		rows[i] = running.apply(rows[i])
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, d := range x.accepted {
		if !d.IsAlarm() && !d.Dropped {
			rows = append(rows, running.apply(d.row()))
		}
	}
	return rows, nil
}

// row describes a message as a store would.
func (d *Delivery) row() store.Row {
	outcome := policy.Classify(d.Err)
	r := store.Row{Message: d.Message, Status: delivery.StatusOf(d.Parked, outcome == policy.Postponed, d.Backoff.Failures)}
	r.Attempts, r.Due = d.Backoff.Failures, cmp.Or(d.DueAgain, d.Created)
	if outcome == policy.Blocked && !d.Parked {
		r.Status = store.StatusBlocked
	}
	return r
}

// SavedErrors implements outbox.Outbox.
func (x *Dispatcher) SavedErrors(context.Context, []store.Row) map[string]store.LastError { return nil }

// Retry implements outbox.Outbox.
func (x *Dispatcher) Retry(_ context.Context, id string, _ bool) (bool, error) {
	return x.repair(id, x.retryLocked) || x.Schedule.Retry(id), nil
}

// Drop implements outbox.Outbox.
func (x *Dispatcher) Drop(_ context.Context, id string, _ bool) (bool, error) {
	return x.repair(id, x.dropLocked) || x.Schedule.Drop(id), nil
}

// repair changes the message with the given ID under the lock, and reports whether it exists.
func (x *Dispatcher) repair(id string, change func(*Delivery)) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	d := x.messageLocked(id)
	if d == nil {
		return false
	}
	change(d)
	return true
}

// EndBackoffs ends the backoff of every message that is not parked, for a drain.
func (x *Dispatcher) EndBackoffs() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, d := range x.accepted {
		if !d.IsAlarm() && !d.Dropped && !d.Parked {
			x.retryLocked(d)
		}
	}
}

// retryLocked ends the backoff of a message. It queues the message only if it has stopped the timer.
// Otherwise the message is queued or in flight already, or requeue is waiting for the lock, and it would be
// queued twice.
func (x *Dispatcher) retryLocked(d *Delivery) {
	d.Backoff.Restart()
	d.DueAgain = time.Time{}
	if d.Parked {
		d.Parked = false
		d.Backoff.Failures = 0
	}
	if d.Timer != nil && d.Timer.Stop() {
		x.startLocked(d.Pool.Push(d))
	}
}

// dropLocked ends the delivery of a message.
//
// Exactly one goroutine must remove it from the pool's counts. dropLocked does so if it has stopped the
// timer, or found the message in its queue. Otherwise an attempt is in flight, or the timer has fired and
// requeue is waiting for the lock. That goroutine then removes the message instead of repeating it.
func (x *Dispatcher) dropLocked(d *Delivery) {
	d.Dropped = true
	d.Progress.Close()
	inBackoff := d.Timer != nil && d.Timer.Stop()
	queued := d.Pool.Take(d, func(other *Delivery) bool { return other == d }) != nil
	if inBackoff || queued {
		x.removeLocked(d)
	} else if d.Cancel != nil {
		d.Cancel() // the attempt or the timer that is running removes it
	}
}

// messageLocked returns the undelivered message with the given ID, or nil.
func (x *Dispatcher) messageLocked(id string) *Delivery {
	if d := x.accepted[id]; d != nil && !d.IsAlarm() && !d.Dropped {
		return d
	}
	return nil
}

// AwaitReturns implements outbox.Outbox.
func (x *Dispatcher) AwaitReturns(context.Context) {}

// Measure returns the backlog.
func (x *Dispatcher) Measure() (b store.Backlog, _ error) {
	running := x.askRunning(x.Life) // asks the receivers which handlers run; apply gives those rows StatusRunning
	now := time.Now()

	// add counts a row. It first sets the fields that a stored row would have, so that Row.Age applies the same rule in
	// both modes.
	add := func(r store.Row) {
		r = running.apply(r)
		switch r.Status {
		case store.StatusWaiting:
			// The row is late since its creation, however often its receiver has refused it.
			r.Due = r.Created
		case store.StatusRunning:
			// A stored row counts the running attempt. Age is then 0 during the first attempt, and the time since the
			// row's creation during a later attempt.
			r.Due = now
			r.Attempts++
		}
		switch {
		case r.Status == store.StatusParked:
			b.Parked++
		case r.IsAlarm():
			b.LateAlarms++
			b.OldestAlarm = max(b.OldestAlarm, r.Age(now))
		default:
			b.Messages++
			b.OldestMessage = max(b.OldestMessage, r.Age(now))
		}
	}

	for _, alarm := range x.Schedule.Late(now) {
		alarm.Kind = x.Kind
		add(alarm)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, d := range x.accepted {
		if !d.IsAlarm() { // the alarms were counted from the schedule
			add(d.row())
		}
	}
	return b, nil
}

// deliverMessage runs a message at its key's owner.
func (x *Dispatcher) deliverMessage(ctx context.Context, d *Delivery) error {
	ctx, inv, err := delivery.InvocationOf(ctx, &d.Message, protocol.Invocation{Retries: d.Attempts - 1, Ticket: d.ticket, Imported: d.Imported})
	if err != nil {
		return err
	}
	_, err = x.Routes.Method(d.Kind, d.Method).Deliver(ctx, d.Key, inv, d.Progress)
	return err
}

// messageFailed ends a failed attempt, and repeats the message after its backoff, unless a repetition could make it
// take effect twice.
//
// It also gives up a message whose handler still gets ErrFull at the longest backoff. Such messages can
// fill even the higher limit of [Dispatcher.Send], and would then block the outbox permanently.
func (x *Dispatcher) messageFailed(d *Delivery, took time.Duration, err error) {
	x.mu.Lock()
	if d.HandedOver { // a drain has passed the message to another host, which reports its failures
		err = nil
	}
	x.finishLocked(d, took, err) // records the error, and starts the receiver's next deliveries

	// The message has ended if an operator has dropped it, if a drain has handed it over, or if the host has closed.
	// Dropped is set in the first two cases.
	ended := d.Dropped || x.Life.Err() != nil

	// This host gives the message up in two cases. The message may block the outbox, as described above. Or it may have
	// taken effect, so that a repetition is unsafe, which Progress.Lost reports.
	blocksOutbox := errors.Is(err, protocol.ErrFull) && d.Backoff.AtLimit()
	lost := blocksOutbox || d.Progress.Lost()

	wasParked := d.Parked
	if ended || lost {
		d.Progress.Close()
		x.removeLocked(d)
	} else {
		x.postponeLocked(d)
	}

	// Copy the message for the log, because the next attempt may change it once the lock is released.
	failedMessage := d.Message
	newlyParked := d.Parked && !wasParked
	parkedRow := d.Message
	parkedRow.Attempts = d.Backoff.Failures
	x.mu.Unlock()

	switch {
	case ended:
	case lost:
		x.Log.Warn("entity message may be lost", "to", d.Kind, "key", d.Key, "method", d.Method, "err", err)
	case newlyParked:
		x.LogParked(&parkedRow, "")
	default:
		x.LogFailure(&failedMessage, err)
	}
}

// postponeLocked counts the failure of a message, if it is one, and parks it or starts its backoff.
func (x *Dispatcher) postponeLocked(d *Delivery) {
	if hold, ok := errors.AsType[protocol.ExportHold](d.Err); ok {
		x.excuseLocked(d, hold)
	}

	var delay time.Duration
	if protocol.IsRefusal(d.Err) {
		delay = policy.PausedDelay(time.Since(d.Created))
	} else {
		delay = d.Backoff.Next(d.Err, policy.FirstMessageDelay)
	}
	maxAttempts := x.MaxAttempts
	if d.Kind != x.Kind { // only the receiver knows its limit
		maxAttempts = 0
	}
	d.Parked = policy.Parks(d.Err, d.Backoff.Failures, maxAttempts)
	if !d.Parked {
		x.backOffLocked(d, delay)
		return
	}
	// A parked message is attempted hourly, and its receiver refuses it. A longer timer would keep a closed host in memory.
	x.backOffLocked(d, time.Hour)
	d.DueAgain = time.Time{} // a host that adopts it attempts it at once, and so finds it parked
}

// backOffLocked queues a message again after a delay.
func (x *Dispatcher) backOffLocked(d *Delivery, delay time.Duration) {
	d.DueAgain = time.Now().Add(delay)
	d.Timer = time.AfterFunc(delay, func() { x.requeue(d) })
}

// requeue ends the backoff of a message.
func (x *Dispatcher) requeue(d *Delivery) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if d.Dropped {
		x.removeLocked(d)
		return
	}
	x.startLocked(d.Pool.Push(d))
}

// RetryFailed implements outbox.Outbox.
func (x *Dispatcher) RetryFailed(context.Context, bool) (int, error) {
	n := x.Schedule.RetryFailed()
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, d := range x.accepted {
		if !d.IsAlarm() && !d.Dropped && !d.mayBeRunning() && policy.InRetryAll(d.row(), time.Now()) {
			x.retryLocked(d)
			n++
		}
	}
	return n, nil
}

// DropMessages implements outbox.Outbox.
func (x *Dispatcher) DropMessages(_ context.Context, kind, key string, _ bool) (n int, _ error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	match := func(d *Delivery) bool { return d.Kind == kind && d.Key == key && !d.IsAlarm() && !d.Dropped }
	for _, d := range x.messages.TakeAll(match) { // at once, because each drop below searches the queue
		d.Progress.Close()
		x.removeLocked(d)
		n++
	}
	for _, d := range x.accepted {
		if match(d) {
			x.dropLocked(d)
			n++
		}
	}
	return n, nil
}

// Dropped implements outbox.Outbox. Drop has already canceled the message's call.
func (x *Dispatcher) Dropped(string) {}

// ForgetErrors implements outbox.Outbox.
func (x *Dispatcher) ForgetErrors(_ context.Context, key string) error {
	x.ForgetFailures(key)
	return nil
}

// Holds reports whether the outbox has the message with the given ID.
func (x *Dispatcher) Holds(id string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.messageLocked(id) != nil
}
