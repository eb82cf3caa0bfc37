package outbox

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file holds an operator's requests to the outbox of a host in store mode, and those that concern
// many rows in either mode.

// listedKinds returns the kinds whose rows this host shows to an operator.
func (o *Store) listedKinds(reader bool) []string {
	kinds := slices.DeleteFunc(o.unhostedKinds(), o.hasHost) // the set is revised only every few seconds
	if reader {
		kinds = append(kinds, o.Kind)
	}
	return kinds
}

// lists reports whether a row belongs to one of the listed kinds.
func (o *Store) lists(ctx context.Context, id string, reader bool) (bool, error) {
	for _, kind := range o.listedKinds(reader) {
		if has, err := o.queue.Has(ctx, kind, id); has || err != nil {
			return has, err
		}
	}
	return false, nil
}

// Pending implements [Outbox].
func (o *Store) Pending(ctx context.Context, limit int, reader bool) (rows []store.Message, err error) {
	for _, kind := range o.listedKinds(reader) {
		stored, err := o.queue.Pending(ctx, kind, limit)
		if err != nil {
			return nil, err
		}
		rows = append(rows, stored...)
	}
	return rows, nil
}

// Retry implements [Outbox].
func (o *Store) Retry(ctx context.Context, id string, reader bool) (bool, error) {
	if listed, err := o.lists(ctx, id, reader); !listed {
		return false, err
	}
	return o.queue.Retry(ctx, id)
}

// Drop implements [Outbox]. Every host forgets the row if it waits there, so that its handler does
// not run.
func (o *Store) Drop(ctx context.Context, id string, reader bool) (bool, error) {
	o.mu.Lock()
	o.forgetLocked(func(d *delivery) bool { return d.ID == id })
	o.source.droppedLocked(id)
	o.mu.Unlock()
	if listed, err := o.lists(ctx, id, reader); !listed {
		return false, err
	}
	return o.queue.Drop(ctx, id)
}

// forgetLocked removes the queued deliveries to the host's own kind that match.
func (o *Store) forgetLocked(match func(*delivery) bool) {
	for _, p := range []*pool{&o.incoming, &o.outgoing} {
		for _, d := range p.takeAll(func(d *delivery) bool { return d.Kind == o.Kind && match(d) }) {
			d.lease = lease{} // if the deletion fails, the lease expires
			o.removeLocked(d)
		}
	}
}

// RetryFailed implements [Outbox].
func (o *Store) RetryFailed(ctx context.Context, reader bool) (int, error) {
	if !reader {
		return 0, nil
	}
	return o.queue.RetryFailed(ctx, o.Kind)
}

// DropMessages implements [Outbox]. A delivery that is in flight may still run its handler, but cannot commit.
func (o *Store) DropMessages(ctx context.Context, key string, owner bool) (int, error) {
	o.mu.Lock()
	o.forgetLocked(func(d *delivery) bool { return d.Key == key && !d.IsAlarm() })
	o.mu.Unlock()
	if !owner {
		return 0, nil
	}
	return o.queue.DropMessages(ctx, o.Kind, key)
}

// RetryFailed implements [Outbox].
func (o *Memory) RetryFailed(context.Context, bool) (int, error) {
	n := o.Schedule.retryFailed()
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, d := range o.accepted {
		if !d.IsAlarm() && !d.dropped && d.backoff.failures > 0 {
			o.retryLocked(d)
			n++
		}
	}
	return n, nil
}

// DropMessages implements [Outbox].
func (o *Memory) DropMessages(_ context.Context, key string, _ bool) (n int, _ error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	match := func(d *delivery) bool { return d.Kind == o.Kind && d.Key == key && !d.IsAlarm() && !d.dropped }
	for _, d := range o.outgoing.takeAll(match) { // at once, because each drop below searches the queue
		d.progress.Close()
		o.removeLocked(d)
		n++
	}
	for _, d := range o.accepted {
		if match(d) {
			o.dropLocked(d)
			n++
		}
	}
	return n, nil
}

// RetryFailed implements [Outbox].
func (a Adopting) RetryFailed(ctx context.Context, reader bool) (int, error) {
	adopted, _ := a.Adopted.RetryFailed(ctx, reader) // it cannot fail
	n, err := a.Outbox.RetryFailed(ctx, reader)
	return adopted + n, err
}

// DropMessages implements [Outbox].
func (a Adopting) DropMessages(ctx context.Context, key string, owner bool) (int, error) {
	adopted, _ := a.Adopted.DropMessages(ctx, key, owner) // it cannot fail
	n, err := a.Outbox.DropMessages(ctx, key, owner)
	return adopted + n, err
}

// retryFailed makes the late alarms that have failed due now, and counts them.
func (s *Schedule) retryFailed() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range slices.Collect(s.lateLocked(time.Now())) { // a retry changes the heap
		if a.backoff.failures > 0 {
			s.retryLocked(a)
			n++
		}
	}
	return n
}
