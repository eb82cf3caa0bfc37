package outbox

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	// deliveryTimeout limits a delivery, including its wait for a receiver that is busy or hung.
	deliveryTimeout = 5 * time.Minute

	// maxEarly is the longest time that a delivery waits for its alarm to become due at the key's owner,
	// whose clock may differ from the store's.
	maxEarly = 100 * time.Millisecond

	// maxSleep bounds the lateness of an alarm after a step of the wall clock, which timers ignore.
	maxSleep = 10 * time.Second
)

// A mode holds the steps of a delivery in which [Memory] and [Store] differ.
type mode interface {
	// fireAlarms starts the delivery of the due alarms in the Schedule, and returns the time of the
	// next, or the zero time.
	fireAlarms() time.Time

	// poll starts the deliveries that the dispatcher cannot know of, and returns when to poll again,
	// or the zero time.
	poll() time.Time

	// measure returns the backlog.
	measure() (store.Backlog, error)

	// deliverMessage runs a message at its key's owner.
	deliverMessage(ctx context.Context, d *delivery) error

	// messageFailed disposes of a message whose attempt failed. It is called without the lock, and
	// must pass the delivery to finishLocked.
	messageFailed(d *delivery, took time.Duration, err error)

	// removedLocked is told of each delivery that the dispatcher forgets.
	removedLocked(d *delivery)

	// alarmEnded returns an alarm to the schedule, after an attempt or instead of one.
	alarmEnded(a *alarm)
}

// A dispatcher runs the deliveries of one host.
type dispatcher struct {
	Config
	mode     mode
	warnings flow.Throttle
	backlog  atomic.Pointer[store.Backlog]

	mu       sync.Mutex
	outgoing pool                 // sent by this host's entities
	incoming pool                 // claimed from the store, or taken from the Schedule
	accepted map[string]*delivery // by ID
	failures map[string]LastError // by FailureKey

	// handedOver counts the outgoing deliveries that another host has taken, and that have yet to end.
	handedOver int
}

func (x *dispatcher) init(c Config, m mode) {
	x.Config = c
	x.mode = m
	x.backlog.Store(new(store.Backlog))
	x.outgoing.receivers = make(map[string]*receiver)
	x.incoming.receivers = make(map[string]*receiver)
	x.accepted = make(map[string]*delivery)
	x.failures = make(map[string]LastError)
}

// Run implements [Outbox].
func (x *dispatcher) Run() {
	go x.measureBacklog()
	timer := time.NewTimer(maxSleep)
	defer timer.Stop()
	for x.Life.Err() == nil {
		next := earliest(time.Now().Add(maxSleep), x.mode.fireAlarms())
		next = earliest(next, x.mode.poll())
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
func (x *dispatcher) measureBacklog() {
	for {
		if b, err := x.mode.measure(); err == nil { // store.QueueClient records a failure
			x.backlog.Store(&b)
		}
		select {
		case <-time.After(backlogInterval):
		case <-x.Life.Done():
			return
		}
	}
}

// Backlog implements [Outbox].
func (x *dispatcher) Backlog() store.Backlog { return *x.backlog.Load() }

// Delivering implements [Outbox].
func (x *dispatcher) Delivering() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.accepted) > 0
}

// fireAlarms delivers the due alarms in the Schedule without asking a store.
func (x *dispatcher) fireAlarms() time.Time {
	for x.free() > 0 {
		a, next := x.Schedule.take(time.Now())
		if a == nil {
			return next
		}
		// In store mode the same alarm may be claimed meanwhile. The second delivery finds it no
		// longer due.
		m := store.Message{ID: protocol.NewMessageID(), Kind: x.Kind, Key: a.key}
		if !x.accept(&delivery{Message: m, pool: &x.incoming, alarm: a, backoff: x.Schedule.backoffOf(a)}) {
			x.mode.alarmEnded(a)
		}
	}
	return time.Time{} // the end of a delivery wakes Run
}

// free returns the number of further keys to which the dispatcher may deliver what is due.
func (x *dispatcher) free() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.incoming.bytes >= maxPoolBytes {
		return 0
	}
	return min(x.MaxDeliveries-x.incoming.shares.Keys(), x.capacity()-x.incoming.shares.Total())
}

// capacity returns the number of alarms and stored messages that a pool holds.
func (x *dispatcher) capacity() int { return max(x.MaxQueue, 2*x.MaxDeliveries) }

// accept queues an alarm or a stored message. It reports false if the dispatcher already has it, or
// its pool is full.
func (x *dispatcher) accept(d *delivery) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.accepted[d.ID] != nil || d.pool.bytes >= maxPoolBytes {
		return false
	}
	return x.addLocked(d, x.capacity())
}

// addLocked queues d, unless that exceeds its receiver's share of the capacity.
func (x *dispatcher) addLocked(d *delivery, capacity int) bool {
	if !d.pool.shares.Add(d.receiver(), capacity) {
		return false
	}
	d.pool.bytes += len(d.Body)
	d.added = time.Now()
	x.accepted[d.ID] = d
	x.startLocked(d.pool.push(d))
	return true
}

// removeLocked forgets a delivery that is neither queued nor in flight.
func (x *dispatcher) removeLocked(d *delivery) {
	d.pool.shares.Remove(d.receiver())
	d.pool.bytes -= len(d.Body)
	if d.handedOver {
		x.handedOver--
	}
	// The ID may belong to a copy that has come back from another host, or to the key's next alarm.
	if x.accepted[d.ID] == d {
		delete(x.accepted, d.ID)
	}
	x.mode.removedLocked(d)
}

func (x *dispatcher) startLocked(deliveries []*delivery) {
	for _, d := range deliveries {
		ctx, cancel := context.WithCancel(x.Life)
		d.cancel = cancel
		d.Attempts = d.backoff.failures + 1
		go func() {
			defer cancel()
			x.attempt(ctx, d)
		}()
	}
}

// attempt delivers d once.
func (x *dispatcher) attempt(ctx context.Context, d *delivery) {
	began := time.Now()
	var err error
	if d.IsAlarm() {
		d.early, err = x.deliverAlarm(ctx, d)
	} else {
		err = x.mode.deliverMessage(ctx, d)
	}
	took := time.Since(began)

	if err != nil && !d.IsAlarm() {
		x.mode.messageFailed(d, took, err)
	} else {
		x.logFailure(d, err)
		x.mu.Lock()
		x.finishLocked(d, took, err)
		x.removeLocked(d)
		x.mu.Unlock()
	}
	if d.alarm != nil {
		x.mode.alarmEnded(d.alarm)
	}
	if d.pool == &x.incoming {
		x.Schedule.wake()
	}
}

// finishLocked ends the flight of d, and starts the next deliveries to its receiver.
func (x *dispatcher) finishLocked(d *delivery, took time.Duration, err error) {
	d.err = err
	x.rememberLocked(d, err)
	x.startLocked(d.pool.finish(d, took))
}

// deliverAlarm runs an alarm at its key's owner. If it is not yet due there, it returns the time that
// remains. A run whose commit fails is repeated only after the alarm's backoff.
func (x *dispatcher) deliverAlarm(ctx context.Context, d *delivery) (early time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	inv := protocol.Invocation{Retries: d.Attempts - 1, Counted: d.added.UnixMicro()}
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

// invocationOf returns the call that delivers a message, and the context for it.
func invocationOf(ctx context.Context, m *store.Message) (context.Context, protocol.Invocation, error) {
	var body protocol.MessageBody
	if err := wire.Unmarshal(m.Body, &body); err != nil {
		return ctx, protocol.Invocation{}, fmt.Errorf("invalid message: %w", err)
	}
	if body.Trace != nil {
		ctx = genserver.WithTrace(ctx, body.Trace)
	}
	return ctx, protocol.Invocation{Request: body.Request, Message: m.ID, Retries: m.Attempts - 1}, nil
}
