package memory

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
)

// This file serves an export, which has suspended the delivery to some kinds at their hosts.

// AwaitAttempts waits for the attempts in flight of the messages to some kinds. Later attempts are refused, so
// each message that remains has then not taken effect. It fails if that is unknown for one.
func (x *Dispatcher) AwaitAttempts(ctx context.Context, kinds []string) error {
	awaited := make(map[*Delivery]uint64) // the number of each attempt
	x.visit(kinds, func(d *Delivery) { awaited[d] = d.started })

	var backoff flow.Backoff
	for {
		var running, inDoubt bool
		x.visit(kinds, func(d *Delivery) {
			running = running || d.inFlight && awaited[d] == d.started
			inDoubt = inDoubt || d.Progress.InDoubt()
		})
		switch {
		case !running && inDoubt:
			return errors.New("a message in memory may have been delivered, but its receiver has not replied")
		case !running:
			return nil
		case !backoff.Wait(ctx, flow.PollMax, nil):
			return fmt.Errorf("%w: a message of kind %q is still running", transport.ErrTimeout, x.Kind)
		}
	}
}

// excuseLocked makes room for a message that the hold of an export has just refused, so that the calls of its sender
// do not fail. At the limit of that room, it fails the export instead.
//
// The room shrinks only as the outbox empties. If it ended with the hold, the backlog would still fail the calls.
func (x *Dispatcher) excuseLocked(d *Delivery, hold protocol.ExportHold) {
	switch {
	case d.wasHeld:
	case x.extraCount < maxCascade && x.extraBytes < policy.MaxPoolBytes:
		d.wasHeld = true
		x.extraCount++
		x.extraBytes += len(d.Body)
	case hold != x.brokenHold:
		x.brokenHold = hold
		go x.BreakHold(d.Kind, string(hold))
	}
}

// Unsent returns the undelivered messages to some kinds, oldest first.
func (x *Dispatcher) Unsent(kinds []string) (messages []store.Message) {
	x.visit(kinds, func(d *Delivery) { messages = append(messages, d.row().Message) })
	slices.SortFunc(messages, func(a, b store.Message) int { return a.Created.Compare(b.Created) })
	return messages
}

// visit calls f under the lock for each undelivered message to some kinds.
func (x *Dispatcher) visit(kinds []string, f func(*Delivery)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, d := range x.accepted {
		if !d.IsAlarm() && !d.Dropped && slices.Contains(kinds, d.Kind) {
			f(d)
		}
	}
}
