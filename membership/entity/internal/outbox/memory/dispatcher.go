package memory

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/delivery"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
)

const (
	// maxSleep bounds the lateness of an alarm after a step of the wall clock, which timers ignore.
	maxSleep = 10 * time.Second
)

// A Dispatcher is the outbox of a host in memory mode. A message stays with its sender's host until it
// has been delivered, or a drain hands it to another.
type Dispatcher struct {
	delivery.Config
	*delivery.Reporter
	router  *route.Router                          // of the host's kind
	deliver func(context.Context, *Delivery) error // deliverMessage, except in tests

	// Moved, if not nil, is called when messages enter or leave by a parcel. It may not call the dispatcher.
	Moved func()

	// BreakHold fails the export whose hold on a kind keeps too many messages in the outbox. It may block.
	BreakHold func(kind, id string)

	// mu guards the fields below and the deliveries.
	mu       sync.Mutex
	messages Pool                 // sent by this host's entities
	alarms   Pool                 // taken from the Schedule
	accepted map[string]*Delivery // by ID

	// handedOver counts the messages that another host has taken, and whose deliveries have yet to end.
	handedOver int

	// These fields are the room that exports have added to the limits of the messages; see excuseLocked.
	extraCount, extraBytes int
	brokenHold             protocol.ExportHold // the last argument of BreakHold
}

// New returns an empty outbox.
func New(c delivery.Config) *Dispatcher {
	x := &Dispatcher{Config: c, Reporter: delivery.NewReporter(c), router: c.Routes.Router(c.Kind), accepted: make(map[string]*Delivery)}
	x.deliver = x.deliverMessage
	x.messages.receivers = make(map[string]*receiver)
	x.alarms.receivers = make(map[string]*receiver)
	return x
}

// Run delivers what is due, and measures the backlog, until the host closes.
func (x *Dispatcher) Run() {
	go x.MeasureBacklog(x.Measure)
	timer := time.NewTimer(maxSleep)
	defer timer.Stop()
	for x.Life.Err() == nil {
		next := policy.Earliest(time.Now().Add(maxSleep), x.fireAlarms())
		wait := time.Until(next)
		if wait <= 0 {
			continue
		}
		timer.Reset(wait)
		select {
		case <-timer.C:
		case <-x.Schedule.Wakeups():
		case <-x.Life.Done():
		}
	}
}

// Delivering reports whether the dispatcher holds a message or an alarm.
func (x *Dispatcher) Delivering() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.accepted) > 0
}

// fireAlarms delivers the due alarms in the Schedule, and returns the time of the next, or the zero time.
func (x *Dispatcher) fireAlarms() time.Time {
	for x.free() > 0 && !x.Paused() {
		a, next := x.Schedule.Take(time.Now())
		if a == nil {
			return next
		}
		m := store.Message{ID: protocol.NewMessageID(), Kind: x.Kind, Key: a.Key}
		if !x.accept(&Delivery{Message: m, Pool: &x.alarms, alarm: a, Backoff: x.Schedule.BackoffOf(a)}) {
			x.Schedule.Postpone(a, nil)
		}
	}
	return time.Time{} // the end of a delivery, or of the pause, wakes Run
}

// free returns the number of further keys to which the dispatcher may deliver what is due.
func (x *Dispatcher) free() int {
	hosts := x.router.Placement().Ring.Len()
	x.mu.Lock()
	defer x.mu.Unlock()
	keys := x.Limits.FreeKeys(x.alarms.Shares.Keys(), x.alarms.waiting, hosts)
	return min(keys, x.Capacity()-x.alarms.Shares.Total())
}

// accept queues an alarm, unless its pool is full.
func (x *Dispatcher) accept(d *Delivery) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.addLocked(d, x.Capacity())
}

// addLocked queues d, unless that exceeds its receiver's share of the capacity.
func (x *Dispatcher) addLocked(d *Delivery, capacity int) bool {
	if !x.holdLocked(d, capacity) {
		return false
	}
	if x.Limits.MaxRate > 0 && d.Pool == &x.alarms && d.Pool.Held(d.Receiver()) == 0 {
		// The key counts as waiting at once, or more alarms would be taken before the first refusal.
		x.requestTurnLocked(d, d.Pool.open(d))
	}
	x.startLocked(d.Pool.Push(d))
	return true
}

// holdLocked is like addLocked for a delivery that the caller queues later.
func (x *Dispatcher) holdLocked(d *Delivery, capacity int) bool {
	if !d.Pool.Shares.Add(d.Receiver(), capacity) {
		return false
	}
	d.Pool.Bytes += len(d.Body)
	d.Added = time.Now()
	x.accepted[d.ID] = d
	return true
}

// removeLocked forgets a delivery that is neither queued nor in flight.
//
// A drain can detach a message during an attempt, and get it back before that attempt ends. The ID then
// belongs to a new Delivery, which the end of the old one must not remove.
func (x *Dispatcher) removeLocked(d *Delivery) {
	d.Pool.Shares.Remove(d.Receiver())
	d.Pool.Bytes -= len(d.Body)
	x.extraCount = min(x.extraCount, x.messages.Shares.Total())
	x.extraBytes = min(x.extraBytes, x.messages.Bytes)
	if d.HandedOver {
		x.handedOver--
	}
	if x.accepted[d.ID] == d {
		delete(x.accepted, d.ID)
	}
	x.NoteGone(d.ID)
}

// startLocked begins an attempt of each delivery.
func (x *Dispatcher) startLocked(deliveries []*Delivery) {
	for _, d := range deliveries {
		ctx, cancel := context.WithCancel(x.Life)
		d.Cancel = cancel
		d.inFlight = true
		d.started++
		d.Attempts = d.Backoff.Failures + 1
		go func() {
			defer cancel()
			x.attempt(ctx, d)
		}()
	}
}

// attempt delivers d once, and records the outcome.
func (x *Dispatcher) attempt(ctx context.Context, d *Delivery) {
	began := time.Now()
	var err error
	if d.IsAlarm() {
		// Retries was counted when d was added, and Counted tells the entity that time. The entity may have replaced the
		// alarm since. An alarm that is due after Counted is a new alarm, and does not inherit the retries.
		inv := protocol.Invocation{Retries: d.Attempts - 1, Counted: d.Added.UnixMicro(), Ticket: d.ticket}
		_, err = delivery.InvokeAlarm(ctx, x.Routes.Alarm(x.Kind), d.Key, inv)
	} else {
		err = x.deliver(ctx, d)
	}
	took := time.Since(began)

	// A receiver that limits its deliveries grants turns, and a ticket identifies a granted turn. If the attempt has not
	// reached the receiver, give the unused turn back.
	if d.ticket != 0 && transport.NotDelivered(err) {
		go x.Routes.Router(d.Kind).ForfeitTurn(d.Key, d.ticket)
	}
	d.ticket = 0

	// A delivery that was refused for lack of a turn has not failed. putBack returns it to the head of its queue,
	// unless it has been dropped or the host has closed.
	if errors.Is(err, protocol.ErrNoTurn) && x.putBack(d) {
		return
	}

	// A failed message usually stays in the dispatcher for another attempt. A delivered message is removed. So is an
	// alarm, whatever its outcome, because the schedule decides whether the alarm runs again.
	if err != nil && !d.IsAlarm() {
		x.messageFailed(d, took, err)
	} else {
		x.mu.Lock()
		x.finishLocked(d, took, err)
		x.removeLocked(d)
		x.mu.Unlock()
	}
	if d.alarm != nil {
		x.returnAlarm(d)
		x.Schedule.Wake() // Run may now have room for another alarm
	}
}

// finishLocked ends an attempt of d, and starts the next deliveries to its receiver.
func (x *Dispatcher) finishLocked(d *Delivery, took time.Duration, err error) {
	d.inFlight = false
	d.Err = err
	x.Note(&d.Message, err, 0)
	x.startLocked(d.Pool.finish(d, took))
}

// returnAlarm ends the delivery of an alarm. Unless its entity has replaced it, it is parked or runs again.
func (x *Dispatcher) returnAlarm(d *Delivery) {
	failures := d.Backoff.Failures
	if policy.Classify(d.Err) == policy.Failed {
		failures++
	}
	if d.Err == nil || !policy.Parks(d.Err, failures, x.MaxAttempts) {
		x.LogFailure(&d.Message, d.Err)
		x.Schedule.Postpone(d.alarm, d.Err)
		return
	}
	x.ReportFailure(&d.Message, d.Err)
	if x.Schedule.Park(d.alarm, failures) {
		x.LogParked(&store.Message{Key: d.Key, Attempts: failures}, "")
	}
}
