package entity

import (
	"context"
	"slices"
	"time"
)

const (
	// maxPoolBytes limits the bodies of the messages in a pool.
	maxPoolBytes = 64 << 20

	// A receiver's window grows to maxWindow while its deliveries take less than queueingTime, or
	// little more than twice the quickest, as when each waits for two commits.
	maxWindow    = 256
	queueingTime = 100 * time.Millisecond
)

// A pool holds the messages and alarms that a courier has accepted, in a queue per receiver. Only
// a window of each queue is in flight: enough to share commits, but too few to delay the
// receiver's other callers, or to time out in its mailbox. It requires courier.mu.
type pool struct {
	shares    // by receiver, including those that wait to be repeated
	bytes     int
	receivers map[string]*receiver
}

// A receiver is the queue of one kind and key.
type receiver struct {
	queue            []*delivery
	inFlight, window int
	quickest         time.Duration
}

// A delivery is a message or an alarm in a pool.
type delivery struct {
	Message
	pool  *pool
	alarm *alarm        // if it was taken from Host.alarms
	sent  time.Time     // if it exists only in memory
	delay time.Duration // before it was last repeated

	// An operator uses these fields to retry or drop a message that exists only in memory.
	timer   *time.Timer        // ends the backoff
	cancel  context.CancelFunc // ends the last attempt
	dropped bool
}

func (d *delivery) receiver() string { return d.Kind + "/" + d.Key }

// push queues d, and returns the deliveries to start. An alarm overtakes the messages.
func (p *pool) push(d *delivery) []*delivery {
	r := p.receivers[d.receiver()]
	if r == nil {
		if r = (&receiver{window: 1}); p.receivers == nil {
			p.receivers = make(map[string]*receiver)
		}
		p.receivers[d.receiver()] = r
	}
	if d.Method == "" {
		r.queue = slices.Insert(r.queue, 0, d)
	} else {
		r.queue = append(r.queue, d)
	}
	return r.fill()
}

// finish ends the flight of d, and returns the deliveries to start.
func (p *pool) finish(d *delivery, took time.Duration) []*delivery {
	r := p.receivers[d.receiver()]
	if r.inFlight--; r.inFlight == 0 && len(r.queue) == 0 {
		delete(p.receivers, d.receiver())
		return nil
	}
	if r.quickest == 0 || took < r.quickest {
		r.quickest = max(took, 1)
	}
	if took < max(queueingTime, r.quickest+min(3*r.quickest/2, 2*time.Second)) {
		r.window = min(r.window+3, maxWindow)
	} else {
		r.window = max(r.window/2, 1)
	}
	return r.fill()
}

// take removes d from its receiver's queue, and reports whether it was there.
func (p *pool) take(d *delivery) bool {
	r := p.receivers[d.receiver()]
	if r == nil || !slices.Contains(r.queue, d) {
		return false
	}
	r.queue = slices.DeleteFunc(r.queue, func(queued *delivery) bool { return queued == d })
	return true
}

// takeMessages removes the messages that are queued for the receiver of d, which is in flight.
func (p *pool) takeMessages(d *delivery) (taken []*delivery) {
	r := p.receivers[d.receiver()]
	r.queue = slices.DeleteFunc(r.queue, func(queued *delivery) bool {
		if queued.Method != "" {
			taken = append(taken, queued)
		}
		return queued.Method != ""
	})
	return taken
}

func (r *receiver) fill() (start []*delivery) {
	n := max(0, min(r.window-r.inFlight, len(r.queue)))
	start = slices.Clone(r.queue[:n])
	clear(r.queue[:n])
	r.queue, r.inFlight = r.queue[n:], r.inFlight+n
	return start
}
