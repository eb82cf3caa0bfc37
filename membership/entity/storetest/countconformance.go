package storetest

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

func checkWindow(s tableScript) {
	window := func(q store.ScheduledQuery, errors bool, keys ...string) []store.Row {
		q.Kind = "kind"
		rows, now, err := s.table.Window(s.ctx, store.WindowQuery{ScheduledQuery: q, Errors: errors})
		s.want(err != nil || now.After(past) && now.Before(future), "Window: got the time %v", now)
		return s.keys(fmt.Sprintf("Window(%+v)", q), rows, err, keys)
	}
	window(store.ScheduledQuery{Limit: 9}, false)
	s.alarm("late", past)
	s.alarm("future", future)
	m := message(1, "ready")
	m.Body = []byte("body")
	s.send(m)
	failure := store.Change{ID: m.ID, Delay: time.Hour, Pos: 1, SetError: true, Error: "cause"}
	s.change("of a message", failure, "ready")

	window(store.ScheduledQuery{From: past, Limit: 9}, false, "late")
	window(store.ScheduledQuery{From: past.Add(time.Microsecond), Within: 2 * time.Hour, Limit: 9}, false, "ready")
	rows := window(store.ScheduledQuery{Within: 2 * time.Hour, Limit: 9}, false, "late", "ready")
	s.want(rows[1].Error == "" && len(rows[1].Body) == 0, "Window: got %+v, want a header", rows[1])

	rows = window(store.ScheduledQuery{Within: 2 * time.Hour, Newest: true, Limit: 1}, true, "ready")
	s.want(rows[0].Error == "cause" && len(rows[0].Body) == 0, "Window: got %+v, want a header with its error", rows[0])
	rows, err := s.table.Complete(s.ctx, rows)
	whole := s.keys("Complete", rows, err, []string{"ready"})[0]
	s.want(whole.Error == "cause" && string(whole.Body) == "body", "Complete: got %+v, want the error and the body", whole)
}

// An adminStore has the methods that entity.StoreAdmin needs.
type adminStore interface {
	entity.LeaseStore
	entity.QueueAdmin
	entity.Scanner
}

// checkCounts hides a few rows behind more old ones than a store counts. An operator must see them, both through
// the table and through the adapter.
func checkCounts(s tableScript) {
	native, ok := s.store.(adminStore)
	if !ok {
		s.err = errNotImplemented
		return
	}
	adapted := struct{ adminStore }{native}
	state := func(status store.Status, attempts int, delay time.Duration, lastError string) store.Change {
		c := store.QueueChange{Attempts: attempts, Delay: delay}
		return store.Encode(store.Change{QueueChange: c, Pos: store.NoPosition, Status: status, SetError: true, Error: lastError})
	}
	parked := state(store.StatusParked, 1, 0, "declined")

	const old = store.MaxCount + 1
	oldIDs := s.sendMany("old", 0, old)
	s.changeAll(oldIDs, state(store.StatusPostponed, 0, 24*time.Hour, ""))
	s.changeAll(s.sendMany("parked", old, 1), parked)
	s.changeAll(s.sendMany("failed", old+1, 1), state(store.StatusFailed, 1, 30*time.Minute, "no handler for the event"))
	s.changeAll(s.sendMany("unknown", old+2, 1), state(store.StatusBlocked, 0, time.Minute, "no handler for the event"))
	s.changeAll(s.sendMany("busy", old+3, 1), state(store.StatusBlocked, 0, time.Minute, ""))
	s.sendMany("waiting", old+4, 1)

	// The adapter cannot read the column that shows a message to be undeliverable.
	all := []string{"parked", "failed", "unknown", "busy", "waiting"}
	s.operatorSees(native, store.Backlog{Messages: store.MaxCount, Parked: 1, Undeliverable: 1}, all...)
	s.operatorSees(adapted, store.Backlog{Messages: store.MaxCount, Parked: 1}, all...)

	s.changeAll(oldIDs, parked)
	parked.Delay += time.Second // a fake clock has not advanced
	s.changeAll(s.sendMany("latest", old+5, 1), parked)
	s.operatorSees(native, store.Backlog{Messages: 4, Parked: store.MaxCount, Undeliverable: 1}, "old", "latest", "failed", "unknown")
	s.operatorSees(adapted, store.Backlog{Messages: 4, Parked: store.MaxCount}, "old", "latest", "failed")
}

// countBatch is the number of rows that checkCounts writes at once.
const countBatch = 1000

// sendMany sends n messages to a key, and returns their IDs. Like those of a host, these start with the time.
func (s tableScript) sendMany(key string, first, n int) (ids []string) {
	_, now, err := s.table.Scheduled(s.ctx, store.ScheduledQuery{Kind: "kind"})
	s.want(err == nil, "Scheduled: got error %v", err)
	messages := make([]entity.Message, n)
	for i := range messages {
		messages[i] = message(0, key)
		messages[i].ID = fmt.Sprintf("%012x%020x", now.UnixMilli(), first+i)
		ids = append(ids, messages[i].ID)
	}
	for batch := range slices.Chunk(messages, countBatch) {
		s.send(batch...)
	}
	return ids
}

// changeAll applies c to rows that have no attempts.
func (s tableScript) changeAll(ids []string, c store.Change) {
	for batch := range slices.Chunk(ids, countBatch) {
		var changes []store.Change
		for _, id := range batch {
			c.ID = id
			changes = append(changes, c)
		}
		rows, err := s.table.Change(s.ctx, changes)
		s.want(err == nil && len(rows) == len(batch), "Change: got %d rows and error %v, want %d", len(rows), err, len(batch))
	}
}

// operatorSees expects the counts of want, and a short listing that includes the given keys.
func (s tableScript) operatorSees(through entity.Store, want store.Backlog, keys ...string) {
	admin := entity.StoreAdmin{Store: through}
	kinds, err := admin.Stats(s.ctx)
	if !s.want(err == nil && len(kinds) == 1, "%T: Stats: got %+v and error %v, want one kind", through, kinds, err) {
		return
	}
	k := kinds[0]
	got := store.Backlog{Messages: k.Messages, LateAlarms: k.LateAlarms, Parked: k.Parked, Undeliverable: k.Undeliverable}
	s.want(got == want, "%T: Stats: got %+v, want %+v", through, got, want)

	const limit = 8
	rows, err := admin.Pending(s.ctx, "kind", limit)
	s.want(err == nil && len(rows) == limit, "%T: Pending: got %d rows and error %v, want %d", through, len(rows), err, limit)
	for _, key := range keys {
		listed := slices.ContainsFunc(rows, func(p entity.Pending) bool { return p.Key == key })
		s.want(listed, "%T: Pending: got %+v, want the key %q", through, rows, key)
	}
}
