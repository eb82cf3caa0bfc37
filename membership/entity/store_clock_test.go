package entity_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

func TestAlarmsAreOnTimeAfterTheStoresClockIsSetBack(t *testing.T) {
	for _, path := range bothPaths {
		for _, lasts := range []time.Duration{20 * time.Second, 90 * time.Second} {
			t.Run(fmt.Sprintf("%s,lasts=%v", path, lasts), func(t *testing.T) { checkSetback(t, path, lasts) })
		}
	}
}

func checkSetback(t *testing.T, path queuePath, lasts time.Duration) {
	const alarms = 300 // more than a page
	withBank(t, 2, storeMode, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank) {
		s := &steppingStore{Memory: b.store.Memory}
		if path == nativePath {
			store.Bind(&s.Native, s, steppingTable{store.TableOf(s.Memory), &s.ahead})
		}
		b.restart("n1", s)
		b.restart("n2", s)
		var j journal
		b.onAlarm.Store(j.hook(0, nil))
		for i := range alarms {
			b.remind(fmt.Sprint("k", i), 10*time.Second+time.Duration(i)*time.Second/2)
		}

		s.ahead.Store(int64(time.Hour))
		elapse(lasts)
		s.ahead.Store(0)
		elapse(170*time.Second - lasts)

		j.wantFirstAttempts(t, alarms)
		for _, run := range j.all() {
			if run.age > 2*time.Second {
				t.Fatalf("an alarm ran %v late", run.age)
			}
		}
	})
}

// A steppingStore has a queue whose clock a test can set. Unlike in an offsetStore, the rows keep their times.
type steppingStore struct {
	*storetest.Memory
	store.Native
	ahead atomic.Int64
}

func (s *steppingStore) Upcoming(ctx context.Context, q entity.QueueQuery) ([]entity.QueueEntry, time.Time, error) {
	ahead := time.Duration(s.ahead.Load())
	q.Within += ahead
	rows, now, err := s.Memory.Upcoming(ctx, q)
	return rows, now.Add(ahead), err
}

func (s *steppingStore) Reschedule(ctx context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	changes = slices.Clone(changes)
	for i := range changes {
		changes[i].Delay += time.Duration(s.ahead.Load())
	}
	return s.Memory.Reschedule(ctx, changes)
}

// A steppingTable is the native queue of a steppingStore.
type steppingTable struct {
	store.QueueTable
	ahead *atomic.Int64
}

func (t steppingTable) Scheduled(ctx context.Context, q store.ScheduledQuery) ([]store.Row, time.Time, error) {
	ahead := time.Duration(t.ahead.Load())
	q.Within += ahead
	rows, now, err := t.QueueTable.Scheduled(ctx, q)
	return rows, now.Add(ahead), err
}

func (t steppingTable) Ready(ctx context.Context, q store.ReadyQuery) ([]store.Row, time.Time, error) {
	rows, now, err := t.QueueTable.Ready(ctx, q)
	return rows, now.Add(time.Duration(t.ahead.Load())), err
}

func (t steppingTable) Change(ctx context.Context, changes []store.Change) ([]store.Row, error) {
	changes = slices.Clone(changes)
	for i := range changes {
		changes[i].Delay += time.Duration(t.ahead.Load())
	}
	return t.QueueTable.Change(ctx, changes)
}

// An operatorsView is an offsetStore with the parts of a native queue that a retry reads.
type operatorsView struct {
	offsetStore
	store.Native
}

func newOperatorsView(m *storetest.Memory, ahead time.Duration) *operatorsView {
	s := &operatorsView{offsetStore: offsetStore{m, ahead}}
	store.Bind(&s.Native, s, offsetTable{store.TableOf(m), ahead})
	return s
}

// An offsetTable is the native queue of an operatorsView.
type offsetTable struct {
	store.QueueTable
	ahead time.Duration
}

func (t offsetTable) Find(ctx context.Context, ids []string) ([]store.Row, error) {
	rows, err := t.QueueTable.(store.Finder).Find(ctx, ids)
	return t.shifted(rows), err
}

func (t offsetTable) Held(ctx context.Context, q store.HeldQuery) ([]store.Row, time.Time, error) {
	rows, now, err := t.QueueTable.Held(ctx, q)
	return t.shifted(rows), now.Add(t.ahead), err
}

func (t offsetTable) shifted(rows []store.Row) []store.Row {
	for i, r := range rows {
		rows[i].Created = shift(r.Created, t.ahead)
		rows[i].Due = shift(r.Due, t.ahead)
		rows[i].StatusDue = shift(r.StatusDue, t.ahead)
	}
	return rows
}

func TestSetbackOfTheStoresClockIsLogged(t *testing.T) {
	withLinks(t, adapterPath, methodModel, 0, entity.Kind[tally]{}, func(t *testing.T, f *linkedFixture) {
		s := &steppingStore{Memory: f.store}
		f.kind.Store = s
		f.start(f.Add("n1"))

		s.ahead.Store(int64(time.Hour))
		elapse(5 * time.Second)
		f.wantLines(0, "set back")
		s.ahead.Store(0)
		elapse(5 * time.Second)
		f.wantLines(1, "WARN", "set back", "step=1h0m0s")
	})
}
