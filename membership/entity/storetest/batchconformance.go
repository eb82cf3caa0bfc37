package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// A store may use other statements for a lone operation than for concurrent ones. The checks in this
// file run the same steps both ways.

// alone is like concurrently, but runs one writer after another.
func alone(f func(writer int) error) error {
	for i := range writers {
		if err := f(i); err != nil {
			return err
		}
	}
	return nil
}

// A shape lists the changes that a commit makes to the queue.
type shape struct {
	setAlarm bool
	alarm    time.Time
	messages int
}

var shapes = [writers]shape{
	{}, {setAlarm: true, alarm: past}, {setAlarm: true, alarm: future}, {setAlarm: true},
	{messages: 1}, {messages: 2}, {setAlarm: true, alarm: past, messages: 1}, {setAlarm: true, messages: 1},
}

func checkLoneCommits(ctx context.Context, s entity.TxStore) error { return checkShapes(ctx, s, alone) }

func checkBatchedCommits(ctx context.Context, s entity.TxStore) error {
	return checkShapes(ctx, s, concurrently)
}

// checkShapes creates, updates, deletes and recreates a key with each shape of commit. Every writer has
// a kind of its own, so that Backlog shows its effects on the queue.
func checkShapes(ctx context.Context, store entity.TxStore, each func(func(writer int) error) error) error {
	return each(func(writer int) error {
		s := newScript(ctx, store)
		n := name{"kind\x00\xff" + strconv.Itoa(writer), "key\x00\xff'"}
		var want entity.Backlog
		wantQueue := func(when string) {
			got, err := store.Backlog(ctx, n.kind)
			s.want(err == nil && got.Messages == want.Messages && got.LateAlarms == want.LateAlarms,
				"%s: Backlog: got %+v and error %v, want %+v", when, got, err, want)
		}
		for step, state := range []string{"created", "updated\x00\xff", "", "recreated"} {
			shape := shapes[(writer+step/2)%writers] // the second replaces or keeps the alarm of the first
			c := entity.Commit{Kind: n.kind, Key: n.key, State: []byte(state), Meta: noise(step), SetAlarm: shape.setAlarm, Alarm: shape.alarm}
			for i := range shape.messages {
				m := message(100*writer+10*step+i, "receiver")
				m.Kind = n.kind
				c.Send = append(c.Send, m)
			}

			version := s.records[n].Version
			for _, old := range []uint64{0, version - 1, version + 1} {
				if old != version {
					c.Old = old
					s.refuse("wrong version", c, entity.ErrConflict)
				}
			}
			wantQueue("after conflicts")

			s.commit(c)
			want.Messages += shape.messages
			if shape.setAlarm {
				want.LateAlarms = 0
			}
			if shape.alarm.Equal(past) {
				want.LateAlarms = 1
			}
			if shape.messages > 0 {
				c.Old, c.State = s.records[n].Version, []byte("refused")
				s.refuse("queued ID in Send", c, entity.ErrStore)
			}
			wantQueue("after a commit")
		}
		return s.err
	})
}

// A readFunc is one of the methods that read a key. It fills in the fields that the method returns.
type readFunc func(key string) (entity.Record, error)

// readsOf returns the read methods of s by name.
func readsOf(ctx context.Context, s entity.Store) map[string]readFunc {
	reads := map[string]readFunc{"Load": func(key string) (r entity.Record, err error) {
		r.State, r.Version, err = s.Load(ctx, "kind", key)
		return r, err
	}}
	if s, ok := s.(entity.TxStore); ok {
		reads["Fetch"] = func(key string) (entity.Record, error) { return s.Fetch(ctx, "kind", key) }
	}
	if s, ok := s.(entity.VersionFetcher); ok {
		reads["FetchVersion"] = func(key string) (r entity.Record, err error) {
			r.Version, err = s.FetchVersion(ctx, "kind", key)
			return r, err
		}
	}
	return reads
}

func checkLoneReads(ctx context.Context, s entity.Store) error { return checkReads(ctx, s, alone) }

func checkBatchedReads(ctx context.Context, s entity.Store) error {
	return checkReads(ctx, s, concurrently)
}

// checkReads reads missing, deleted, small and large keys with each method. Pairs of readers want the
// same key at the same time.
func checkReads(ctx context.Context, s entity.Store, each func(func(writer int) error) error) error {
	records := []entity.Record{
		{}, {Meta: []byte("deleted")}, {State: []byte{0}}, {State: []byte("state"), Meta: []byte("meta")},
		{State: noise(100 << 10)}, {State: []byte{1}, Meta: noise(100 << 10)},
	}
	for i := 1; i < len(records); i++ {
		r := &records[i]
		var err error
		if tx, ok := s.(entity.TxStore); ok {
			r.Version, err = tx.Commit(ctx, entity.Commit{Kind: "kind", Key: strconv.Itoa(i), State: r.State, Meta: r.Meta})
		} else {
			r.Version, err = s.Swap(ctx, "kind", strconv.Itoa(i), 0, r.State)
		}
		if err != nil {
			return fmt.Errorf("write key %d: %w", i, err)
		}
	}
	for method, read := range readsOf(ctx, s) {
		err := each(func(reader int) error {
			for step := range records {
				i := (reader/2 + step) % len(records)
				want := records[i]
				got, err := read(strconv.Itoa(i))
				sameState := method == "FetchVersion" || bytes.Equal(got.State, want.State)
				sameMeta := method != "Fetch" || bytes.Equal(got.Meta, want.Meta)
				if err != nil || got.Version != want.Version || !sameState || !sameMeta {
					return fmt.Errorf("key %d: %s: got %.20q, meta %.20q, version %d and error %v, want %.20q, %.20q and %d",
						i, method, got.State, got.Meta, got.Version, err, want.State, want.Meta, want.Version)
				}
				clear(got.State) // the caller owns them
				clear(got.Meta)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkFreshReads fails if a read shares the result of one that began before the latest write.
func checkFreshReads(ctx context.Context, s entity.Store) error {
	const writes = 10
	var acknowledged atomic.Uint64
	for method, read := range readsOf(ctx, s) {
		var done atomic.Bool
		readFresh := func() error {
			want := acknowledged.Load()
			got, err := read("key")
			if err != nil || got.Version < want {
				return fmt.Errorf("concurrent %s: got version %d and error %v, want at least %d", method, got.Version, err, want)
			}
			return nil
		}
		err := concurrently(func(i int) (err error) {
			if i > 0 {
				for n := 0; n < 10*writes && !done.Load() && err == nil; n++ {
					err = readFresh()
				}
				return err
			}
			defer done.Store(true)
			for range writes {
				version, err := s.Swap(ctx, "kind", "key", acknowledged.Load(), []byte{1})
				acknowledged.Store(version)
				if err := errors.Join(err, readFresh()); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
