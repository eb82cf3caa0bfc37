package entitytest

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// A recorder is a store that remembers the messages of its commits.
type recorder struct {
	*storetest.Memory

	mu   sync.Mutex
	sent map[method][]sentMessage
}

type method struct{ kind, name string }

type sentMessage struct {
	fromKind, fromKey string
	entity.Message
}

func newRecorder() *recorder {
	return &recorder{Memory: storetest.NewMemory(), sent: make(map[method][]sentMessage)}
}

// NativeStore implements [store.Forwarder], so that the hosts use the queue as they do in production.
func (r *recorder) NativeStore() any { return r.Memory }

// AroundQueue implements [store.Forwarder].
func (r *recorder) AroundQueue(ctx context.Context, _ string, run func(context.Context) (int, error)) error {
	_, err := run(ctx)
	return err
}

// Commit implements [entity.TxStore].
func (r *recorder) Commit(ctx context.Context, c entity.Commit) (version uint64, err error) {
	r.mu.Lock() // keeps the messages in the order of their commits
	defer r.mu.Unlock()
	version, err = r.Memory.Commit(ctx, c)
	if err != nil {
		return 0, err
	}
	for _, m := range c.Send {
		r.recordLocked(sentMessage{c.Kind, c.Key, m})
	}
	return version, nil
}

// Enqueue implements [entity.Enqueuer].
func (r *recorder) Enqueue(ctx context.Context, m entity.Message) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.Memory.Enqueue(ctx, m); err != nil {
		return err
	}
	r.recordLocked(sentMessage{Message: m})
	return nil
}

func (r *recorder) recordLocked(m sentMessage) {
	m.Body = slices.Clone(m.Body)
	to := method{m.Kind, m.Method}
	r.sent[to] = append(r.sent[to], m)
}

// replace writes a state with its alarm and its document, which may be nil, and keeps the key's receipts.
func (r *recorder) replace(kind, key string, state []byte, alarm store.AlarmTime, doc *store.Document) error {
	ctx := context.Background()
	old, err := r.Fetch(ctx, kind, key)
	if err != nil {
		return err
	}
	meta, err := dedup.ParseMeta(old.Meta)
	if err != nil {
		return err
	}
	meta.Alarm = alarm // otherwise the entity would schedule it again, and forget its attempts
	c := entity.Commit{Kind: kind, Key: key, Old: old.Version, State: state, SetAlarm: true, Alarm: alarm.Time()}
	if doc != nil {
		c.SetDocument = true
		c.Document = doc.JSON
		meta.Document = dedup.HashDocument(doc.JSON)
	}
	if c.Meta, err = meta.Encode(); err != nil {
		return err
	}
	_, err = r.Commit(ctx, c)
	return err
}

func (r *recorder) sentTo(m method) []sentMessage {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.sent[m])
}

// upcoming returns the first rows of a kind's queue, in the order in which they are due.
func (r *recorder) upcoming(kind string, limit int) []entity.QueueEntry {
	const horizon = 200 * 365 * 24 * time.Hour // the fake clock ends in 2262
	query := entity.QueueQuery{Kinds: []string{kind}, Within: horizon, Limit: limit}
	rows, _, _ := r.Upcoming(context.Background(), query) // fails only if its context is done
	return rows
}
