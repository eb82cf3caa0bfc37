package entity_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// These tests check that handlers which get in each other's way are not repeated without bound.

func TestCallThatKeepsConflictingBacksOff(t *testing.T) {
	for name, tt := range map[string]struct {
		work, deadline time.Duration
		mostRuns       int
	}{
		"brief":       {20 * time.Millisecond, 10 * time.Second, 14},
		"slow":        {300 * time.Millisecond, 30 * time.Second, 10},
		"no deadline": {time.Second, 0, 11},
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				key := b.keyOf("n2")
				b.deposit(key, 1, 1)
				var j journal
				b.onDeposit.Store(new(func(tx *accountTx) error { // another process writes the key during each run
					r, err := b.store.Fetch(t.Context(), "account", key)
					if err == nil {
						_, err = b.store.Commit(t.Context(), entity.Commit{Kind: "account", Key: key, Old: r.Version, State: r.State, Meta: r.Meta})
					}
					return (*j.hook(tt.work, err))(tx)
				}))

				ctx := t.Context()
				if tt.deadline > 0 {
					ctx = b.within(tt.deadline)
				}
				_, err := deposit.Call(ctx, b.Node("n1"), key, 1)
				if !errors.Is(err, entity.ErrConflict) || !strings.Contains(err.Error(), "another process keeps writing the key") {
					t.Errorf("got error %v, want an ErrConflict that names the other writer", err)
				}
				if runs := len(j.all()); runs < 5 || runs > tt.mostRuns {
					t.Errorf("got %d runs, want 5 to %d", runs, tt.mostRuns)
				}
			})
		})
	}
}

func TestJobsThatReadEachOtherMakeProgress(t *testing.T) {
	const each, timeout = 3, 10 * time.Second
	withPaths(t, 1, entity.Kind[account]{Timeout: timeout}, func(t *testing.T, b *bank, _ *faultyStore) {
		other := map[string]string{"a": "b", "b": "a"}
		b.scripts.Store(script("read"), func(ctx context.Context, tx *accountTx) ([]byte, error) {
			elapse(50 * time.Millisecond)
			_, err := balance.Call(ctx, tx.Node(), other[tx.Key()], struct{}{})
			if err != nil && !strings.Contains(err.Error(), "read each other's keys") {
				t.Errorf("got error %v, want one that names the deadlock", err)
			}
			return nil, err
		})
		for range each {
			for key := range other {
				b.succeed(runScript.Enqueue(t.Context(), b.store, key, "read"))
			}
		}

		// Each deadlock lets one job through. The rest of the time is for the backoffs.
		elapse(2*each*timeout + time.Minute)
		b.queuedRows(0)
	})
}

func TestRetryLeavesARunningRowAlone(t *testing.T) {
	withSeparated(t, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(20*time.Second, nil))
		b.enqueueEach(1, "k")
		elapse(time.Second)
		id := b.queuedRows(1)[0].ID

		// While the handler runs, retry its row through the store and through a host in turn. If
		// that ended the lease, another instance would run the row too.
		retries := []func(context.Context, string, string) (bool, error){
			entity.StoreAdmin{Store: b.kind.Store}.Retry, b.operator("n1").Retry,
		}
		for i := range 12 {
			if found, err := retries[i%2](t.Context(), "account", id); !found || err != nil {
				t.Errorf("Retry = %t, %v, want true", found, err)
			}
			if n := b.leasedRows(); n != 1 {
				t.Fatalf("got %d leases after the retry, want 1", n)
			}
			elapse(1100 * time.Millisecond)
		}
		elapse(10 * time.Second)
		j.wantFirstAttempts(t, 1)
	})
}
