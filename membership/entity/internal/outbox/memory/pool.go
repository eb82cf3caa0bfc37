package memory

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/delivery"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A Delivery is a message or an alarm that a dispatcher has accepted.
type Delivery struct {
	store.Message
	Pool  *Pool
	Added time.Time       // to the pool
	alarm *delivery.Alarm // if it was taken from the Schedule

	Backoff  policy.Backoff // counts the earlier attempts; the Attempts of Message include the running one
	Err      error          // of the last attempt
	inFlight bool           // an attempt has begun, and not ended
	started  uint64         // counts the attempts that have begun
	ticket   uint64         // of the turn for the next attempt, if any

	DueAgain time.Time // after a failed attempt

	// These fields are used only for a message.
	Timer      *time.Timer        // ends the backoff
	Cancel     context.CancelFunc // ends the last attempt
	Dropped    bool               // by an operator, or because it was handed over
	HandedOver bool               // another host has taken it
	Parked     bool               // until an operator's retry
	Imported   bool               // it comes from an export, so its receiver records the delivery
	wasHeld    bool               // the hold of an export has refused it
	Progress   *route.Message
}

// Receiver returns the name of the queue to which d belongs.
func (d *Delivery) Receiver() string { return d.Kind + "/" + d.Key }

// mayBeRunning is the equivalent of a stored row's lease. A parked message is offered to its receiver now and then,
// but does not run.
func (d *Delivery) mayBeRunning() bool { return d.inFlight && !d.Parked }

// A Pool holds deliveries in a queue per receiver. Only a window of each queue is in flight: enough
// to share commits, but too few to delay the receiver's other callers, or to time out in its
// mailbox. It is guarded by Dispatcher.mu.
type Pool struct {
	Shares    flow.Shares // by receiver, including the deliveries that wait to be repeated
	Bytes     int
	receivers map[string]*receiver
	waiting   int // the receivers that wait for a turn
}

// A receiver is the queue of one kind and key.
type receiver struct {
	queue    []*Delivery
	inFlight int
	window   policy.Window

	// stopWaiting cancels the request for a turn. While it is set, the queue is stopped and not empty.
	stopWaiting context.CancelFunc
}

// Push queues d, and returns the deliveries to start. An alarm overtakes the messages.
func (p *Pool) Push(d *Delivery) []*Delivery {
	r := p.open(d)
	if d.IsAlarm() {
		r.queue = slices.Insert(r.queue, 0, d)
	} else {
		r.queue = append(r.queue, d)
	}
	return r.fill()
}

// open returns the queue for d, which it creates if necessary.
func (p *Pool) open(d *Delivery) *receiver {
	r := p.receivers[d.Receiver()]
	if r == nil {
		r = new(receiver)
		p.receivers[d.Receiver()] = r
	}
	return r
}

// finish ends an attempt of d, and returns the deliveries to start.
func (p *Pool) finish(d *Delivery, took time.Duration) []*Delivery {
	r := p.receivers[d.Receiver()]
	r.inFlight--
	if r.inFlight == 0 && len(r.queue) == 0 {
		delete(p.receivers, d.Receiver())
		return nil
	}
	r.window.Observe(took)
	return r.fill()
}

// Take removes and returns the deliveries that are queued for the receiver of d and match.
func (p *Pool) Take(d *Delivery, match func(*Delivery) bool) (taken []*Delivery) {
	r := p.receivers[d.Receiver()]
	if r == nil {
		return nil
	}
	return p.take(d.Receiver(), r, match)
}

// TakeAll is like Take for all receivers.
func (p *Pool) TakeAll(match func(*Delivery) bool) (taken []*Delivery) {
	for name, r := range p.receivers {
		taken = append(taken, p.take(name, r, match)...)
	}
	return taken
}

// Held returns the number of deliveries to a receiver that are queued or in flight.
func (p *Pool) Held(name string) int {
	if r := p.receivers[name]; r != nil {
		return len(r.queue) + r.inFlight
	}
	return 0
}

func (p *Pool) take(name string, r *receiver, match func(*Delivery) bool) (taken []*Delivery) {
	r.queue = slices.DeleteFunc(r.queue, func(queued *Delivery) bool {
		if !match(queued) {
			return false
		}
		taken = append(taken, queued)
		return true
	})
	if len(r.queue) == 0 {
		p.endWait(r)
		if r.inFlight == 0 {
			delete(p.receivers, name)
		}
	}
	return taken
}

// fill moves deliveries from the queue into the window, and returns them.
func (r *receiver) fill() []*Delivery {
	if r.stopWaiting != nil {
		return nil
	}
	return r.pop(max(0, min(r.window.Size()-r.inFlight, len(r.queue))))
}

// pop puts the first n deliveries of the queue in flight, and returns them.
func (r *receiver) pop(n int) []*Delivery {
	start := slices.Clone(r.queue[:n])
	clear(r.queue[:n])
	r.queue = r.queue[n:]
	r.inFlight += n
	return start
}
