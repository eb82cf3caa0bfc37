package entity_test

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// These tests check the messages that leave their keys without a state.

// runJobs makes each deposit to a key other than "sum" a job, which leaves no state and deposits 1 there.
func (b *bank) runJobs(observe func(*accountTx)) {
	b.onDeposit.Store(new(func(tx *accountTx) error {
		if tx.Key() != "sum" {
			observe(tx)
			deposit.Send(tx, "sum", 1)
			*tx.State = account{}
		}
		return nil
	}))
}

func (b *bank) wantActiveEntities(want int) {
	b.t.Helper()
	got := 0
	for _, h := range b.hosts {
		got += h.Stats().Active
	}
	if got != want {
		b.t.Errorf("%d entities are active, want %d", got, want)
	}
}

// hasRecord reports whether the store has a version of key, with or without a state.
func (b *bank) hasRecord(key string) bool {
	b.t.Helper()
	r, err := b.store.Memory.Fetch(b.t.Context(), "account", key)
	if err != nil {
		b.t.Fatal(err)
	}
	return r.Version > 0
}

func TestStatelessJobsLeaveNothing(t *testing.T) {
	withPaths(t, 3, entity.Kind[account]{}, func(t *testing.T, b *bank, s *faultyStore) {
		const jobs = 30
		b.runJobs(func(*accountTx) {})
		for i := range jobs {
			b.enqueueEach(1, strconv.Itoa(i))
		}
		elapse(5 * time.Second)

		// Only "sum" stays active. The jobs leave no records either, except through the adapter.
		b.wantBalance("sum", jobs)
		b.wantActiveEntities(1)
		for i := range jobs {
			if got, want := b.hasRecord(strconv.Itoa(i)), s.adapted; got != want {
				t.Errorf("key %s has a record: got %t, want %t", strconv.Itoa(i), got, want)
			}
		}
	})
}

func TestStatelessKeyInRegularUse(t *testing.T) {
	withPaths(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank, s *faultyStore) {
		var ids sync.Map
		b.runJobs(func(tx *accountTx) {
			if _, repeated := ids.LoadOrStore(tx.ID(), true); repeated {
				t.Errorf("two runs have the ID %s", tx.ID())
			}
		})

		// A key that keeps getting jobs stays active, as "sum" does.
		for _, n := range []int{1, 1, 20} {
			b.enqueueEach(n, "job")
			elapse(time.Second)
		}
		b.wantActiveEntities(2)

		// The 23rd job commits once, although the reply to its commit is lost.
		s.failNext(loseReply)
		b.enqueueEach(1, "job")
		elapse(time.Minute)
		b.wantBalance("sum", 23)
		if got, want := b.hasRecord("job"), s.adapted; got != want {
			t.Errorf("the job left a record: got %t, want %t", got, want)
		}

		// The key can still get a state.
		b.onDeposit.Store(nil)
		b.enqueueEach(1, "job")
		elapse(time.Second)
		b.wantBalance("job", 1)
	})
}

// A host of an earlier release can deliver a message that the key's owner has taken too.
func TestStatelessJobRecognizesALateCopy(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var runs atomic.Int64
		b.runJobs(func(*accountTx) { runs.Add(1) })
		if err := deposit.EnqueueAt(t.Context(), b.store, "job", 1, time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		rows, _ := b.store.Delayed(t.Context(), "account", 1)
		elapse(5 * time.Second)
		b.wantActiveEntities(1)

		b.wantBalance("job", 0) // starts the entity
		node := b.Node("n1")
		owner, _ := route.NewRouter(node, "account").Placement().HostOf("job")
		inv := &protocol.Invocation{Request: []byte{1}, Message: rows[0].ID, Store: owner.Instance.StoreID}
		_, err := genserver.Call[[]byte](t.Context(), node.Kernel(), protocol.EntityServer("account", "job", ""), protocol.MethodPrefix+deposit.Name, inv)
		if err != nil || runs.Load() != 1 {
			t.Errorf("the copy returned %v, and the handler has run %d times, want once", err, runs.Load())
		}
	})
}

// An auditingStore is a wrapper that relies on the documented result of Commit.
type auditingStore struct {
	*storetest.Memory
	t *testing.T
}

func (s auditingStore) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	version, err := s.Memory.Commit(ctx, c)
	if err == nil && version <= c.Old {
		s.t.Errorf("the commit of key %s returned version %d, want more than %d", c.Key, version, c.Old)
	}
	return version, err
}

func TestStatelessJobHasAVersionInAWrapper(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.restart("n1", auditingStore{b.store.Memory, t})
		b.runJobs(func(*accountTx) {})
		b.enqueueEach(3, "job")
		elapse(5 * time.Second)
		b.wantBalance("sum", 3)
		if !b.hasRecord("job") {
			t.Error("the job left no record, want one")
		}
	})
}

func TestStatelessJobWithARequestID(t *testing.T) {
	withPaths(t, 1, entity.Kind[account]{KeepRequests: 5 * time.Minute}, func(t *testing.T, b *bank, s *faultyStore) {
		b.runJobs(func(*accountTx) {})
		send := func(key string) {
			if err := deposit.EnqueueWithID(t.Context(), b.store, key, "event", 1); err != nil {
				t.Fatal(err)
			}
			elapse(5 * time.Second)
		}
		s.failNext(loseReply)
		send("job")
		send("job")
		b.restart("n1", s)
		send("job")
		elapse(time.Minute)
		b.wantBalance("sum", 1)

		elapse(4 * time.Minute) // an alarm has just erased the ID
		b.wantActiveEntities(0)
		if purged, _, err := b.store.Memory.Purge(t.Context(), "account", "", time.Second); purged != 1 || err != nil {
			t.Errorf("Purge = %d, %v, want the job's record", purged, err)
		}
		send("job")
		b.wantBalance("sum", 2)
	})
}

func TestStatelessEntityWithInitStaysActive(t *testing.T) {
	k := entity.Kind[account]{Init: func(context.Context, *entity.Entity[account]) error { return nil }}
	withBank(t, 1, storeMode, k, func(t *testing.T, b *bank) {
		b.runJobs(func(*accountTx) {})
		b.enqueueEach(1, "job")
		elapse(5 * time.Second)
		b.wantActiveEntities(2)
		if b.hasRecord("job") {
			t.Error("the job left a record, want none")
		}
	})
}
