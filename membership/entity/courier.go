package entity

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	claimInterval   = 500 * time.Millisecond // between polls of a store that has nothing due
	backlogInterval = 10 * time.Second
	redeliveryMax   = 30 * time.Second // the longest backoff in memory mode

	// maxReceivers limits the keys to which a host delivers claimed messages and alarms at a
	// time. A slow key takes one place, however many messages it has.
	maxReceivers = 512

	// maxCascade limits the messages in memory, including those that messages and alarms have sent.
	maxCascade = 1 << 18

	// maxClaim limits the rows of one claim, and so their bytes.
	maxClaim = 64

	// deliveryTimeout limits a delivery, including its wait for a receiver that is busy or hung.
	deliveryTimeout = 5 * time.Minute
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
	accepted map[string]*delivery // by ID
	strays   map[string]bool      // the kinds to which the host has sent messages that no host may claim
	failures map[string]mishap    // by failureKey
}

func newCourier(h *Host) *courier {
	return &courier{host: h, wakeups: make(chan struct{}, 1), accepted: make(map[string]*delivery), strays: make(map[string]bool), failures: make(map[string]mishap)}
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
	timer := time.NewTimer(backlogInterval)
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
				nextClaim = time.Now().Add(c.claim(min(free, maxClaim)))
			}
			next = earliest(next, nextClaim)
		}
		wait := time.Until(next)
		if wait <= 0 {
			continue
		}
		timer.Reset(wait)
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
		if !c.accept(&delivery{Message: Message{ID: newMessageID(), Kind: h.name, Key: a.key}, pool: &c.incoming, alarm: a}) {
			h.alarms.finish(a, h.tx == nil)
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
		if !c.accept(&delivery{Message: m, pool: &c.incoming}) {
			pause = 2 * time.Millisecond // or a saturated key would postpone its whole backlog at once
		}
	}
	if len(messages) == 0 {
		return claimInterval
	} else if len(messages) < limit {
		return claimInterval / 10 // more are likely to follow
	}
	return pause
}

// sendStored makes the first attempt to deliver messages that are committed to the store. A host
// of the receiving kind claims those that fail or are skipped.
func (c *courier) sendStored(messages []Message) {
	for _, m := range messages {
		if c.claimed(m.Kind) {
			c.accept(&delivery{Message: m, pool: &c.outgoing})
			continue
		}
		c.mu.Lock()
		c.strays[m.Kind] = true
		c.mu.Unlock()
		if c.host.mayLog(&c.nextLog, time.Second) {
			c.host.log.Warn("entity message waits for a host that has this Store", "to", m.Kind, "key", m.Key, "method", m.Method, "id", m.ID)
		}
	}
}

// claimed reports whether a host of a kind claims messages from this host's store.
func (c *courier) claimed(kind string) bool {
	for n := range targetOf(c.host.cluster, kind, "", "").client.current().ring.Nodes() {
		if strings.HasSuffix(n.Meta, ".s"+c.host.storeID) {
			return true
		}
	}
	return false
}

// accept queues an alarm or a stored message. It reports false if the courier already has it, or
// its pool has no room.
func (c *courier) accept(d *delivery) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.accepted[d.ID] != nil || d.pool.bytes >= maxPoolBytes || !d.pool.add(d.receiver(), c.capacity()) {
		return false
	}
	d.pool.bytes += len(d.Body)
	c.accepted[d.ID] = d
	c.start(d.pool.push(d))
	return true
}

// remove forgets a delivery that is neither queued nor in flight. c.mu must be held.
func (c *courier) remove(d *delivery) {
	d.pool.remove(d.receiver())
	d.pool.bytes -= len(d.Body)
	delete(c.accepted, d.ID)
}

func (c *courier) start(deliveries []*delivery) {
	for _, d := range deliveries {
		go c.attempt(d)
	}
}

// attempt delivers d once. It repeats a message that exists only in memory if that certainly had
// no effect. The store or Host.alarms repeats all others.
func (c *courier) attempt(d *delivery) {
	h, began := c.host, time.Now()
	ctx, cancel := context.WithCancel(h.life)
	defer cancel()
	c.mu.Lock()
	if d.cancel = cancel; d.dropped {
		cancel()
	}
	c.mu.Unlock()
	err := c.deliver(ctx, d.Message)
	repeat := err != nil && !d.sent.IsZero() && ctx.Err() == nil
	c.mu.Lock()
	exhausted := d.delay == redeliveryMax
	c.mu.Unlock()
	// Messages that cannot send theirs because they fill the pool would otherwise block it for good.
	if repeat && (errors.Is(err, ErrUnknownOutcome) || errors.Is(err, errFull) && exhausted) {
		repeat = false
		h.log.Warn("entity message may be lost", "to", d.Kind, "key", d.Key, "method", d.Method, "err", err)
	} else if err != nil && ctx.Err() == nil {
		c.logFailure(d.Message, err)
	}
	c.mu.Lock()
	if d.sent.IsZero() && errors.Is(err, ErrConflict) {
		// After a move, the receiver does not recognize copies of the messages that it has consumed,
		// and each fails a commit. Those that still exist are claimed again.
		for _, queued := range d.pool.takeMessages(d) {
			c.remove(queued)
		}
	}
	c.start(d.pool.finish(d, time.Since(began)))
	if c.remember(d, err); repeat && !d.dropped {
		d.delay, d.Attempts = min(max(2*d.delay, pollMax), redeliveryMax), d.Attempts+1
		d.timer = time.AfterFunc(d.delay, func() { c.enqueue(d) })
	} else {
		c.remove(d)
	}
	c.mu.Unlock()
	if d.alarm != nil {
		h.alarms.finish(d.alarm, h.tx == nil)
	}
	if d.pool == &c.incoming {
		c.wake()
	}
}

func (c *courier) enqueue(deliveries ...*delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range deliveries {
		c.start(d.pool.push(d))
	}
}

// deliver runs a message or an alarm at its key's owner.
func (c *courier) deliver(ctx context.Context, m Message) error {
	h := c.host
	timeout := deliveryTimeout
	if h.tx == nil && m.Method != "" { // a message that timed out in a mailbox could not be repeated
		timeout = 365 * 24 * time.Hour
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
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

// reserve makes room for the messages of a transaction in memory mode, and returns nil if there is
// none. A transaction that itself ends a delivery gets far more room, or a full pool could never
// empty. The caller must pass the result to enqueue or cancel.
func (c *courier) reserve(messages []Message, endsDelivery bool) (reserved []*delivery) {
	count, bytes := c.host.maxQueue, maxPoolBytes
	if endsDelivery {
		count, bytes = max(2*count, maxCascade), 2*bytes
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outgoing.total+len(messages) > count || c.outgoing.bytes >= bytes {
		return nil
	}
	for _, m := range messages {
		d := &delivery{Message: m, pool: &c.outgoing, sent: time.Now()}
		c.outgoing.add(d.receiver(), math.MaxInt)
		c.outgoing.bytes += len(m.Body)
		c.accepted[m.ID], reserved = d, append(reserved, d)
	}
	return reserved
}

func (c *courier) cancel(reserved []*delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range reserved {
		c.remove(d)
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
		c.addStrays(ctx, &b)
	} else {
		b.LateAlarms, b.OldestAlarm = h.alarms.late(now)
		c.mu.Lock()
		for _, d := range c.accepted {
			if !d.sent.IsZero() {
				b.Messages, b.OldestMessage = b.Messages+1, max(b.OldestMessage, now.Sub(d.sent))
			}
		}
		c.mu.Unlock()
	}
	h.lock()
	defer h.unlock()
	h.stats.Messages, h.stats.OldestMessage, h.stats.LateAlarms, h.stats.OldestAlarm = b.Messages, b.OldestMessage, b.LateAlarms, b.OldestAlarm
}

// addStrays adds the messages that no other host would count to a backlog.
func (c *courier) addStrays(ctx context.Context, b *Backlog) {
	c.mu.Lock()
	kinds := slices.Collect(maps.Keys(c.strays))
	c.mu.Unlock()
	for _, kind := range kinds {
		if kind == c.host.name || c.claimed(kind) {
			c.mu.Lock()
			delete(c.strays, kind)
			c.mu.Unlock()
		} else if stray, err := c.host.tx.Backlog(ctx, kind); err == nil {
			b.Messages, b.OldestMessage = b.Messages+stray.Messages, max(b.OldestMessage, stray.OldestMessage)
		}
	}
}
