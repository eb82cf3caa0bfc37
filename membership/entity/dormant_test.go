package entity_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// These tests cover the records that a host keeps of its dormant keys.

// A dormantBank is a bank whose account "key" has a balance of 5, and has just become dormant.
type dormantBank struct {
	*bank
	silent atomic.Bool  // the store replies to nothing
	reads  atomic.Int64 // of the account
	runs   atomic.Int64 // of deposit, since the account became dormant
}

// intercept is the hook of the bank's store.
func (b *dormantBank) intercept(ctx context.Context, op storeOp, run func() error) error {
	if op.name == opFetch && op.key == "key" {
		b.reads.Add(1)
	}
	if b.silent.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return run()
}

func withDormantBank(t *testing.T, k entity.Kind[account], test func(t *testing.T, b *dormantBank)) {
	k.Idle = time.Second
	withBank(t, 1, storeMode, k, func(t *testing.T, bank *bank) {
		b := &dormantBank{bank: bank}
		b.store.around(b.intercept)
		b.addMember("n2") // for the operator, and as a second caller
		b.onDeposit.Store(new(func(*accountTx) error {
			b.runs.Add(1)
			return nil
		}))
		b.deposit("key", 5, 5)
		b.awaitDormancy()
		test(t, b)
	})
}

// addMember adds a member that hosts nothing.
func (b *dormantBank) addMember(id string) {
	b.t.Helper()
	if err := b.Add(id).Meet(b.t.Context(), b.Node("n1").Addr()); err != nil {
		b.t.Fatal(err)
	}
	b.WaitAgree()
}

// awaitDormancy waits until no entity is active, and resets the counts.
func (b *dormantBank) awaitDormancy() {
	b.t.Helper()
	elapse(10 * time.Second)
	if n := b.hosts["n1"].Stats().Active; n != 0 {
		b.t.Fatalf("%d entities are still active", n)
	}
	b.reads.Store(0)
	b.runs.Store(0)
}

// wantCounts checks the reads of the store and the runs of deposit since awaitDormancy.
func (b *dormantBank) wantCounts(reads, runs int64) {
	b.t.Helper()
	if gotReads, gotRuns := b.reads.Load(), b.runs.Load(); gotReads != reads || gotRuns != runs {
		b.t.Errorf("got %d reads and %d runs, want %d and %d", gotReads, gotRuns, reads, runs)
	}
}

// overwrite replaces the state without the host's knowledge, as a host beyond a partition would. A nil
// state deletes the key.
func (b *dormantBank) overwrite(a *account) {
	b.t.Helper()
	ctx := b.t.Context()
	r, err := b.store.Memory.Fetch(ctx, "account", "key")
	c := entity.Commit{Kind: "account", Key: "key", Old: r.Version, Meta: r.Meta}
	if a != nil && err == nil {
		c.State, err = wire.AppendBody(nil, a, nil)
	}
	if err == nil {
		_, err = b.store.Memory.Commit(ctx, c)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

func TestCallToADormantKeyOnlyWrites(t *testing.T) {
	withDormantBank(t, entity.Kind[account]{}, func(t *testing.T, b *dormantBank) {
		for want := 6; want < 9; want++ { // the balance starts at 5
			before := b.store.commits.Load()
			b.deposit("key", 1, want)
			b.wantCounts(0, 1) // no read, one run
			if n := b.store.commits.Load() - before; n != 1 {
				t.Errorf("got %d commits, want 1", n)
			}
			b.awaitDormancy()
		}
	})
}

// The host remembers a balance of 5 for a dormant key, but another process has stored 100. Every
// use of the key must build on the 100.
func TestStaleDormantRecordReachesNoCaller(t *testing.T) {
	tests := map[string]func(b *dormantBank){
		"write":     func(b *dormantBank) { b.deposit("key", 1, 101) },
		"failure":   func(b *dormantBank) { b.deposit("key", -50, 50) }, // overdraws the old balance
		"no change": func(b *dormantBank) { b.deposit("key", 0, 100) },
		"view":      func(b *dormantBank) { b.wantBalance("key", 100) },
		"view behind a write": func(b *dormantBank) {
			b.store.delay = time.Second
			var all sync.WaitGroup
			all.Go(func() { b.deposit("key", 0, 100) })
			all.Go(func() { b.wantBalance("key", 100) })
			all.Wait()
			b.store.delay = 0
		},
		"view after a call that ran no handler": func(b *dormantBank) {
			mistyped := entity.Method[string, int](deposit)
			if _, err := mistyped.Call(b.t.Context(), b.Node("n1"), "key", "x"); !errors.Is(err, transport.ErrBadRequest) {
				b.t.Errorf("got error %v, want ErrBadRequest", err)
			}
			b.wantBalance("key", 100)
			b.wantCounts(1, 0)
			if n := b.hosts["n1"].Stats().Conflicts; n != 0 {
				b.t.Errorf("the view ran on the unconfirmed state: %d conflicts", n)
			}
		},
		"message": func(b *dormantBank) {
			b.deposit("payer", 1, 1)
			b.runs.Store(0)
			if _, err := pay.Call(b.t.Context(), b.Node("n1"), "payer", payment{"key", 1}); err != nil {
				b.t.Fatal(err)
			}
			elapse(500 * time.Millisecond)
			b.wantCounts(1, 1)
			b.wantBalance("key", 101)
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			withDormantBank(t, entity.Kind[account]{}, func(t *testing.T, b *dormantBank) {
				b.overwrite(&account{Balance: 100})
				test(b)
			})
		})
	}
}

func TestDormantRecordDoesNotUndoADeletion(t *testing.T) {
	deletions := map[string]func(b *dormantBank) error{
		"by another host": func(b *dormantBank) error {
			b.overwrite(nil)
			return nil
		},
		"by an operator": func(b *dormantBank) error {
			_, err := b.admin().Delete(b.t.Context(), "account", "key")
			return err
		},
		"by a method": func(b *dormantBank) error {
			_, err := b.run("key", func(_ context.Context, tx *accountTx) ([]byte, error) {
				tx.Delete()
				return nil, nil
			})
			return err
		},
	}

	for name, remove := range deletions {
		t.Run(name, func(t *testing.T) {
			withDormantBank(t, entity.Kind[account]{}, func(t *testing.T, b *dormantBank) {
				if err := remove(b); err != nil {
					t.Fatal(err)
				}
				b.awaitDormancy()

				// The key starts from zero, and not from the balance of 5 that the host remembered.
				b.deposit("key", 1, 1)
			})
		})
	}
}

// Whenever the host can know that a second run is likely or costly, it reads the state first.
func TestDormantRecordIsNotUsed(t *testing.T) {
	tests := map[string]struct {
		kind   entity.Kind[account]
		change func(b *dormantBank)
	}{
		"after an operator's set": {change: func(b *dormantBank) { b.set("key", account{Balance: 100}) }},
		"after a change of the hosts": {change: func(b *dormantBank) {
			b.start(b.Node("n2"))
			elapse(time.Second)
			b.overwrite(&account{Balance: 100})
			b.drain("n2")
		}},
		"once it is old": {change: func(b *dormantBank) {
			b.overwrite(&account{Balance: 100})
			elapse(10 * time.Minute)
		}},
		"by slow handlers": {
			kind:   entity.Kind[account]{Timeout: time.Hour},
			change: func(b *dormantBank) { b.overwrite(&account{Balance: 100}) },
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			withDormantBank(t, tt.kind, func(t *testing.T, b *dormantBank) {
				tt.change(b)
				b.awaitDormancy()
				b.deposit("key", 1, 101)
				b.wantCounts(1, 1)
			})
		})
	}
}

func TestDormantRecordKeepsTheAlarm(t *testing.T) {
	withDormantBank(t, entity.Kind[account]{}, func(t *testing.T, b *dormantBank) {
		// A deposit builds on the remembered record, with no read and one run. It must keep the
		// alarm.
		b.remind("key", time.Minute)
		b.awaitDormancy()
		b.deposit("key", 1, 6)
		b.wantCounts(0, 1)

		// After the alarm has run, the next such deposit must not bring it back.
		elapse(time.Minute)
		b.awaitDormancy()
		b.deposit("key", 1, 7+alarmCredit)
		b.wantCounts(0, 1)
		elapse(time.Hour)
		b.wantBalance("key", 7+alarmCredit)
	})
}

func TestStaleDormantRecordDoesNotCancelAnAlarm(t *testing.T) {
	withDormantBank(t, entity.Kind[account]{}, func(t *testing.T, b *dormantBank) {
		b.overwrite(&account{Balance: 100, Due: time.Now().Add(time.Minute)})
		b.deposit("key", 1, 101)
		elapse(2 * time.Minute)
		b.wantBalance("key", 101+alarmCredit)
	})
}

func TestDormantRecordKeepsTheReceipts(t *testing.T) {
	withDormantBank(t, entity.Kind[account]{}, func(t *testing.T, b *dormantBank) {
		// A write from the record must carry the receipts of other callers along.
		b.deposit("key", 1, 6)
		b.awaitDormancy()
		before, _ := b.store.Memory.Fetch(t.Context(), "account", "key")
		if got, err := deposit.Call(t.Context(), b.Node("n2"), "key", 1); got != 7 || err != nil {
			t.Fatalf("deposit from n2 = %d, %v, want 7", got, err)
		}
		b.wantCounts(0, 1)
		after, _ := b.store.Memory.Fetch(t.Context(), "account", "key")
		if len(after.Meta) < len(before.Meta)+16 { // a session has a client's ID and two times
			t.Errorf("the metadata grew from %d to only %d bytes", len(before.Meta), len(after.Meta))
		}

		b.awaitDormancy()
		b.store.failNext(loseReply)
		b.deposit("key", 1, 8)
		b.wantCounts(1, 1)
	})
}

// The state of the activation was never stored, although it has the stored version.
func TestFailedWriteLeavesNoDormantRecord(t *testing.T) {
	withDormantBank(t, entity.Kind[account]{}, func(t *testing.T, b *dormantBank) {
		b.store.failNext(func(func() error) error {
			elapse(2 * time.Second)
			return entity.ErrStore
		})
		if _, err := deposit.Call(b.within(time.Second), b.Node("n1"), "key", 100); err == nil {
			t.Fatal("the deposit succeeded")
		}
		b.awaitDormancy()
		b.deposit("key", 1, 6)
	})
}

// A write to a silent store has an unknown outcome. A read fails cleanly, and its error names the cause.
func TestDormantRecordIsNotUsedWhileTheStoreIsSilent(t *testing.T) {
	withDormantBank(t, entity.Kind[account]{}, func(t *testing.T, b *dormantBank) {
		b.silent.Store(true)
		defer b.silent.Store(false)
		if _, err := deposit.Call(b.within(2*time.Second), b.Node("n1"), "other", 1); err == nil {
			t.Fatal("a call has succeeded on a silent store")
		}

		_, err := deposit.Call(b.within(2*time.Second), b.Node("n1"), "key", 1)
		if !errors.Is(err, entity.ErrStore) || errors.Is(err, entity.ErrUnknownOutcome) {
			t.Errorf("got error %v, want ErrStore", err)
		}
	})
}

// The same holds for an active key, once a probe has failed.
func TestActiveKeyIsReadFirstWhileTheStoreIsDown(t *testing.T) {
	withDormantBank(t, entity.Kind[account]{}, func(t *testing.T, b *dormantBank) {
		b.kind.Idle = time.Hour
		b.restart("n1", b.store)
		b.deposit("key", 1, 6)
		b.silent.Store(true)
		defer b.silent.Store(false)
		if _, err := deposit.Call(b.within(2*time.Second), b.Node("n1"), "other", 1); err == nil {
			t.Fatal("a call has succeeded on a silent store")
		}
		elapse(10 * time.Second)

		_, err := deposit.Call(b.within(2*time.Second), b.Node("n1"), "key", 1)
		if !errors.Is(err, entity.ErrStore) || errors.Is(err, entity.ErrUnknownOutcome) {
			t.Errorf("got error %v, want ErrStore", err)
		}
	})
}
