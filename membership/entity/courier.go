package entity

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	claimInterval   = 500 * time.Millisecond // between polls of a store that has nothing due
	backlogInterval = 10 * time.Second
	redeliveryMax   = 30 * time.Second // the longest backoff in memory mode

	// maxReceivers limits the keys to which a host delivers claimed messages and alarms at a
	// time. A slow key takes one place, however many messages it has.
	maxReceivers = 512

	// maxPoolBytes limits the bodies of the messages in a pool.
	maxPoolBytes = 64 << 20
)

// A courier delivers the messages that a host's entities send, and the messages and alarms that
// are due for its kind. It is safe for concurrent use.
type courier struct {
	host    *Host
	wakeups chan struct{} // holds one
	nextLog atomic.Int64

	mu       sync.Mutex
	outgoing pool                 // sent by this host's entities
	incoming pool                 // claimed from the store, or taken from Host.alarms
	inFlight map[string]time.Time // by ID; the time of sending if the message exists only in memory
}

// A pool counts the deliveries in flight.
type pool struct {
	shares // by kind and key
	bytes  int
}

func newCourier(h *Host) *courier {
	return &courier{host: h, wakeups: make(chan struct{}, 1), inFlight: make(map[string]time.Time)}
}

func (c *courier) wake() {
	select {
	case c.wakeups <- struct{}{}:
	default:
	}
}

// run delivers what is due, and measures the backlog, until the host closes.
func (c *courier) run() {
	h := c.host
	timer := time.NewTimer(0)
	defer timer.Stop()
	var nextClaim, nextBacklog time.Time
	for h.life.Err() == nil {
		if !time.Now().Before(nextBacklog) {
			c.measure()
			nextBacklog = time.Now().Add(backlogInterval)
		}
		next := earliest(nextBacklog, c.fireAlarms())
		if free := c.free(); h.tx != nil && free > 0 {
			if !time.Now().Before(nextClaim) {
				nextClaim = time.Now().Add(c.claim(free))
			}
			next = earliest(next, nextClaim)
		}
		timer.Reset(time.Until(next))
		select {
		case <-timer.C:
		case <-c.wakeups:
		case <-h.life.Done():
		}
	}
}

// earliest returns the earlier of two times. The second may be zero, for none.
func earliest(t, u time.Time) time.Time {
	if !u.IsZero() && u.Before(t) {
		return u
	}
	return t
}

// free returns the number of further keys to which the courier may deliver.
func (c *courier) free() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.incoming.bytes >= maxPoolBytes {
		return 0
	}
	return min(maxReceivers-len(c.incoming.byKey), c.capacity()-c.incoming.total)
}

// capacity returns the number of deliveries that a pool holds in store mode.
func (c *courier) capacity() int { return max(c.host.maxQueue, 2*maxReceivers) }

// fireAlarms starts the delivery of the host's own due alarms, and returns the time of the next.
func (c *courier) fireAlarms() (next time.Time) {
	h := c.host
	for c.free() > 0 {
		var a *alarm
		if a, next = h.alarms.take(time.Now()); a == nil {
			break
		}
		// In store mode the same alarm may be claimed meanwhile. The second delivery finds it no longer due.
		finish := func() { h.alarms.finish(a, h.tx == nil) }
		if !c.start(&c.incoming, Message{ID: newMessageID(), Kind: h.name, Key: a.key}, finish) {
			finish()
		}
	}
	return next
}

// claim starts the delivery of up to limit rows of the store's queue, and returns the time until
// the next claim.
func (c *courier) claim(limit int) time.Duration {
	h := c.host
	if v := h.client.current(); !v.ring.Has(h.self) || v.minority {
		return claimInterval
	}
	ctx, cancel := context.WithTimeout(h.life, storeTimeout)
	defer cancel()
	messages, err := h.tx.Claim(ctx, h.name, limit)
	if err != nil && h.life.Err() == nil && h.mayLog(&c.nextLog, backlogInterval) {
		h.log.Warn("failed to claim messages and alarms", "err", err)
	}
	var pause time.Duration
	for _, m := range messages {
		if !c.start(&c.incoming, m, nil) {
			pause = 10 * time.Millisecond // or a saturated key would postpone its whole backlog at once
		}
	}
	if len(messages) == 0 {
		return claimInterval
	} else if len(messages) < limit {
		return claimInterval / 10 // a store also limits the bytes of a claim
	}
	return pause
}

// sendStored makes the first attempt to deliver messages that are committed to the store. A host
// of the receiving kind claims those that fail or are skipped.
func (c *courier) sendStored(messages []Message) {
	for _, m := range messages {
		if targetOf(c.host.cluster, m.Kind, m.Method, methodPrefix).client.current().ring.Len() == 0 {
			c.logFailure(m, ErrNoHost)
		} else {
			c.start(&c.outgoing, m, nil)
		}
	}
}

// start delivers an alarm or a stored message in the background, and then calls done, if that is
// not nil. It reports false if m is already in flight, or the pool has no room for it.
func (c *courier) start(p *pool, m Message, done func()) bool {
	receiver := m.Kind + "/" + m.Key
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, repeated := c.inFlight[m.ID]; repeated || p.bytes >= maxPoolBytes || !p.add(receiver, c.capacity()) {
		return false
	}
	p.bytes += len(m.Body)
	c.inFlight[m.ID] = time.Time{}
	go func() {
		if err := c.deliver(m); err != nil {
			c.logFailure(m, err)
		}
		c.mu.Lock()
		p.remove(receiver)
		p.bytes -= len(m.Body)
		delete(c.inFlight, m.ID)
		c.mu.Unlock()
		if done != nil {
			done()
		}
		if p == &c.incoming {
			c.wake()
		}
	}()
	return true
}

// deliver runs a message or an alarm at its key's owner.
func (c *courier) deliver(m Message) error {
	h := c.host
	ctx, cancel := context.WithTimeout(h.life, invokeTimeout)
	defer cancel()
	if m.Method == "" {
		_, err := targetOf(h.cluster, m.Kind, "", "").call(ctx, m.Key, invocation{}, idempotent)
		return err
	}
	var body messageBody
	if err := wire.Unmarshal(m.Body, &body); err != nil {
		return fmt.Errorf("invalid message: %w", err)
	}
	// Only a claim repeats a stored message: after a conflict it may be consumed already, and
	// would fail every group that it joins.
	p := untilRun
	if h.tx == nil {
		p = exactlyOnce
	}
	_, err := targetOf(h.cluster, m.Kind, m.Method, methodPrefix).call(ctx, m.Key, invocation{Request: body.Request, Message: m.ID, Store: h.storeID}, p)
	return err
}

// logFailure logs at most one failure per second, and none that is normal while keys move.
func (c *courier) logFailure(m Message, err error) {
	h := c.host
	if h.life.Err() != nil || errors.Is(err, ErrConflict) || errors.Is(err, transport.ErrClosed) || !h.mayLog(&c.nextLog, time.Second) {
		return
	}
	if m.Method == "" {
		h.log.Warn("entity alarm failed, and will be repeated", "key", m.Key, "err", err)
	} else {
		h.log.Warn("entity message failed, and will be repeated", "to", m.Kind, "key", m.Key, "method", m.Method, "id", m.ID, "err", err)
	}
}

// reserve makes room for the messages of a transaction in memory mode, and reports whether there
// is any. A transaction that itself ends a delivery gets twice the room, or a full queue could
// never empty. The caller must pass the messages to sendReserved or cancel.
func (c *courier) reserve(messages []Message, delivery bool) bool {
	count, bytes := c.host.maxQueue, maxPoolBytes
	if delivery {
		count, bytes = 2*count, 2*bytes
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outgoing.total+len(messages) > count || c.outgoing.bytes >= bytes {
		return false
	}
	for _, m := range messages {
		c.outgoing.total++
		c.outgoing.bytes += len(m.Body)
		c.inFlight[m.ID] = time.Now()
	}
	return true
}

func (c *courier) cancel(messages []Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range messages {
		c.outgoing.total--
		c.outgoing.bytes -= len(m.Body)
		delete(c.inFlight, m.ID)
	}
}

// sendReserved delivers messages in memory mode. It repeats each while it certainly had no effect.
func (c *courier) sendReserved(messages []Message) {
	h := c.host
	for i, m := range messages {
		go func() {
			defer c.cancel(messages[i : i+1])
			for b := backoff(pollMax); ; {
				err := c.deliver(m)
				switch {
				case err == nil || errors.Is(err, genserver.ErrBadReply) || h.life.Err() != nil:
					return
				case errors.Is(err, ErrUnknownOutcome):
					h.log.Warn("entity message may be lost", "to", m.Kind, "key", m.Key, "method", m.Method, "err", err)
					return
				}
				c.logFailure(m, err)
				b.wait(h.life, redeliveryMax, nil)
			}
		}()
	}
}

// pending returns the number of messages that exist only in this host's memory. The courier is
// nil for a kind without handlers.
func (c *courier) pending() int {
	if c == nil || c.host.tx != nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.outgoing.total
}

// measure updates the backlog in the host's statistics.
func (c *courier) measure() {
	h, now := c.host, time.Now()
	var b Backlog
	if h.tx != nil {
		ctx, cancel := context.WithTimeout(h.life, storeTimeout)
		defer cancel()
		var err error
		if b, err = h.tx.Backlog(ctx, h.name); err != nil {
			return // the failure of the next claim is logged
		}
	} else {
		b.LateAlarms, b.OldestAlarm = h.alarms.late(now)
		c.mu.Lock()
		for _, sent := range c.inFlight {
			if !sent.IsZero() {
				b.Messages, b.OldestMessage = b.Messages+1, max(b.OldestMessage, now.Sub(sent))
			}
		}
		c.mu.Unlock()
	}
	h.lock()
	defer h.unlock()
	h.stats.Messages, h.stats.OldestMessage, h.stats.LateAlarms, h.stats.OldestAlarm = b.Messages, b.OldestMessage, b.LateAlarms, b.OldestAlarm
}
