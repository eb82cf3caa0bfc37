package outbox

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// maxCascade limits the messages in memory, including those that messages and alarms have sent.
const maxCascade = 1 << 18

// Memory is the outbox of a host in memory mode. A message stays with its sender's host until it
// has been delivered, or a drain hands it to another.
type Memory struct{ dispatcher }

// NewMemory returns an empty outbox.
func NewMemory(c Config) *Memory {
	o := new(Memory)
	o.init(c, o)
	return o
}

// Send queues the messages of a transaction, or returns ErrFull. A transaction that itself ends a
// delivery gets a far higher limit, or a full outbox could never empty.
func (o *Memory) Send(messages []store.Message, fromDelivery bool) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.fitsLocked(len(messages), fromDelivery) {
		return protocol.ErrFull
	}
	now := time.Now()
	for _, m := range messages {
		m.Created = now
		o.addLocked(&delivery{Message: m, pool: &o.outgoing, progress: new(route.Message)}, math.MaxInt)
	}
	return nil
}

// fitsLocked reports whether n further messages are within the usual limits, or the higher ones.
func (o *Memory) fitsLocked(n int, higher bool) bool {
	maxCount, maxBytes := o.MaxQueue, maxPoolBytes
	if higher {
		maxCount, maxBytes = max(2*maxCount, maxCascade), 2*maxBytes
	}
	return o.outgoing.shares.Total()+n <= maxCount && o.outgoing.bytes < maxBytes
}

// Undelivered returns the number of messages that the outbox holds.
func (o *Memory) Undelivered() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.outgoing.shares.Total() - o.handedOver
}

// Pending implements [Outbox].
func (o *Memory) Pending(context.Context, int, bool) ([]store.Message, error) {
	rows := o.Schedule.late(time.Now())
	for i := range rows {
		rows[i].Kind = o.Kind
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, d := range o.accepted {
		if !d.IsAlarm() && !d.dropped {
			m := d.Message
			m.Attempts = d.backoff.failures
			rows = append(rows, m)
		}
	}
	return rows, nil
}

// Retry implements [Outbox].
func (o *Memory) Retry(_ context.Context, id string, _ bool) (bool, error) {
	return o.retryMessage(id) || o.Schedule.retry(id), nil
}

// Drop implements [Outbox].
func (o *Memory) Drop(_ context.Context, id string, _ bool) (bool, error) {
	return o.dropMessage(id) || o.Schedule.drop(id), nil
}

func (o *Memory) retryMessage(id string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	d := o.messageLocked(id)
	if d == nil {
		return false
	}
	o.retryLocked(d)
	return true
}

// RetryAll ends the backoff of every message.
func (o *Memory) RetryAll() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, d := range o.accepted {
		if !d.IsAlarm() && !d.dropped {
			o.retryLocked(d)
		}
	}
}

func (o *Memory) retryLocked(d *delivery) {
	d.backoff.restart()
	if d.timer != nil && d.timer.Stop() {
		o.startLocked(d.pool.push(d))
	}
}

func (o *Memory) dropMessage(id string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	d := o.messageLocked(id)
	if d == nil {
		return false
	}
	o.dropLocked(d)
	return true
}

func (o *Memory) dropLocked(d *delivery) {
	d.dropped = true
	d.progress.Close()
	inBackoff := d.timer != nil && d.timer.Stop()
	queued := d.pool.take(d, func(other *delivery) bool { return other == d }) != nil
	if inBackoff || queued {
		o.removeLocked(d)
	} else {
		d.cancel() // the attempt or the timer that is running removes it
	}
}

// messageLocked returns the undelivered message with the given ID, or nil.
func (o *Memory) messageLocked(id string) *delivery {
	if d := o.accepted[id]; d != nil && !d.IsAlarm() && !d.dropped {
		return d
	}
	return nil
}

// AwaitReturns implements [Outbox].
func (o *Memory) AwaitReturns(context.Context) {}

func (o *Memory) removedLocked(*delivery) {}

func (o *Memory) poll() time.Time { return time.Time{} }

func (o *Memory) measure() (store.Backlog, error) {
	var b store.Backlog
	now := time.Now()
	for _, a := range o.Schedule.late(now) {
		b.LateAlarms++
		b.OldestAlarm = max(b.OldestAlarm, now.Sub(a.Created))
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, d := range o.accepted {
		if !d.IsAlarm() {
			b.Messages++
			b.OldestMessage = max(b.OldestMessage, now.Sub(d.Created))
		}
	}
	return b, nil
}

func (o *Memory) deliverMessage(ctx context.Context, d *delivery) error {
	ctx, inv, err := invocationOf(ctx, &d.Message)
	if err != nil {
		return err
	}
	// A timeout in a mailbox would put the message in doubt, so its deadline is never reached.
	ctx, cancel := context.WithTimeout(ctx, 365*24*time.Hour)
	defer cancel()
	return o.Routes.Method(d.Kind, d.Method).Deliver(ctx, d.Key, inv, d.progress)
}

// messageFailed repeats a message after its backoff, unless that could make it take effect twice.
func (o *Memory) messageFailed(d *delivery, took time.Duration, err error) {
	o.mu.Lock()
	if d.handedOver { // its failures are for the next host to report
		err = nil
	}
	o.finishLocked(d, took, err)
	ended := d.dropped || o.Life.Err() != nil
	// Messages that cannot send theirs because they fill the outbox would otherwise block it permanently.
	blocking := errors.Is(err, protocol.ErrFull) && d.backoff.exhausted()
	lost := blocking || d.progress.Lost()
	if ended || lost {
		d.progress.Close()
		o.removeLocked(d)
	} else {
		d.timer = time.AfterFunc(d.backoff.fail(firstMessageDelay), func() { o.requeue(d) })
	}
	o.mu.Unlock()

	switch {
	case ended:
	case lost:
		o.Log.Warn("entity message may be lost", "to", d.Kind, "key", d.Key, "method", d.Method, "err", err)
	default:
		o.logFailure(d, err)
	}
}

// requeue ends the backoff of a message.
func (o *Memory) requeue(d *delivery) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if d.dropped {
		o.removeLocked(d)
		return
	}
	o.startLocked(d.pool.push(d))
}

func (o *Memory) alarmEnded(a *alarm) { o.Schedule.postpone(a) }
