package handoff

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/keys"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// importers is the number of concurrent writes for one batch.
const importers = 64

// InStore is the destination of a host in store mode, which receives states during a rollout from
// memory mode.
type InStore struct {
	Life    context.Context // of the host
	Store   *store.Client
	Table   *keys.Table
	Program Deriver
	Log     *slog.Logger
}

// A Deriver derives the rows that a store keeps with an encoded state.
type Deriver interface {
	// Schedule updates the alarms in the metadata of a state.
	Schedule(key, state string, meta *dedup.Meta)

	DocumentOf(key string, state []byte) (*store.Document, error)
}

func (s InStore) accept(_ string, b protocol.Batch) transfer {
	return &batchImport{InStore: s, turn: make(chan struct{}, 1), progress: make([]progress, len(b.States))}
}

// A progress is the stage of importing one state.
type progress uint8

const (
	notImported   progress = iota
	maybeImported          // a write had an unknown outcome
	imported
)

// A batchImport writes the states of one batch to the store, unless that has their keys. It takes
// all of them or fails, which makes the sender repeat the batch: a state that may have been written
// must not be served from memory again.
type batchImport struct {
	InStore
	turn     chan struct{} // full while an attempt runs
	progress []progress
}

func (m *batchImport) reply(ctx context.Context, from genserver.From, b protocol.Batch) (protocol.HandoffReply, error) {
	return genserver.Async(ctx, from, func(ctx context.Context) (protocol.HandoffReply, error) {
		select {
		case m.turn <- struct{}{}:
			defer func() { <-m.turn }()
		case <-ctx.Done():
			return protocol.HandoffReply{}, ctx.Err()
		}
		if err := m.importAll(b.States); err != nil {
			return protocol.HandoffReply{}, fmt.Errorf("cannot import a state: %v", err)
		}
		reply := protocol.NewHandoffReply(len(b.States))
		for i := range b.States {
			reply.Take(i)
		}
		return reply, nil
	})
}

// importAll imports the states that earlier attempts have not, and returns one of the failures.
func (m *batchImport) importAll(states []protocol.State) error {
	var wg sync.WaitGroup

	var (
		next     atomic.Int64 // the index of the next state for a worker
		received atomic.Int64 // the states that this attempt has finished, except tombstones
		lost     atomic.Int64 // the received states that were discarded, because the store had another state
	)
	errs := make([]error, min(importers, len(states)))

	// The workers take the states in turn. Each stops at its first error.
	for worker := range errs {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(states)); i = next.Add(1) - 1 {
				if m.progress[i] == imported {
					continue
				}
				kept, err := m.importState(states[i], &m.progress[i])
				if err != nil {
					errs[worker] = err
					return
				}
				m.progress[i] = imported
				if states[i].Data != "" { // without Data, it is the tombstone of a deleted key
					received.Add(1)
				}
				if !kept {
					lost.Add(1)
				}
			}
		})
	}
	wg.Wait()
	m.Table.Imported(int(received.Load()), int(lost.Load()))
	return cmp.Or(errs...)
}

// importState writes s as the first version of its key. It reports false if the store has another
// state, which wins.
func (m *batchImport) importState(s protocol.State, p *progress) (kept bool, err error) {
	err = m.write(s)
	switch {
	case errors.Is(err, protocol.ErrUnknownOutcome):
		*p = maybeImported
	case errors.Is(err, protocol.ErrConflict) && *p == maybeImported:
		// The earlier write probably took effect, and the state may have been updated since.
		return true, nil
	case errors.Is(err, protocol.ErrConflict):
		stored, err := m.Store.Read(m.Life, s.Key)
		return string(stored.State) == s.Data || s.Data == "", err
	}
	return true, err
}

// write commits s with its document, or without one that is refused, which must not cost the state.
func (m *batchImport) write(s protocol.State) error {
	doc, err := m.Program.DocumentOf(s.Key, []byte(s.Data))
	if err == nil {
		_, err = m.Store.Write(m.Life, m.commitOf(s, doc))
		if !errors.Is(err, protocol.ErrDocument) {
			return err
		}
	}
	m.Log.Error("importing the state of an entity without its document", "key", s.Key, "err", err)
	_, err = m.Store.Write(m.Life, m.commitOf(s, nil))
	return err
}

// commitOf returns the first commit of a key, with its metadata and its alarm. A tombstone becomes
// the record of a deleted key.
func (m *batchImport) commitOf(s protocol.State, doc *store.Document) store.Commit {
	now := time.Now()
	meta := dedup.Unpack(s.Meta, now)
	meta.TrimForStore()
	m.Program.Schedule(s.Key, s.Data, &meta)
	c := store.Commit{Key: s.Key, State: []byte(s.Data)}
	if doc != nil {
		c.SetDocument = true
		c.Document = doc.JSON
		meta.Document = dedup.HashDocument(doc.JSON)
	}
	c.Meta = []byte(meta.Pack())
	if meta.Alarm == 0 || s.Backoff.Dropped { // without a row, it stays dropped until its time changes
		return c
	}
	c.SetAlarm = true
	c.Alarm = meta.Alarm
	if s.Backoff.Wait > 0 {
		c.Alarm = max(c.Alarm, store.AlarmTimeOf(now.Add(s.Backoff.Wait)))
	}
	return c
}
