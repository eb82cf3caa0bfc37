package entity_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
)

// These tests check that no handler starts from a state that its host has a reason to doubt.

func TestSeparatedReplicasRunSuccessiveCallsOnce(t *testing.T) {
	const calls = 12
	for name, gap := range map[string]time.Duration{"back to back": 0, "active": time.Second, "dormant": 20 * time.Second} {
		t.Run(name, func(t *testing.T) {
			withSeparated(t, entity.Kind[account]{Idle: 5 * time.Second}, func(t *testing.T, b *bank) {
				var j journal
				b.onDeposit.Store(j.hook(0, nil))
				for i := range calls {
					node := b.Nodes()[i%3]
					// The check of a view is in flight, which must not count as an update of a hot key.
					if i >= calls/2 {
						go balance.Call(t.Context(), node, "k", struct{}{})
						elapse(time.Microsecond)
					}
					testenv.Must(deposit.Call(t.Context(), node, "k", 1))
					elapse(gap)
				}
				j.wantFirstAttempts(t, calls)
			})
		})
	}
}

func TestHotKeyBatchesAtASeparatedReplica(t *testing.T) {
	const callers, each = 50, 10
	for name, amount := range map[string]int{"changes": 1, "no changes": 0} {
		t.Run(name, func(t *testing.T) {
			withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				b.deposit("k", 1, 1)
				node, before := b.Node("n1"), b.store.operations.Load()
				var calls sync.WaitGroup
				for range callers {
					calls.Go(func() {
						for range each {
							testenv.Must(deposit.Call(t.Context(), node, "k", amount))
						}
					})
				}
				calls.Wait()
				if got, limit := b.store.operations.Load()-before, int64(callers*each/8); got > limit {
					t.Errorf("got %d statements, want at most %d", got, limit)
				}
			})
		})
	}
}

// n2 and n3 update the key after n1, whose cached state is then stale. n1 must reload it even after
// the separation has ended. Otherwise its commit would conflict, and the handler would run twice.
func TestLastReplicaDoubtsTheStatesOfItsSeparation(t *testing.T) {
	for name, gap := range map[string]time.Duration{"active": time.Second, "dormant": 20 * time.Second} {
		t.Run(name, func(t *testing.T) {
			withSeparated(t, entity.Kind[account]{Idle: 5 * time.Second}, func(t *testing.T, b *bank) {
				b.updateThroughAll("k", 3, 100*time.Millisecond)
				sibling.Of(b.Node("n1")).ReportRegistry(nil, nil) // the other instances have deregistered
				elapse(gap)

				var j journal
				b.onDeposit.Store(j.hook(0, nil))
				b.deposit("k", 1, 4)
				j.wantFirstAttempts(t, 1)
			})
		})
	}
}

// The standby has the messages, but not the commits that have consumed them.
func TestMessagesRunAgainAfterAFailoverToALaggingStandby(t *testing.T) {
	withPaths(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank, _ *faultyStore) {
		ctx, db := t.Context(), b.store.Memory
		b.deposit("k", 1, 1)
		var j journal
		b.onDeposit.Store(j.hook(100*time.Millisecond, nil))
		b.pause()
		b.enqueueEach(3, "k")
		b.succeed(deposit.Enqueue(ctx, db, "stateless", 0))

		records, _, recordsErr := db.ReadRecords(ctx, "")
		queue, _, queueErr := db.ReadQueue(ctx, "")
		b.succeed(errors.Join(recordsErr, queueErr))
		records = slices.DeleteFunc(records, func(r entity.StoredRecord) bool { return r.Kind == ownKind })
		standby := entity.Rows{Records: records, Queue: queue}
		b.resume()
		elapse(2 * time.Second)
		j.wantFirstAttempts(t, 4)

		b.succeed(db.DeleteRows(ctx, standby))
		b.succeed(db.WriteRows(ctx, standby))
		elapse(15 * time.Second)
		b.queuedRows(0)
		j.wantFirstAttempts(t, 8)
		b.wantBalance("k", 4)
	})
}
