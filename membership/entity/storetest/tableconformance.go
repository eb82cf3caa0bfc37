package storetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/compat"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A tableScript is a script on the interface through which hosts use the stores of this module.
type tableScript struct {
	*script
	table store.QueueTable
}

// onTable adapts a check that applies only to those stores, once they are migrated.
func onTable(check func(tableScript)) func(context.Context, entity.Store) error {
	return optional(func(ctx context.Context, tx entity.TxStore) error {
		s := tableScript{newScript(ctx, tx), store.TableOf(tx)}
		if s.table == nil {
			return errNotImplemented
		}
		switch lacks, err := s.table.Check(ctx); {
		case err != nil:
			return err
		case lacks != "":
			return fmt.Errorf("%w: %s", errNotImplemented, lacks)
		}
		check(s)
		return s.err
	})
}

// keys expects the rows for the given keys, in that order.
func (s tableScript) keys(what string, rows []store.Row, err error, keys []string) []store.Row {
	var got []string
	for _, r := range rows {
		got = append(got, r.Key)
	}
	if !s.want(err == nil && slices.Equal(got, keys), "%s: got keys %q and error %v, want %q", what, got, err, keys) {
		return make([]store.Row, len(keys))
	}
	return rows
}

func (s tableScript) scheduled(q store.ScheduledQuery, keys ...string) []store.Row {
	q.Kind = "kind"
	rows, now, err := s.table.Scheduled(s.ctx, q)
	s.want(err != nil || now.After(past) && now.Before(future), "Scheduled: got the time %v", now)
	return s.keys(fmt.Sprintf("Scheduled(%+v)", q), rows, err, keys)
}

func (s tableScript) ready(q store.ReadyQuery, keys ...string) {
	q.Kind = "kind"
	rows, now, err := s.table.Ready(s.ctx, q)
	s.want(err != nil || now.After(past) && now.Before(future), "Ready: got the time %v", now)
	s.keys(fmt.Sprintf("Ready(%+v)", q), rows, err, keys)
}

// change applies one change, and expects the row of the given key, or none.
func (s tableScript) change(when string, c store.Change, key ...string) store.Row {
	rows, err := s.table.Change(s.ctx, []store.Change{c})
	return append(s.keys(when+": Change", rows, err, key), store.Row{})[0]
}

func (s tableScript) list(limit int, keys ...string) []store.Row {
	rows, err := s.table.List(s.ctx, "kind", limit)
	return s.keys("List", rows, err, keys)
}

func checkScheduled(s tableScript) {
	const odd = "a\x00\xff'\",\\"
	s.scheduled(store.ScheduledQuery{Limit: 9})
	second := past.Add(time.Microsecond)
	s.alarm(odd, second)
	s.alarm("first", past)
	s.alarm("ready", past)
	s.alarm("future", future)
	s.commit(entity.Commit{Kind: "other", Key: "other", SetAlarm: true, Alarm: past})
	s.send(message(10, "sent"))
	s.change("to promote", store.Change{Kind: "kind", Key: "ready", Due: past}, "ready")

	r := s.scheduled(store.ScheduledQuery{Within: time.Hour, Limit: 9}, "first", odd, "sent")[2]
	s.want(r.ID == messageID(10) && r.Kind == "kind" && r.Method == "method" && r.Size == 2 && len(r.Body) == 0 &&
		r.Pos == store.NoPosition && r.Status == store.StatusWaiting && r.StatusDue.IsZero(), "Scheduled: got the header %+v", r)
	s.change("to postpone", store.Change{ID: r.ID, Delay: time.Hour, Pos: store.NoPosition}, "sent")
	s.scheduled(store.ScheduledQuery{Limit: 1}, "first")
	s.scheduled(store.ScheduledQuery{Newest: true, Limit: 1}, odd)
	s.scheduled(store.ScheduledQuery{Newest: true, Within: 2 * time.Hour, Limit: 9}, "sent", odd, "first")
	s.scheduled(store.ScheduledQuery{From: second, Limit: 9}, odd)
}

// checkReady pages through enough keys to cover several shards.
func checkReady(s tableScript) {
	all := []store.Arc{{Last: store.MaxPosition}}
	s.alarm("scheduled", past)
	s.commit(entity.Commit{Kind: "other", Key: "other", SetAlarm: true, Alarm: past})
	s.change("in another kind", store.Change{Kind: "other", Key: "other"}, "other")
	s.ready(store.ReadyQuery{Arcs: all, Limit: 9})

	// Each position has two rows, of which the second is due first.
	for i := range 12 {
		key := strconv.Itoa(i)
		s.send(message(i, key))
		due := past.Add(-time.Duration(i) * time.Second)
		s.change("to promote", store.Change{ID: messageID(i), Pos: int64(i / 2), Due: due}, key)
	}
	s.send(message(12, "last"))
	s.change("to promote", store.Change{ID: messageID(12), Pos: store.MaxPosition, Due: future}, "last")

	var even []store.Arc
	for i := range int64(store.MaxArcs) {
		even = append(even, store.Arc{First: 2 * i, Last: 2 * i})
	}
	s.ready(store.ReadyQuery{Arcs: all, Limit: 5}, "1", "0", "3", "2", "5")
	s.ready(store.ReadyQuery{Arcs: all, From: past.Add(-2 * time.Second), Limit: 9}, "1", "0", "2", "last")
	s.ready(store.ReadyQuery{Arcs: even, Limit: 9}, "1", "0", "5", "4", "9", "8")
	s.ready(store.ReadyQuery{Arcs: even[1:], Limit: 3}, "5", "4", "9")
	s.ready(store.ReadyQuery{Arcs: even, PerArc: 1, Limit: 9}, "1", "5", "9")
	s.ready(store.ReadyQuery{Arcs: all, PerArc: 3, Limit: 9}, "1", "0", "3")
	s.ready(store.ReadyQuery{Arcs: []store.Arc{{Last: 2}, {First: 3, Last: 9}}, PerArc: 3, Limit: 5}, "1", "0", "3", "7", "6")
}

// held expects the rows for the given keys, which are sorted.
func (s tableScript) held(q store.HeldQuery, keys ...string) []store.Row {
	q.Kind = "kind"
	rows, now, err := s.table.Held(s.ctx, q)
	s.want(err != nil || now.After(past) && now.Before(future), "Held: got the time %v", now)
	slices.SortFunc(rows, func(a, b store.Row) int { return strings.Compare(a.Key, b.Key) })
	return s.keys(fmt.Sprintf("Held(%+v)", q), rows, err, keys)
}

// checkHeld puts leases among rows in every other state, all of which become due within the same time.
func checkHeld(s tableScript) {
	const within = 2 * time.Minute
	s.held(store.HeldQuery{Within: within, Unleased: true})
	running := store.MarkFor(store.StatusRunning, 0)
	for _, row := range []struct {
		kind, key      string
		status         store.Status
		attempts, mark int
		delay          time.Duration
	}{
		{"kind", "first lease", store.StatusRunning, 1, running, time.Minute},
		{"kind", "last lease", store.StatusRunning, 9, store.MarkFor(store.StatusRunning, store.MaxCrashes-1), within - 2*time.Second},
		{"kind", "longer lease", store.StatusRunning, 1, running, within + time.Minute},
		{"other", "other kind", store.StatusRunning, 1, running, time.Minute},
		{"kind", "failed", store.StatusFailed, 1, running - 1, time.Minute},
		{"kind", "crashed", store.StatusCrashed, 1, store.MarkFor(store.StatusCrashed, 1), time.Minute},
		{"kind", "coincidence", store.StatusWaiting, 0, running, time.Minute},
	} {
		s.commit(entity.Commit{Kind: row.kind, Key: row.key, SetAlarm: true, Alarm: past})
		c := store.QueueChange{Kind: row.kind, Key: row.key, Delay: row.delay, Mark: row.mark, Attempts: row.attempts}
		s.change("of an alarm", store.Change{QueueChange: c, Pos: store.NoPosition, Status: row.status}, row.key)
	}
	s.alarm("expired", past)
	expired := store.Change{Kind: "kind", Key: "expired", Attempts: 1, Due: store.NextLeaseEnd(past)}
	s.change("of an alarm", expired, "expired")
	s.alarm("upcoming", time.Now().Add(time.Second).Truncate(time.Microsecond))
	s.send(message(1, "message"), message(2, "new message"))
	lease := store.QueueChange{ID: messageID(1), Delay: time.Minute, Mark: running, Attempts: 1}
	s.change("to lease", store.Change{QueueChange: lease, Pos: store.NoPosition, Status: store.StatusRunning}, "message")

	r := s.held(store.HeldQuery{Within: within}, "first lease", "last lease", "message")[2]
	s.want(r.ID == messageID(1) && r.Status == store.StatusRunning && r.StatusDue.Equal(r.Due) && len(r.Body) == 0, "Held: got the header %+v", r)
	keys := []string{"failed", "last lease", "message", "\x00\xff'\""}
	s.held(store.HeldQuery{Within: within, Keys: keys}, "last lease", "message")
	s.held(store.HeldQuery{Within: within, Keys: keys, Unleased: true}, "last lease", "message")

	// Only a recent message counts, so on a slow machine the time of the read decides.
	s.send(message(3, "newest message"))
	rows, now, err := s.table.Held(s.ctx, store.HeldQuery{Kind: "kind", Unleased: true})
	s.want(err == nil && !slices.ContainsFunc(rows, func(r store.Row) bool { return r.IsAlarm() || r.Attempts > 0 }),
		"Held: got %+v and error %v, want only unleased messages", rows, err)
	found := slices.ContainsFunc(rows, func(r store.Row) bool { return r.ID == messageID(3) })
	newest := s.change("to read", store.Change{ID: messageID(3), Pos: store.NoPosition}, "newest message")
	s.want(found == (now.Sub(newest.Created) < store.SendDelay), "Held: at %v, got %+v after the message %+v", now, rows, newest)
}

// checkChange takes a message through its states.
func checkChange(s tableScript) {
	s.send(message(1, "key"))
	id := messageID(1)
	s.change("with other attempts", store.Change{ID: id, OldAttempts: 1})
	s.change("with another time", store.Change{ID: id, OldDue: past})
	s.change("of a missing row", store.Change{ID: messageID(2)})
	promote := store.Change{ID: id, IfScheduled: true, Due: past, Pos: 7}
	s.change("to promote", promote, "key")
	s.change("to promote again", promote)

	lease := store.QueueChange{ID: id, OldDue: past, Delay: time.Hour, Mark: 5, Attempts: 1, WithBody: true}
	r := s.change("to lease", store.Change{QueueChange: lease, Pos: store.NoPosition, Status: store.StatusRunning, Crashes: 2}, "key")
	s.want(string(r.Body) == "1" && r.Attempts == 1 && r.Pos == store.NoPosition && r.Status == store.StatusRunning && r.Crashes == 2 &&
		r.StatusDue.Equal(r.Due) && r.Due.Nanosecond() == 5000 && r.Due.Sub(r.Created) >= time.Hour, "to lease: Change: got %+v", r)

	text := "'\"\\?\n" + strings.Repeat("e", store.MaxErrorLen-5)
	park := store.Change{ID: id, OldAttempts: 1, Attempts: 1, Due: future, Status: store.StatusParked, Crashes: 3}
	for _, step := range []struct {
		set        bool
		text, want string
	}{{true, text, text}, {false, "ignored", text}, {true, "", ""}} {
		park.SetError, park.Error = step.set, step.text
		r = s.change("to park", park, "key")
		s.want(len(r.Body) == 0 && r.Error == "", "to park: Change: got %+v, want only a header", r)
		r = s.list(9, "key")[0]
		s.want(r.Error == step.want && string(r.Body) == "1" && r.Status == store.StatusParked && r.Crashes == 3 &&
			r.Due.Equal(future) && r.StatusDue.Equal(future), "List: got %+v, want a parked row with the error %q", r, step.want)

		if finder, ok := s.table.(store.Finder); ok {
			rows, err := finder.Find(s.ctx, []string{messageID(2), id})
			r = s.keys("Find", rows, err, []string{"key"})[0]
			s.want(r.Error == step.want && r.Status == store.StatusParked, "Find: got %+v, want the error %q", r, step.want)

			rows, err = compat.WithErrors(s.ctx, s.pending)
			r = s.keys("Pending", rows, err, []string{"key"})[0]
			s.want(r.Error == step.want, "Pending: a host behind a wrapper finds the error %q, want %q", r.Error, step.want)
		}
	}
}

// pending lists the rows as a wrapper does.
func (s tableScript) pending(ctx context.Context) (rows []store.Row, _ error) {
	messages, err := s.store.(entity.QueueAdmin).Pending(ctx, "kind", 9)
	for _, m := range messages {
		rows = append(rows, store.Row{Message: store.Message(m)})
	}
	return rows, err
}

// checkConcurrentChanges has several hosts give each of the same rows its own values.
func checkConcurrentChanges(s tableScript) {
	const hosts, count = 4, 150
	var messages []entity.Message
	changes := make(map[string]store.Change)
	for i := range count {
		messages = append(messages, message(i, strconv.Itoa(i)))
		c := store.Change{ID: messageID(i), IfScheduled: true, Pos: int64(i), SetError: i%3 > 0}
		if i%3 == 2 {
			c.Status, c.Error = store.StatusBlocked, strconv.Itoa(i)
		}
		changes[c.ID] = c
	}
	s.send(messages...)

	var results [hosts][]store.Row
	var errs [hosts]error
	var wg sync.WaitGroup
	for i := range hosts {
		// The random order invites a deadlock.
		wg.Go(func() { results[i], errs[i] = s.table.Change(s.ctx, slices.Collect(maps.Values(changes))) })
	}
	wg.Wait()
	changed, err := len(slices.Concat(results[:]...)), errors.Join(errs[:]...)
	s.want(err == nil && changed == count, "Change: got %d rows and error %v, want %d", changed, err, count)
	rows, err := s.table.List(s.ctx, "kind", count)
	s.want(err == nil && len(rows) == count, "List: got %d rows and error %v, want %d", len(rows), err, count)
	for _, r := range rows {
		c := changes[r.ID]
		s.want(r.Pos == c.Pos && r.Status == c.Status && r.Error == c.Error, "List: got %+v after the change %+v", r, c)
	}
}

func checkMeasure(s tableScript) {
	s.alarm("future", future)
	s.send(message(1, "message"))
	for _, tt := range []struct {
		status           store.Status
		attempts, parked int
		delay            time.Duration
		late             bool
	}{
		{status: store.StatusRunning, attempts: 1, delay: time.Hour},
		{status: store.StatusRunning, attempts: 2, delay: time.Hour, late: true},
		{status: store.StatusFailed, attempts: 1, delay: time.Hour, late: true},
		{status: store.StatusBlocked, delay: time.Hour, late: true},
		{status: store.StatusPostponed, attempts: 2, delay: time.Hour},
		{status: store.StatusParked, attempts: 1, delay: store.ParkDelay, parked: 1},
	} {
		// A new alarm does not inherit the status of the previous one.
		s.alarm("alarm", past)
		b, err := s.table.Measure(s.ctx, "kind")
		s.want(err == nil && b.LateAlarms == 1 && b.OldestAlarm > time.Hour, "with a new alarm: Measure: got %+v and error %v", b, err)

		c := store.QueueChange{Kind: "kind", Key: "alarm", Delay: tt.delay, Attempts: tt.attempts}
		s.change("of an alarm", store.Change{QueueChange: c, Pos: store.NoPosition, Status: tt.status}, "alarm")
		b, err = s.table.Measure(s.ctx, "kind")
		s.want(err == nil && b.Messages == 1 && b.OldestMessage < time.Hour && b.Parked == tt.parked && b.LateAlarms == 1-tt.parked &&
			b.OldestAlarm > 0 == tt.late, "with the alarm %+v: Measure: got %+v and error %v", tt, b, err)
	}
	s.list(1, "alarm")
	s.list(9, "alarm", "message")
}
