package storetest

import (
	"context"
	"strconv"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

type enqueuingStore interface {
	entity.TxStore
	entity.Enqueuer
}

func messageAt(n int, key string, due time.Time) entity.Message {
	m := message(n, key)
	m.Due = due
	return m
}

func checkEnqueue(ctx context.Context, store enqueuingStore) error {
	s := newScript(ctx, store)
	plain, overdue := message(1, "a\x00\xff'"), messageAt(2, "b", past)
	plain.Attempts = 7
	overdue.Body = nil
	for _, m := range []entity.Message{plain, overdue, messageAt(3, "c", future), messageAt(4, "d", time.Unix(1<<60, 0))} {
		err := store.Enqueue(ctx, m)
		s.want(err == nil, "key %q: Enqueue: %v", m.Key, err)
		clear(m.Body) // the store must not retain it
	}
	noMethod, badID := message(5, "e"), message(5, "e")
	noMethod.Method, badID.ID = "", "5"
	for why, m := range map[string]entity.Message{"a queued ID": overdue, "no method": noMethod, "a short ID": badID} {
		s.want(store.Enqueue(ctx, m) != nil, "got no error from Enqueue for %s", why)
	}
	s.waiting(2)
	rows := s.claim("right after Enqueue", 10, plain.Key, "b")
	m := rows[0]
	s.want(m.ID == plain.ID && m.Method == plain.Method && string(m.Body) == "1" && m.Attempts == 1, "got %+v, want the message as enqueued", m)
	s.want(rows[1].Created.After(past), "got a message created at %v, want the time of Enqueue", rows[1].Created)
	s.commit(entity.Commit{Kind: "kind", Key: plain.Key, Consume: []string{plain.ID}})
	s.commit(entity.Commit{Kind: "kind", Key: "c", Consume: []string{messageID(3)}})
	return s.err
}

type bulkEnqueuingStore interface {
	entity.TxStore
	entity.BulkEnqueuer
}

func checkEnqueueMany(ctx context.Context, store bulkEnqueuingStore) error {
	s := newScript(ctx, store)
	first := []entity.Message{message(1, "a\x00\xff'"), messageAt(2, "b", past), messageAt(3, "c", future)}
	first[1].Body = nil
	for _, messages := range [][]entity.Message{nil, first} {
		err := store.EnqueueMany(ctx, messages)
		s.want(err == nil, "EnqueueMany of %d messages: %v", len(messages), err)
	}
	clear(first[0].Body) // the store must not retain it
	rows := s.claim("right after EnqueueMany", 10, first[0].Key, "b")
	s.want(rows[0].ID == first[0].ID && rows[0].Method == first[0].Method && string(rows[0].Body) == "1" && len(rows[1].Body) == 0,
		"got %+v, want the messages as enqueued", rows)

	// These exceed one statement of each SQL store, and only the last is at fault.
	var large []entity.Message
	for n := 10; n < 20; n++ {
		m := message(n, strconv.Itoa(n))
		m.Body = make([]byte, 512<<10)
		large = append(large, m)
	}
	noMethod := message(4, "d")
	noMethod.Method = ""
	for why, last := range map[string]entity.Message{"a queued ID": first[1], "a repeated ID": large[0], "no method": noMethod} {
		s.want(store.EnqueueMany(ctx, append(large, last)) != nil, "got no error from EnqueueMany for %s", why)
		s.backlog("after EnqueueMany with "+why, 2, 0)
	}
	err := store.EnqueueMany(ctx, large)
	s.want(err == nil, "EnqueueMany of large messages: %v", err)
	s.backlog("after EnqueueMany", 2+len(large), 0)
	return s.err
}

func checkDelayedSends(ctx context.Context, store enqueuingStore) error {
	s := newScript(ctx, store)
	at := time.Now().AddDate(1, 0, 0).Truncate(time.Microsecond)
	s.refuse("wrong version", entity.Commit{Kind: "kind", Key: "key", Old: 1, Send: []entity.Message{messageAt(1, "a", at)}}, entity.ErrConflict)
	s.send(messageAt(1, "a", at))
	s.send(messageAt(2, "b", future), message(3, "c"), messageAt(4, "d", past))
	s.waiting(2)
	if leases, ok := store.(entity.LeaseStore); ok {
		rows, _, err := leases.Upcoming(ctx, entity.QueueQuery{Kinds: []string{"kind"}, From: at, Within: 2 * time.Until(at), Limit: 10})
		s.want(err == nil && len(rows) == 1 && rows[0].Due.Equal(at), "Upcoming: got %+v and error %v, want one message at %v", rows, err, at)
	}
	if lister, ok := store.(entity.DelayedLister); ok {
		s.commit(entity.Commit{Kind: "kind", Key: "alarm", SetAlarm: true, Alarm: at.Add(-time.Hour)})
		for limit, want := range map[int]int{1: 1, 10: 2} {
			rows, err := lister.Delayed(ctx, "kind", limit)
			s.want(err == nil && len(rows) == want && rows[0].Created.Equal(at), "Delayed: got %+v and error %v, want %d from %v", rows, err, want, at)
		}
	}
	s.commit(entity.Commit{Kind: "kind", Key: "b", Consume: []string{messageID(2)}})
	return s.err
}

// waiting expects n messages whose time has come, beside the delayed ones.
func (s *script) waiting(n int) {
	s.backlog("with delayed messages", n, 0)
	if admin, ok := s.store.(entity.QueueAdmin); ok {
		rows, err := admin.Pending(s.ctx, "kind", 10)
		s.want(err == nil && len(rows) == n, "with delayed messages: Pending: got %d rows and error %v, want %d", len(rows), err, n)
	}
}
