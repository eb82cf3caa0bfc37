package outbox

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
)

const (
	// tendInterval is the time between two rounds of renewing and returning leases.
	tendInterval = 250 * time.Millisecond

	// senderTime is how long a message stays with its sender without a lease. The store offers it to
	// all hosts after 2 seconds.
	senderTime = 1500 * time.Millisecond

	// closeTimeout limits the return of the leases of a host that has closed.
	closeTimeout = time.Second

	// maxChanges limits the rows of one statement that renews or returns leases.
	maxChanges = 1024
)

// A lease is a host's hold on a row. A change of the row applies only if the row still has these
// values, so a host that has lost the row to another, or to an operator, cannot disturb it. The zero
// values are those of a new message, whose sender does not know when it is due.
type lease struct {
	due      time.Time // by the store's clock
	attempts int

	expires time.Time // by the host's clock
}

func (l lease) held() bool { return l.attempts > 0 }

// A leaser is the [source] for an entity.LeaseStore. The row is the only schedule of a message or an
// alarm: every attempt holds a lease, except the start of a sender's own.
//
// A lease counts an attempt in advance, so that a row which crashes its host backs off. The host
// renews it while the row waits or runs. If the handler did not run, the host returns the row with
// the attempt refunded, and if it failed, with its backoff.
type leaser struct {
	*Store
	leases store.Leases
	search search
	active chan struct{} // holds one; signaled when there is something to tend

	// sharedLeases is for the poller. Unlike leases, it records no outcome for this host.
	sharedLeases store.Leases
	poller       *Poller

	// returning holds the deliveries that have ended, and whose rows have yet to be updated. It is
	// guarded by dispatcher.mu.
	returning []*delivery

	// drops holds the recent drops of operators by row ID. It is guarded by dispatcher.mu.
	drops map[string]drop
}

func newLeaser(o *Store, q *store.QueueClient, leases store.Leases, p *Poller) *leaser {
	l := &leaser{
		Store: o, leases: q.Leases(leases), sharedLeases: leases, poller: p,
		active: make(chan struct{}, 1), drops: make(map[string]drop),
	}
	l.search.skipped = make(map[string]skip)
	l.search.resumed = make(map[string]bool)
	return l
}

func (l *leaser) kinds(ctx context.Context) ([]string, error) { return l.leases.Kinds(ctx) }

func (l *leaser) sent() { l.activate() }

// takeScheduled leases the alarms of active entities as they become due by the host's clock. That
// fails for an alarm that has been attempted, replaced or dropped.
func (l *leaser) takeScheduled() time.Time {
	room := 0
	if l.ready() {
		room = min(l.free(), maxPage)
	}
	var changes, requeued []store.QueueChange
	now := time.Now()
	a, next := l.Schedule.take(now)
	for ; a != nil; a, next = l.Schedule.take(now) {
		l.Schedule.forget(a)
		hasRoom := len(changes) < room // the others wait their turn in the store
		switch hasJustRun := a.due > a.at; {
		case hasJustRun && (!hasRoom || l.search.blocked):
			// Its row has the alarm's old time, and would be first in every sweep.
			requeued = append(requeued, store.QueueChange{Kind: l.Kind, Key: a.key, OldDue: a.at.Time()})
		case hasRoom:
			c := acquisition("", a.at.Time(), 0)
			c.Kind, c.Key = l.Kind, a.key
			changes = append(changes, c)
		}
	}
	for batch := range slices.Chunk(requeued, maxChanges) {
		// A failure is harmless: the rows keep their present places in the queue.
		_, _ = l.reschedule(l.Life, batch)
		l.sweepWithin(0)
	}
	// A failure is harmless: the search of the queue finds the rows later.
	_, _ = l.acquire(changes)
	return next
}

// acquisition returns the change that leases a row with the given values.
func acquisition(id string, due time.Time, attempts int) store.QueueChange {
	return store.QueueChange{
		ID: id, OldDue: due, OldAttempts: attempts,
		Delay: leaseDelay(attempts + 1), Attempts: attempts + 1, WithBody: true,
	}
}

// acquire leases rows and starts their delivery. It returns the number that no other host has taken.
func (l *leaser) acquire(changes []store.QueueChange) (int, error) {
	if len(changes) == 0 {
		return 0, nil
	}
	began := time.Now()
	expires := began.Add(minLease)
	rows, err := l.reschedule(l.Life, changes)
	rows = l.withoutDropped(rows, began)
	l.mu.Lock()
	defer l.mu.Unlock()
	slices.SortFunc(rows, func(a, b store.Message) int { return a.Created.Compare(b.Created) })
	for _, m := range rows {
		held := lease{due: m.Due, attempts: m.Attempts, expires: expires}
		if d := l.accepted[m.ID]; d != nil && sameRow(d, &m) {
			// Its previous lease has lapsed, or an operator's retry has restarted its count.
			d.lease = held
			d.backoff.failures = min(d.backoff.failures, m.Attempts-1)
			continue
		}
		d := &delivery{Message: m, pool: &l.incoming, lease: held, backoff: backoff{failures: m.Attempts - 1}}
		l.addLocked(d, math.MaxInt) // the caller has checked the limits
	}
	l.activate()
	return len(rows), err
}

// sameRow reports whether d delivers the row that has just been leased under its ID. The next alarm
// of a key has the ID of the previous one, and can be due before that one's delivery has ended.
func sameRow(d *delivery, leased *store.Message) bool {
	return !d.IsAlarm() || leased.Attempts > 1 && leased.Created.Equal(d.Created)
}

func (l *leaser) reschedule(ctx context.Context, changes []store.QueueChange) ([]store.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	rows, err := l.leases.Reschedule(ctx, changes)
	l.logQueueFailure(err)
	return rows, err
}

// returnLocked queues the row of a delivery that has ended for an update, if it needs one.
func (l *leaser) returnLocked(d *delivery) {
	if d.pool == &l.incoming {
		l.search.noteHeldLocked(d.Key, d.pool.held(d.receiver()))
	}
	l.endDropLocked(d)
	now := time.Now()
	switch {
	case d.failed():
		d.backoff.failures++
		d.dueAgain = now.Add(storeDelay(d.backoff.failures))
	case !d.lease.held(): // the row is as its sender wrote it
		return
	case !d.started():
		d.dueAgain = now
	case d.err != nil:
		d.dueAgain = now.Add(refundDelay)
	case d.early > 0:
		d.dueAgain = now.Add(d.early)
	default: // the handler's commit has consumed or replaced the row
		return
	}
	l.returning = append(l.returning, d)
	l.activate()
}

// failed reports whether the attempt of d has ended with an error that counts against its row. A
// conflict does, because its handler has run, and may do so in vain for as long as commits fail.
func (d *delivery) failed() bool {
	if d.err == nil {
		return false
	}
	if !transport.NotDelivered(d.err) {
		return true
	}
	// An invalid request or a failing Kind.Init is not delivered either, but will fail again.
	if errors.Is(d.err, protocol.ErrActivation) {
		return true
	}
	waiting := []error{
		transport.ErrTimeout, transport.ErrOverload, transport.ErrCanceled, transport.ErrClosed,
		protocol.ErrNoHost, membership.ErrTooFewMembers, membership.ErrOut,
	}
	return !slices.ContainsFunc(waiting, func(cause error) bool { return errors.Is(d.err, cause) })
}

func (l *leaser) holdsRows() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.incoming.shares.Total() > 0 || len(l.returning) > 0
}

func (l *leaser) activate() {
	select {
	case l.active <- struct{}{}:
	default:
	}
}

// maintain has its own goroutine, so that a slow search cannot let the leases lapse. An idle host
// runs no timer for it.
func (l *leaser) maintain() {
	defer l.returnAll()
	for {
		select {
		case <-l.active:
		case <-l.Life.Done():
			return
		}
		select {
		case <-time.After(tendInterval):
		case <-l.Life.Done():
			return
		}
		l.releaseQueued(!l.ready())
		l.renew()
		l.returnEnded(l.Life)

		l.mu.Lock()
		if len(l.accepted) > 0 || len(l.returning) > 0 {
			l.activate()
		}
		l.mu.Unlock()
	}
}

// releaseQueued gives up the waiting messages that their sender has held for senderTime, and if the
// host is leaving, all leased rows that wait.
func (l *leaser) releaseQueued(leaving bool) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	released := l.outgoing.takeAll(func(d *delivery) bool { return now.Sub(d.added) >= senderTime })
	if leaving {
		released = append(released, l.incoming.takeAll(func(*delivery) bool { return true })...)
	}
	for _, d := range released {
		l.removeLocked(d)
	}
}

// renew extends the leases that are half over, and leases the messages whose first attempt by their
// sender is still running.
func (l *leaser) renew() {
	for batch := range slices.Chunk(l.expiring(), maxChanges) {
		var changes []store.QueueChange
		expires := time.Now().Add(minLease)
		for _, r := range batch {
			attempts := max(r.lease.attempts, 1)
			changes = append(changes, store.QueueChange{
				ID: r.delivery.ID, OldDue: r.lease.due, OldAttempts: r.lease.attempts,
				Delay: leaseDelay(attempts), Attempts: attempts,
			})
		}
		rows, err := l.reschedule(l.Life, changes)
		if err != nil {
			return // the next round tries again
		}
		l.renewed(batch, rows, expires)
	}
}

// A renewal is a delivery with the lease that it had before a statement.
type renewal struct {
	delivery *delivery
	lease    lease
}

func (l *leaser) expiring() (list []renewal) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range l.accepted {
		due := d.lease.expires.Sub(now) <= minLease/2
		if d.lease.expires.IsZero() {
			due = d.started() && now.Sub(d.added) >= senderTime
		}
		if due {
			list = append(list, renewal{d, d.lease})
		}
	}
	return list
}

// renewed records the result of a batch. A row that is missing from it has been consumed, dropped, or
// taken by another host, so its delivery ends unless it has started.
func (l *leaser) renewed(batch []renewal, rows []store.Message, expires time.Time) {
	leases := make(map[string]lease, len(rows))
	for _, m := range rows {
		leases[m.ID] = lease{due: m.Due, attempts: m.Attempts, expires: expires}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	lost := make(map[*delivery]bool)
	for _, r := range batch {
		d := r.delivery
		switch next, ok := leases[d.ID]; {
		case ok:
			d.lease = next
		case d.lease == r.lease: // otherwise the search has leased the row again
			d.lease.expires = expires
			lost[d] = true
		}
	}
	if len(lost) > 0 {
		for _, d := range l.incoming.takeAll(func(d *delivery) bool { return lost[d] }) {
			d.lease = lease{}
			l.removeLocked(d)
		}
	}
}

// returnEnded updates the rows of the deliveries that have ended. After a failure it keeps those
// whose update would still matter.
func (l *leaser) returnEnded(ctx context.Context) {
	for {
		count, changes := l.returns()
		if count == 0 {
			return
		}
		_, err := l.reschedule(ctx, changes)
		l.mu.Lock()
		if err == nil {
			l.returning = slices.Delete(l.returning, 0, count)
		} else {
			l.returning = slices.DeleteFunc(l.returning, func(d *delivery) bool { return time.Since(d.dueAgain) > minLease })
		}
		l.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// returns lists the changes for the first count deliveries of l.returning.
func (l *leaser) returns() (count int, changes []store.QueueChange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	seen := make(map[string]bool)
	for _, d := range l.returning {
		if len(changes) == maxChanges || seen[d.ID] {
			break
		}
		seen[d.ID] = true
		changes = append(changes, store.QueueChange{
			ID: d.ID, OldDue: d.lease.due, OldAttempts: d.lease.attempts,
			Delay: delayUntil(d.dueAgain), Attempts: d.backoff.failures,
		})
	}
	return len(changes), changes
}

// delayUntil returns the Delay that makes a row due no earlier than t. A store truncates both its clock
// and the Delay to microseconds, so the plain difference could be almost two microseconds short.
func delayUntil(t time.Time) time.Duration {
	now := time.Now()
	delay := t.Sub(now)
	if delay <= 0 {
		return 0
	}
	// Count from the start of the current microsecond, as the store does, and round up.
	delay += time.Duration(now.Nanosecond()) % time.Microsecond
	return (delay + time.Microsecond - 1).Truncate(time.Microsecond)
}

// returnAll returns the rows of a host that has closed, if the store still answers. Otherwise their
// leases expire. The attempts that the close has interrupted count as failures.
func (l *leaser) returnAll() {
	l.releaseQueued(true)
	l.mu.Lock()
	for _, d := range l.accepted {
		if d.lease.held() { // the attempt's goroutine still uses d
			l.returnLocked(&delivery{Message: d.Message, lease: d.lease, backoff: d.backoff, err: errInterrupted})
		}
	}
	l.mu.Unlock()

	ctx, cancel := context.WithTimeout(context.WithoutCancel(l.Life), closeTimeout)
	defer cancel()
	l.returnEnded(ctx)
}

var errInterrupted = errors.New("the host has closed")
