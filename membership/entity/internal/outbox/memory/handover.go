package memory

import (
	"math"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
)

// Detach removes and returns the messages of one parcel, which is a batch for another host. The argument is the time for
// which the drain has run.
//
// A message with an attempt in flight is taken only once drainTime reaches its handler's time limit. The attempt
// continues, so that the handler is not canceled. route.Message.Detach explains why the message still takes effect only
// once.
func (x *Dispatcher) Detach(drainTime time.Duration) (parcel []protocol.ParcelMessage) {
	x.mu.Lock()
	defer x.mu.Unlock()
	var detached []*Delivery
	size := 0
	for _, d := range x.accepted {
		if size >= protocol.ParcelBytes { // the usual size; the last message may exceed it, up to MaxParcelBytes
			break
		}

		// Skip an alarm, which moves with its key instead. Skip a message that has ended, or whose attempt in flight is
		// still entitled to more time.
		if d.IsAlarm() || d.Dropped || d.Progress.Outlasts(drainTime) {
			continue
		}

		m := protocol.ParcelMessage{
			ID: d.ID, Kind: d.Kind, Key: []byte(d.Key), Method: d.Method, Body: d.Body,
			Age: time.Since(d.Created), Failures: d.Backoff.Failures, Imported: d.Imported,
		}

		// The next host must honor the delay that the handler has asked for.
		if policy.Classify(d.Err) == policy.Postponed {
			m.Wait = max(time.Until(d.DueAgain), 0)
		}

		// Skip a message that does not fit. m.Doubt is set only below, so count its maximum size. A message that fits no
		// parcel must be delivered by this host.
		if size+m.Size()+protocol.MaxDoubtBytes > protocol.MaxParcelBytes {
			continue
		}

		// Doubt tells the next host of an attempt that may have run, so that it does not repeat the effect. A message
		// that cannot be detached safely stays here.
		var ok bool
		if m.Doubt, ok = d.Progress.Detach(); ok {
			parcel = append(parcel, m)
			detached = append(detached, d)
			size += m.Size()
		}
	}
	x.handOverLocked(detached)
	x.noteMoved(parcel)
	return parcel
}

// handOverLocked ends the deliveries of messages that have been detached.
//
// As in dropLocked, a delivery whose timer has fired or whose attempt is in flight is removed by that
// goroutine. Until then x.handedOver counts it, so that it does not appear as undelivered.
func (x *Dispatcher) handOverLocked(detached []*Delivery) {
	for _, d := range detached {
		d.Dropped = true
		d.HandedOver = true
		x.handedOver++
		delete(x.accepted, d.ID)
	}
	emptied := make(map[string]bool) // each queue is searched once
	for _, d := range detached {
		if !emptied[d.Receiver()] {
			emptied[d.Receiver()] = true
			for _, queued := range d.Pool.Take(d, func(other *Delivery) bool { return other.HandedOver }) {
				x.removeLocked(queued)
			}
		}
		switch {
		case d.Timer != nil && d.Timer.Stop():
			x.removeLocked(d)
		case d.Cancel != nil && !d.Progress.Sending(): // it may wait for a host indefinitely
			d.Cancel()
		}
	}
}

// Adopt queues the messages of another host's parcel, unless the outbox has no capacity for them.
func (x *Dispatcher) Adopt(parcel []protocol.ParcelMessage) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.fitsLocked(len(parcel), true) {
		return false
	}
	x.adoptLocked(parcel)
	return true
}

// Reattach queues messages regardless of the limits, such as those of a parcel that no other host has taken.
func (x *Dispatcher) Reattach(parcel []protocol.ParcelMessage) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.adoptLocked(parcel)
}

// adoptLocked attempts each message at once, unless its handler has postponed it. If that fails, its backoff continues.
func (x *Dispatcher) adoptLocked(parcel []protocol.ParcelMessage) {
	x.noteMoved(parcel)
	now := time.Now()
	for _, m := range parcel {
		if x.accepted[m.ID] != nil {
			continue
		}
		d := &Delivery{
			ID: m.ID, Kind: m.Kind, Key: string(m.Key), Method: m.Method, Body: m.Body, Created: now.Add(-m.Age),
			Pool:     &x.messages,
			Imported: m.Imported,
			Backoff:  policy.BackoffAfter(m.Failures, policy.FirstMessageDelay),
			Progress: route.ResumeMessage(x.Routes.Router(m.Kind), m.Doubt),
		}
		if m.Wait <= 0 {
			x.addLocked(d, math.MaxInt)
			continue
		}
		d.Err = protocol.RetryAfter(m.Wait)
		x.holdLocked(d, math.MaxInt)
		x.backOffLocked(d, m.Wait)
	}
}

func (x *Dispatcher) noteMoved(parcel []protocol.ParcelMessage) {
	if len(parcel) > 0 && x.Moved != nil {
		x.Moved()
	}
}
