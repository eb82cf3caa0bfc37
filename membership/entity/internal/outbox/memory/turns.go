package memory

import (
	"context"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
)

// This file holds the sender's side of package gate. A receiver without a turn keeps all its deliveries
// in its queue, where they cost nothing and can be released, dropped or handed over. One request waits
// for all of them.

// putBack returns a delivery that the gate has refused to the head of its queue, so that later ones do not
// overtake it. It reports false if the delivery has to end instead, as after a drop during the attempt.
func (x *Dispatcher) putBack(d *Delivery) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if d.Dropped || x.Life.Err() != nil {
		return false
	}
	d.Cancel = nil
	d.inFlight = false
	r := d.Pool.receivers[d.Receiver()]
	r.inFlight--
	r.queue = slices.Insert(r.queue, 0, d)
	r.window = policy.Window{}
	x.requestTurnLocked(d, r)
	return true
}

// requestTurnLocked stops the queue r, to which d belongs, until its key has a turn.
func (x *Dispatcher) requestTurnLocked(d *Delivery, r *receiver) {
	if r.stopWaiting != nil {
		return
	}
	ctx, cancel := context.WithCancel(x.Life)
	r.stopWaiting = cancel
	d.Pool.waiting++
	if d.Pool == &x.alarms {
		x.Schedule.Wake() // another key may find a turn at another host
	}
	go x.awaitTurn(ctx, d, r)
}

func (x *Dispatcher) awaitTurn(ctx context.Context, d *Delivery, r *receiver) {
	router := x.Routes.Router(d.Kind)
	urgent := d.Progress != nil && d.Progress.InDoubt()
	ticket := router.AwaitTurn(ctx, d.Key, urgent)
	if !x.useTurn(ctx, d.Pool, r, ticket) {
		router.ForfeitTurn(d.Key, ticket)
	}
}

// useTurn starts the head of a queue with a ticket, unless the wait for that was canceled.
//
// A drop or a handover can empty the queue just as the turn is granted. Both cancel the wait under the
// lock, so a wait that is still active here proves that the queue has a head. Otherwise the caller returns
// the turn, for another key.
func (x *Dispatcher) useTurn(wait context.Context, p *Pool, r *receiver, ticket uint64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if wait.Err() != nil {
		return false
	}
	p.endWait(r)
	head := r.pop(1) // even if the window is full, because the turn would expire
	head[0].ticket = ticket
	x.startLocked(head)
	if p == &x.alarms {
		x.Schedule.Wake()
	}
	return true
}

// endWait cancels the request of r for a turn, if it has one.
func (p *Pool) endWait(r *receiver) {
	if r.stopWaiting != nil {
		r.stopWaiting()
		r.stopWaiting = nil
		p.waiting--
	}
}
