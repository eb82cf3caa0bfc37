package dispatch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	// maxEarly is the longest time that a delivery waits for its alarm to become due at the key's owner,
	// whose clock may differ from the store's.
	maxEarly = 100 * time.Millisecond

	// backlogInterval is the time between two measurements of the backlog.
	backlogInterval = 10 * time.Second

	// maxSleep bounds the lateness of an alarm after a step of the wall clock, which timers ignore.
	maxSleep = 10 * time.Second
)

// A Mode holds the steps of a delivery in which memory mode and store mode differ.
type Mode interface {
	// FireAlarms starts the delivery of the due alarms in the Schedule, and returns the time of the
	// next, or the zero time.
	FireAlarms() time.Time

	// Poll starts the deliveries that the dispatcher cannot know of, and returns when to poll again,
	// or the zero time.
	Poll() time.Time

	// Measure returns the backlog.
	Measure() (store.Backlog, error)

	// DeliverMessage runs a message at its key's owner.
	DeliverMessage(ctx context.Context, d *Delivery) error

	// MessageFailed disposes of a message whose attempt failed. It is called without the lock, and
	// must pass the delivery to FinishLocked.
	MessageFailed(d *Delivery, took time.Duration, err error)

	// RemovedLocked is told of each delivery that the dispatcher forgets.
	RemovedLocked(d *Delivery)

	// AlarmEnded returns an alarm to the schedule, after an attempt that ended with err, or instead of one.
	AlarmEnded(a *Alarm, err error)
}

// A Dispatcher runs the deliveries of one host.
type Dispatcher struct {
	Config
	Router   *route.Router // of the host's kind
	mode     Mode
	Warnings flow.Throttle
	backlog  atomic.Pointer[store.Backlog]

	// Mu guards the fields below and the deliveries. The mode and the source keep their state under it too.
	Mu       sync.Mutex
	Outgoing Pool                       // sent by this host's entities
	Incoming Pool                       // claimed from the store, or taken from the Schedule
	Accepted map[string]*Delivery       // by ID
	failures map[string]store.LastError // by FailureKey

	undeliverable undeliverable

	// HandedOver counts the outgoing deliveries that another host has taken, and that have yet to end.
	HandedOver int
}

// Init prepares the zero value for use by a mode.
func (x *Dispatcher) Init(c Config, m Mode) {
	x.Config = c
	x.Router = c.Routes.Router(c.Kind)
	x.mode = m
	x.backlog.Store(new(store.Backlog))
	x.Outgoing.receivers = make(map[string]*receiver)
	x.Incoming.receivers = make(map[string]*receiver)
	x.undeliverable = make(undeliverable)
	x.Accepted = make(map[string]*Delivery)
	x.failures = make(map[string]store.LastError)
}

// Run delivers what is due, and measures the backlog, until the host closes.
func (x *Dispatcher) Run() {
	go x.measureBacklog()
	timer := time.NewTimer(maxSleep)
	defer timer.Stop()
	for x.Life.Err() == nil {
		next := policy.Earliest(time.Now().Add(maxSleep), x.mode.FireAlarms())
		next = policy.Earliest(next, x.mode.Poll())
		wait := time.Until(next)
		if wait <= 0 {
			continue
		}
		timer.Reset(wait)
		select {
		case <-timer.C:
		case <-x.Schedule.wakeups:
		case <-x.Life.Done():
		}
	}
}

// measureBacklog has its own goroutine, because counting a large queue is slow, and must not delay
// the deliveries.
func (x *Dispatcher) measureBacklog() {
	for {
		began := time.Now()
		if b, err := x.mode.Measure(); err == nil { // store.QueueClient records a failure
			x.backlog.Store(&b)
			x.Mu.Lock()
			x.undeliverable.prune(began, b.OldestMessage)
			x.Mu.Unlock()
		}
		select {
		case <-time.After(backlogInterval):
		case <-x.Life.Done():
			return
		}
	}
}

// Backlog returns the last measurement, with the current number of undeliverable messages.
func (x *Dispatcher) Backlog() store.Backlog {
	b := *x.backlog.Load()
	x.Mu.Lock()
	defer x.Mu.Unlock()
	b.Undeliverable = len(x.undeliverable)
	return b
}

// Delivering reports whether the dispatcher holds a message or an alarm.
func (x *Dispatcher) Delivering() bool {
	x.Mu.Lock()
	defer x.Mu.Unlock()
	return len(x.Accepted) > 0
}

// FireAlarms delivers the due alarms in the Schedule without asking a store.
func (x *Dispatcher) FireAlarms() time.Time {
	for x.Free() > 0 && !x.Paused() {
		a, next := x.Schedule.Take(time.Now())
		if a == nil {
			return next
		}
		// In store mode the same alarm may be claimed meanwhile. The second delivery finds it no
		// longer due.
		m := store.Message{ID: protocol.NewMessageID(), Kind: x.Kind, Key: a.Key}
		if !x.Accept(&Delivery{Message: m, Pool: &x.Incoming, alarm: a, Backoff: x.Schedule.backoffOf(a)}) {
			x.mode.AlarmEnded(a, nil)
		}
	}
	return time.Time{} // the end of a delivery, or of the pause, wakes Run
}

// Free returns the number of further keys to which the dispatcher may deliver what is due.
func (x *Dispatcher) Free() int {
	hosts := x.Router.Placement().Ring.Len()
	x.Mu.Lock()
	defer x.Mu.Unlock()
	if x.Incoming.Bytes >= policy.MaxPoolBytes {
		return 0
	}
	keys := x.Limits.FreeKeys(x.Incoming.Shares.Keys(), x.Incoming.waiting, hosts)
	return min(keys, x.Capacity()-x.Incoming.Shares.Total())
}

// Ready reports whether the host should take rows, which one that drains, is cut off or is paused should not.
func (x *Dispatcher) Ready() bool {
	p := x.Router.Placement()
	return p.Ring.Has(x.Router.Cluster().ID()) && !p.Minority && !x.Paused()
}

// LogQueueFailure logs the error of a statement on the queue, which may be nil. It is only a
// detail, because the host's monitor counts and reports these failures.
func (x *Dispatcher) LogQueueFailure(err error) {
	if err != nil && x.Life.Err() == nil && x.Warnings.Allow(backlogInterval) {
		x.Log.Debug("failed to claim messages and alarms", "err", err)
	}
}

// Capacity returns the number of alarms and stored messages that a pool holds.
func (x *Dispatcher) Capacity() int { return max(x.MaxQueue, 2*x.Limits.MaxDeliveries) }

// Accept queues an alarm or a stored message. It reports false if the dispatcher already has it, or
// its pool is full.
func (x *Dispatcher) Accept(d *Delivery) bool {
	x.Mu.Lock()
	defer x.Mu.Unlock()
	if x.Accepted[d.ID] != nil || d.Pool.Bytes >= policy.MaxPoolBytes {
		return false
	}
	return x.AddLocked(d, x.Capacity())
}

// AddLocked queues d, unless that exceeds its receiver's share of the capacity.
func (x *Dispatcher) AddLocked(d *Delivery, capacity int) bool {
	if !x.HoldLocked(d, capacity) {
		return false
	}
	if x.Limits.MaxRate > 0 && d.Pool == &x.Incoming && d.Pool.Held(d.Receiver()) == 0 {
		// The key counts as waiting at once, or the source would take more rows before the first refusal.
		x.requestTurnLocked(d, d.Pool.open(d))
	}
	x.StartLocked(d.Pool.Push(d))
	return true
}

// HoldLocked is like AddLocked for a delivery that the caller queues later.
func (x *Dispatcher) HoldLocked(d *Delivery, capacity int) bool {
	if !d.Pool.Shares.Add(d.Receiver(), capacity) {
		return false
	}
	d.Pool.Bytes += len(d.Body)
	d.Added = time.Now()
	x.Accepted[d.ID] = d
	return true
}

// RemoveLocked forgets a delivery that is neither queued nor in flight.
func (x *Dispatcher) RemoveLocked(d *Delivery) {
	d.Pool.Shares.Remove(d.Receiver())
	d.Pool.Bytes -= len(d.Body)
	if d.HandedOver {
		x.HandedOver--
	}
	// The ID may belong to a copy that has come back from another host, or to the key's next alarm.
	if x.Accepted[d.ID] == d {
		delete(x.Accepted, d.ID)
	}
	if d.Pool == &x.Outgoing { // if the message is stored, the host that claims it counts it
		delete(x.undeliverable, d.ID)
	}
	x.mode.RemovedLocked(d)
}

// StartLocked begins an attempt of each delivery.
func (x *Dispatcher) StartLocked(deliveries []*Delivery) {
	for _, d := range deliveries {
		ctx, cancel := context.WithCancel(x.Life)
		d.Cancel = cancel
		d.Attempts = d.Backoff.Failures + 1
		go func() {
			defer cancel()
			x.attempt(ctx, d)
		}()
	}
}

// attempt delivers d once.
func (x *Dispatcher) attempt(ctx context.Context, d *Delivery) {
	began := time.Now()
	var err error
	if d.IsAlarm() {
		d.Early, err = x.deliverAlarm(ctx, d)
	} else {
		err = x.mode.DeliverMessage(ctx, d)
	}
	took := time.Since(began)
	if d.ticket != 0 && transport.NotDelivered(err) { // no entity has used or returned the turn
		go x.Routes.Router(d.Kind).ForfeitTurn(d.Key, d.ticket)
	}
	d.ticket = 0
	if errors.Is(err, protocol.ErrNoTurn) && x.putBack(d) {
		return
	}

	if err != nil && !d.IsAlarm() {
		x.mode.MessageFailed(d, took, err)
	} else {
		x.LogFailure(d, err)
		x.Mu.Lock()
		x.FinishLocked(d, took, err)
		x.RemoveLocked(d)
		x.Mu.Unlock()
	}
	if d.alarm != nil && !x.holdBackAlarm(d) {
		x.mode.AlarmEnded(d.alarm, err)
	}
	if d.Pool == &x.Incoming {
		x.Schedule.Wake()
	}
}

// FinishLocked ends the flight of d, and starts the next deliveries to its receiver.
func (x *Dispatcher) FinishLocked(d *Delivery, took time.Duration, err error) {
	d.Err = err
	x.undeliverable.note(d, d.Pool == &x.Incoming)
	x.rememberLocked(d, err)
	x.StartLocked(d.Pool.finish(d, took))
}

// deliverAlarm runs an alarm at its key's owner. If it is not yet due there, it returns the time that
// remains. A run whose commit fails is repeated only after the alarm's backoff.
func (x *Dispatcher) deliverAlarm(ctx context.Context, d *Delivery) (early time.Duration, err error) {
	inv := protocol.Invocation{Retries: d.Attempts - 1, Counted: d.Added.UnixMicro(), Ticket: d.ticket}
	target := x.Routes.Alarm(x.Kind)
	result, err := target.Invoke(ctx, d.Key, inv, route.UntilRun)
	if early := result.Earliness(); early > 0 && early <= maxEarly {
		select {
		case <-time.After(early):
		case <-ctx.Done():
		}
		result, err = target.Invoke(ctx, d.Key, inv, route.UntilRun)
	}
	return result.Earliness(), err
}

// InvocationOf returns the call that delivers a message, and the context for it.
func InvocationOf(ctx context.Context, d *Delivery) (context.Context, protocol.Invocation, error) {
	var body protocol.MessageBody
	if err := wire.Unmarshal(d.Body, &body); err != nil {
		return ctx, protocol.Invocation{}, fmt.Errorf("invalid message: %w", err)
	}
	if body.Trace != nil {
		ctx = genserver.WithDetached(genserver.WithTrace(ctx, body.Trace))
	}
	return ctx, protocol.Invocation{Request: body.Request, Message: d.ID, TxID: body.TxID, Retries: d.Attempts - 1, Ticket: d.ticket}, nil
}
