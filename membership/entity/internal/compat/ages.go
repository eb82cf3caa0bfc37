package compat

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file derives the ages of a backlog, on which operators alert, for a store that knows no statuses. A row's status
// is then encoded in its Due, as a mark. The store ignores marks, so it counts as late even the rows that wait on
// purpose: those that are parked, postponed by their handlers, or running their first attempt.

const (
	// These limit the rows that a measurement reads whole, to find the oldest row behind them.
	maxListedRows  = 1000
	maxListedBytes = 4 << 20
)

// applyMarks corrects b, the backlog that the store has measured for a kind. It subtracts the parked rows, which wait
// for an operator, and lowers the ages to those of the rows that are really late. The ages stay upper bounds if the
// parked rows are many or large, or if the queue cannot list its rows.
func applyMarks(ctx context.Context, q store.Queue, l store.Leases, kind string, b store.Backlog) (store.Backlog, error) {
	if b.Messages+b.LateAlarms == 0 { // an idle kind has no parked rows, so save the query
		return b, nil
	}
	rows, err := listParked(ctx, l, kind)
	if err != nil {
		return b, err
	}

	var parkedAlarms, parkedBytes int
	for _, r := range rows {
		parkedBytes += r.Size
		if r.IsAlarm() {
			parkedAlarms++
		}
	}
	b.Parked = len(rows)
	b.Messages, b.LateAlarms = max(b.Messages-(b.Parked-parkedAlarms), 0), max(b.LateAlarms-parkedAlarms, 0)

	// The store's ages include rows that wait on purpose. To correct the ages, lowerAges must read the oldest rows with
	// their bodies, including the parked rows. So skip the correction if the ages are harmless, or the read is too large.
	mayMislead := b.Parked > 0 || max(b.OldestMessage, b.OldestAlarm) >= queue.NotableAge
	affordable := b.Parked <= maxListedRows && parkedBytes <= maxListedBytes
	if b.Messages+b.LateAlarms > 0 && mayMislead && affordable {
		b = lowerAges(ctx, q, l, kind, b)
	}

	// If only parked rows were counted, the store's age is that of a parked row.
	if b.Messages == 0 {
		b.OldestMessage = 0
	}
	if b.LateAlarms == 0 {
		b.OldestAlarm = 0
	}
	return b, nil
}

// listParked returns the parked rows of a kind, or the first store.MaxCount that were parked.
func listParked(ctx context.Context, l store.Leases, kind string) ([]store.Row, error) {
	entries, _, err := l.Upcoming(ctx, store.ParkedQuery(kind))
	return slices.DeleteFunc(queue.HeadersOf(entries), func(r store.Row) bool { return r.Status != store.StatusParked }), err
}

// recount corrects the result of applyMarks if a count has stopped at its limit, so that the difference between
// all rows and the parked ones is not exact.
func (a leaseAdapter) recount(ctx context.Context, kind string, b store.Backlog) (store.Backlog, error) {
	next, err := queue.MeasureNext(ctx, a, kind)
	if err != nil {
		return b, err
	}
	next.Parked = b.Parked
	next.OldestMessage, next.OldestAlarm, err = upcomingAges(ctx, a.leases, kind)
	next = a.config.Client.Correct(next)
	if b.Parked < store.MaxCount { // all parked rows were subtracted, so the differences are lower bounds
		next.Messages = max(next.Messages, b.Messages)
		next.LateAlarms = max(next.LateAlarms, b.LateAlarms)
	}
	return next, err
}

// mayBePunctual reports whether a row's age can be less than the time since its creation. A row without a
// mark may be blocked.
func mayBePunctual(r store.Row) bool {
	return r.Status == store.StatusParked || r.Status == store.StatusPostponed || r.Status == store.StatusRunning
}

// lowerAges returns b with OldestMessage and OldestAlarm lowered to the ages of the rows that are really late. The
// oldest rows may wait on purpose, so it lists ever more rows until it has passed them. After an error, it returns the
// ages that it has so far, which are upper bounds.
func lowerAges(ctx context.Context, q store.Queue, l store.Leases, kind string, b store.Backlog) store.Backlog {
	// The first listing has room for all parked rows, and for a few rows behind them.
	for limit := b.Parked + 8; ; {
		listed, err := q.Pending(ctx, kind, limit)
		oldest := rowsOf(listed)

		// If no row waits on purpose, the store's ages need no correction. They are also better than those computed
		// below, because the store has measured them by its own clock.
		someWaitOnPurpose := b.Parked > 0 || slices.ContainsFunc(oldest, mayBePunctual)
		if err != nil || !someWaitOnPurpose {
			return b
		}

		// A listing that is shorter than its limit has all rows. oldestListed returns an exact age if it can tell that
		// no unlisted row has a greater one, and otherwise an upper bound.
		complete := len(oldest) < limit
		allMessagesListed := complete || b.Messages == 0
		allAlarmsListed := complete || b.LateAlarms == 0
		messageAge, messageAgeExact := oldestListed(oldest, isMessage, allMessagesListed)
		alarmAge, alarmAgeExact := oldestListed(oldest, isAlarm, allAlarmsListed)
		b.OldestMessage = min(b.OldestMessage, messageAge)
		b.OldestAlarm = min(b.OldestAlarm, alarmAge)
		if messageAgeExact && alarmAgeExact {
			return b
		}

		// A row beyond the listing may have a greater age. List up to 12 times as many rows, within the limits on rows
		// and bytes. A listing that would not even double is not worth its cost.
		if more := min(12*len(oldest), listableRows(oldest)); more >= 2*limit {
			limit = more
			continue
		}

		// There are too many rows to read past them, so estimate the ages from the rows that run next.
		messageAge, alarmAge, err = upcomingAges(ctx, l, kind)
		if err == nil && !messageAgeExact {
			b.OldestMessage = min(b.OldestMessage, messageAge)
		}
		if err == nil && !alarmAgeExact {
			b.OldestAlarm = min(b.OldestAlarm, alarmAge)
		}
		return b
	}
}

// listableRows returns the greatest number of rows to read whole, judging their size by a sample.
func listableRows(sample []store.Row) int {
	largest := 1
	for _, r := range sample {
		largest = max(largest, r.Size)
	}
	return min(maxListedRows, maxListedBytes/largest)
}

func isAlarm(r store.Row) bool   { return r.IsAlarm() }
func isMessage(r store.Row) bool { return !r.IsAlarm() }

// oldestListed returns the greatest age of the wanted rows of a queue, given its oldest rows. If a
// row beyond an incomplete list may have a greater one, it returns an upper bound and false.
func oldestListed(oldest []store.Row, wanted func(store.Row) bool, complete bool) (age time.Duration, known bool) {
	now := time.Now()
	var bound time.Duration
	for _, r := range oldest {
		bound = max(now.Sub(r.Created), 0)
		switch {
		case !wanted(r):
		case mayBePunctual(r):
			age = max(age, r.Age(now))
		default:
			age = max(age, bound)
		}
	}
	if complete || age >= bound {
		return age, true
	}
	return bound, false
}

// upcomingAges estimates the greatest ages among the rows that run next.
func upcomingAges(ctx context.Context, l store.Leases, kind string) (message, alarm time.Duration, _ error) {
	entries, now, err := l.Upcoming(ctx, store.QueueQuery{Kinds: []string{kind}, Within: policy.MaxBackoff, Limit: store.MaxCount})
	for _, r := range datedHeaders(entries, now) {
		if r.IsAlarm() {
			alarm = max(alarm, r.Age(now))
			continue
		}
		if r.Status == store.StatusWaiting && r.Due.Sub(now) <= store.LongPostponement {
			r.Status = store.StatusBlocked // which has no mark
		}
		message = max(message, r.Age(now))
	}
	return message, alarm, err
}
