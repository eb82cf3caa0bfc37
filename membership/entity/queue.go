package entity

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/transport/wire"
)

const (
	maxFailures       = 1024 // that a courier remembers
	maxFailureText    = 256
	maxPendingRequest = 512
)

// A mishap is the last failure of a message or an alarm.
type mishap struct {
	At   time.Time `cbor:"1,keyasint"`
	Text string    `cbor:"2,keyasint"`
}

// failureKey identifies a message, or the alarm of a percent-encoded key, whose deliveries have
// different IDs.
func failureKey(id, key, method string) string {
	if method == "" {
		sum := sha256.Sum256([]byte(key))
		return hex.EncodeToString(sum[:16])
	}
	return id
}

// remember records the outcome of a delivery for operators. c.mu must be held.
func (c *courier) remember(d *delivery, err error) {
	if err == nil && len(c.failures) == 0 || errors.Is(err, ErrConflict) {
		return
	}
	key := failureKey(d.ID, url.PathEscape(d.Key), d.Method)
	if delete(c.failures, key); err == nil {
		return
	}
	for old := range c.failures {
		if len(c.failures) < maxFailures {
			break
		}
		delete(c.failures, old)
	}
	if cause := errors.Unwrap(err); cause != nil {
		err = cause // without the receiver's name
	}
	c.failures[key] = mishap{time.Now(), wire.Cut(outcomeOf(err).Text, maxFailureText)}
}

// adminPending serves [Admin.Pending] for one host.
func (h *Host) adminPending(ctx context.Context, q adminRequest) (reply adminReply, err error) {
	c := h.courier
	if c == nil {
		return reply, nil
	}
	var rows []Message
	c.mu.Lock()
	kinds := slices.Collect(maps.Keys(c.strays))
	reply.Failures = maps.Clone(c.failures)
	for _, d := range c.accepted {
		if !d.sent.IsZero() && !d.dropped {
			rows = append(rows, d.Message)
			rows[len(rows)-1].Created = d.sent
		}
	}
	c.mu.Unlock()
	if h.tx == nil {
		h.alarms.visitLate(time.Now(), func(a *alarm) {
			rows = append(rows, Message{Kind: h.name, Key: a.key, Created: time.UnixMicro(a.at), Attempts: a.failures})
		})
	} else if q.Reader == h.self || q.Reader == "" {
		kinds = append(kinds, h.name)
	}
	for _, kind := range kinds {
		queue, err := h.queue()
		if err != nil {
			return reply, err
		}
		stored, err := queue.Pending(ctx, kind, q.Limit)
		if err != nil {
			return reply, fmt.Errorf("%w: %v", ErrStore, err)
		}
		rows = append(rows, stored...)
	}
	slices.SortFunc(rows, func(a, b Message) int { return a.Created.Compare(b.Created) })
	for _, m := range rows[:min(len(rows), q.Limit)] {
		p := Pending{ID: m.ID, Kind: m.Kind, Key: url.PathEscape(m.Key), Method: m.Method, Created: m.Created, Attempts: m.Attempts}
		p.ID = cmp.Or(p.ID, failureKey("", p.Key, ""))
		var body messageBody
		if wire.Unmarshal(m.Body, &body) == nil && len(body.Request) <= maxPendingRequest {
			p.Request = body.Request
		}
		reply.Pending = append(reply.Pending, p)
	}
	return reply, nil
}

// oldest returns the n oldest distinct rows.
func oldest(rows []Pending, n int) []Pending {
	slices.SortFunc(rows, func(a, b Pending) int { return cmp.Or(a.Created.Compare(b.Created), strings.Compare(a.ID, b.ID)) })
	rows = slices.CompactFunc(rows, func(a, b Pending) bool { return a.ID == b.ID })
	return rows[:min(len(rows), n)]
}

func (h *Host) queue() (QueueAdmin, error) {
	queue, ok := h.tx.(QueueAdmin)
	if !ok {
		return nil, fmt.Errorf("%w: Store of type %T is not a QueueAdmin", ErrConfig, h.tx)
	}
	return queue, nil
}

func (h *Host) adminRetry(ctx context.Context, q adminRequest) (adminReply, error) {
	return h.repair(ctx, q, false)
}

func (h *Host) adminDrop(ctx context.Context, q adminRequest) (adminReply, error) {
	return h.repair(ctx, q, true)
}

// repair retries or drops a message or an alarm, if the host has it.
func (h *Host) repair(ctx context.Context, q adminRequest, drop bool) (reply adminReply, err error) {
	switch {
	case h.courier == nil:
	case h.tx == nil:
		reply.Found = h.courier.repair(q.Name, drop) || h.alarms.repair(q.Name, drop)
	case q.Reader == h.self || q.Reader == "":
		queue, err := h.queue()
		if err != nil {
			return reply, err
		}
		change := queue.Retry
		if drop {
			change = queue.Drop
		}
		if reply.Found, err = change(ctx, q.Name); err != nil {
			return reply, fmt.Errorf("%w: %v", ErrUnknownOutcome, err)
		}
	}
	if reply.Found && drop {
		h.log.Warn("an operator dropped an entity message or alarm", "id", q.Name)
	}
	return reply, nil
}

// repair retries or drops a message that exists only in memory, and reports whether it exists.
func (c *courier) repair(id string, drop bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := c.accepted[id]
	if d == nil || d.sent.IsZero() || d.dropped {
		return false
	}
	d.dropped, d.delay = drop, 0
	switch waits := d.timer != nil && d.timer.Stop(); {
	case drop && (waits || d.pool.take(d)):
		c.remove(d)
	case drop && d.cancel != nil:
		d.cancel()
	case waits:
		c.start(d.pool.push(d))
	}
	return true
}

// repair retries or drops a late alarm, and reports whether it exists.
func (q *alarmQueue) repair(id string, drop bool) bool {
	var found *alarm
	q.visitLate(time.Now(), func(a *alarm) {
		if found == nil && failureKey("", url.PathEscape(a.key), "") == id {
			found = a
		}
	})
	if found == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	switch found.delay = 0; {
	case q.byKey[found.key] != found:
		return false
	case drop:
		q.remove(found)
	case found.index >= 0:
		q.remove(found)
		found.due = found.at
		q.push(found)
	}
	return true
}
