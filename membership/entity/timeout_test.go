package entity_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// longJob returns the duration of a handler that outlasts every default limit.
func longJob() time.Duration { return testenv.Size(6*time.Minute, time.Hour, time.Hour) }

// limitedTo returns k with a Timeout.
func limitedTo(k entity.Kind[account], d time.Duration) entity.Kind[account] {
	k.Timeout = d
	return k
}

// wantText checks that err has each of the phrases.
func wantText(t *testing.T, err error, phrases ...string) {
	t.Helper()
	for _, phrase := range phrases {
		if err == nil || !strings.Contains(err.Error(), phrase) {
			t.Errorf("got the error %v, want one with %q", err, phrase)
		}
	}
}

// lastDeliveryError returns the error that an operator sees for the only row of the queue.
func (b *bank) lastDeliveryError() error {
	b.t.Helper()
	node := b.Node("n1")
	q, err := entity.Admin{Kernel: node.Kernel(), Node: node.ID()}.Pending(b.t.Context(), "account", 10)
	if err != nil || len(q) != 1 {
		b.t.Fatalf("Pending = %+v, %v, want one row", q, err)
	}
	return errors.New(q[0].Error)
}

// A job runs on n3 for longer than every default limit, but within Kind.Timeout. A graceful restart
// of a host must neither kill nor repeat it.
func TestLongHandlerRunsOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	job := longJob()
	starts := map[string]func(b *bank, key string){
		"message": func(b *bank, key string) {
			b.change(b.keyOf("n2"), func(tx *accountTx) { slowDeposit.Send(tx, key, job) })
		},
		"call without a deadline": func(b *bank, key string) {
			node := b.Node("n1")
			go func() {
				if _, err := slowDeposit.Call(b.t.Context(), node, key, job); err != nil {
					b.t.Error(err)
				}
			}()
		},
	}

	restart := func(id string) func(*bank) {
		return func(b *bank) {
			if err := b.hosts[id].Drain(b.within(2 * job)); err != nil {
				b.t.Error(err)
			}
			b.hosts[id].Close()
			b.start(b.Node(id))
		}
	}
	events := map[string]func(*bank){
		"restart of the owner":  restart("n3"),
		"restart of the sender": restart("n2"),
	}

	for what, start := range starts {
		for during, event := range events {
			t.Run(what+"/"+during, func(t *testing.T) {
				var runs atomic.Int64
				withBanks(t, 3, limitedTo(slowAccounts(&runs), job+time.Minute), func(t *testing.T, b *bank) {
					runs.Store(0)
					key := b.keyOf("n3")
					start(b, key)
					done := time.After(job + 10*time.Second)
					elapse(10 * time.Second)
					event(b)
					<-done

					b.wantBalance(key, 1)
					if killed := b.hosts["n3"].Stats().Killed; runs.Load() != 1 || killed != 0 {
						t.Errorf("%d runs and %d kills, want 1 and 0", runs.Load(), killed)
					}
				})
			})
		}
	}
}

func TestLongAlarmRunsOnceThroughAJoin(t *testing.T) {
	job := longJob()
	withBanks(t, 2, entity.Kind[account]{Timeout: 2 * job}, func(t *testing.T, b *bank) {
		var runs atomic.Int64
		b.onAlarm.Store(new(func(*accountTx) error { runs.Add(1); elapse(job); return nil }))
		key := b.keyOf("n2")
		b.drain("n2")
		b.remind(key, time.Second)
		elapse(10 * time.Second)
		if err := b.hosts["n2"].Resume(t.Context()); err != nil {
			t.Fatal(err)
		}
		elapse(job + 10*time.Second)
		b.wantBalance(key, alarmCredit)
		if runs.Load() != 1 {
			t.Errorf("the alarm ran %d times, want once", runs.Load())
		}
	})
}

func TestDeadlineOfAnOperatorsDrainKillsNoHandler(t *testing.T) {
	var runs atomic.Int64
	withBanks(t, 2, limitedTo(slowAccounts(&runs), time.Hour), func(t *testing.T, b *bank) {
		runs.Store(0)
		key := b.keyOf("n2")
		b.change(b.keyOf("n1"), func(tx *accountTx) { slowDeposit.Send(tx, key, time.Minute) })
		elapse(time.Second)
		wantText(t, membership.Operator{Kernel: b.Node("n1").Kernel(), Node: "n2"}.Drain(b.within(20*time.Second)), "1 state left")
		elapse(time.Minute)
		b.wantBalance(key, 1)
		if runs.Load() != 1 {
			t.Errorf("the handler ran %d times, want once", runs.Load())
		}
	})
}

func TestStoredMessageOutlivesItsSender(t *testing.T) {
	var runs atomic.Int64
	withBank(t, 2, storeMode, limitedTo(slowAccounts(&runs), time.Hour), func(t *testing.T, b *bank) {
		key := b.keyOf("n1")
		b.change(b.keyOf("n2"), func(tx *accountTx) { slowDeposit.Send(tx, key, 2*time.Minute) })
		elapse(10 * time.Second)
		b.Kill("n2")
		elapse(2 * time.Minute)
		b.wantBalance(key, 1)
		if runs.Load() != 1 {
			t.Errorf("the handler ran %d times, want once", runs.Load())
		}
	})
}

// Each handler outlasts one time limit. The error must name the setting, and its value.
func TestErrorNamesTheLimit(t *testing.T) {
	t.Run("CallTimeout", func(t *testing.T) {
		withBanks(t, 2, slowAccounts(new(atomic.Int64)), func(t *testing.T, b *bank) {
			for _, owner := range []string{"n1", "n2"} {
				_, err := slowDeposit.Call(t.Context(), b.Node("n1"), b.keyOf(owner), 6*time.Second)
				wantText(t, err, "Config.CallTimeout of 5s", "Kind.Timeout")
			}
		})
	})

	t.Run("Timeout of a call", func(t *testing.T) {
		withBanks(t, 2, limitedTo(slowAccounts(new(atomic.Int64)), 20*time.Second), func(t *testing.T, b *bank) {
			for _, ctx := range []context.Context{t.Context(), b.within(time.Hour)} {
				_, err := slowDeposit.Call(ctx, b.Node("n1"), b.keyOf("n2"), time.Minute)
				wantText(t, err, "Kind.Timeout of 20s")
			}
		})
	})

	t.Run("Timeout of a message", func(t *testing.T) {
		withBanks(t, 1, slowAccounts(new(atomic.Int64)), func(t *testing.T, b *bank) {
			b.change("a", func(tx *accountTx) { slowDeposit.Send(tx, "b", time.Hour) })
			elapse(90 * time.Second)
			wantText(t, b.lastDeliveryError(), "Kind.Timeout of 1m0s")
		})
	})

	t.Run("Init", func(t *testing.T) {
		withFixture(t, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
			_, err := f.call("n1", f.keysOf("n2", 1)[0], "sleep", 6000)
			wantText(t, err, "Config.CallTimeout of 5s")
			elapse(time.Minute)
		})
	})
}

func TestInitHandlerFollowsTimeout(t *testing.T) {
	withFixture(t, 2, entity.Kind[tally]{Timeout: time.Minute}, func(t *testing.T, f *fixture) {
		for range 2 { // dormant, and then active
			if _, err := f.call("n1", f.keysOf("n2", 1)[0], "sleep", 50_000); err != nil {
				t.Error(err)
			}
		}
	})
}

// A handler that ignores its context is killed 12 to 15 seconds after its start.
var impatient = entity.Kind[account]{Timeout: 2 * time.Second, HangTimeout: 10 * time.Second}

func TestKilledMessageRunsAgainAfterItsHandlerReturns(t *testing.T) {
	withBanks(t, 1, impatient, func(t *testing.T, b *bank) {
		var runs atomic.Int64
		b.onDeposit.Store(new(func(*accountTx) error {
			if runs.Add(1) == 1 {
				elapse(4 * time.Minute)
			}
			return nil
		}))
		b.change("a", func(tx *accountTx) { deposit.Send(tx, "b", 5) })
		elapse(4*time.Minute - time.Second)
		if runs.Load() != 1 {
			t.Errorf("%d runs while the first is going, want 1", runs.Load())
		}
		wantText(t, b.lastDeliveryError(), "has not returned yet")
		b.wantBalance("b", 0) // the key itself is free
		elapse(5 * time.Minute)
		b.wantBalance("b", 5)
	})
}

func TestBlockedRunsDoNotPileUp(t *testing.T) {
	withBanks(t, 1, impatient, func(t *testing.T, b *bank) {
		var runs atomic.Int64
		b.onAlarm.Store(new(func(*accountTx) error { runs.Add(1); <-t.Context().Done(); return nil }))
		b.remind("a", time.Second)
		elapse(30 * time.Minute)
		if runs.Load() != 2 {
			t.Errorf("got %d runs, want the first, and one more once that seems blocked permanently", runs.Load())
		}
	})
}

func TestMessageThatADrainKillsRunsAtTheNextOwner(t *testing.T) {
	var runs atomic.Int64
	withBanks(t, 2, limitedTo(slowAccounts(&runs), time.Hour), func(t *testing.T, b *bank) {
		runs.Store(0)
		key := b.keyOf("n2")
		b.change(b.keyOf("n1"), func(tx *accountTx) { slowDeposit.Send(tx, key, 5*time.Minute) })
		elapse(3 * time.Minute) // longer than a key remembers its callers
		b.drain("n2")
		elapse(6 * time.Minute)
		b.wantBalance(key, 1)
		if runs.Load() != 2 {
			t.Errorf("the handler ran %d times, want twice", runs.Load())
		}
	})
}

// operatorChanges leave a key with a balance of 0.
var operatorChanges = map[string]func(ctx context.Context, a entity.Admin, key string) error{
	"delete": func(ctx context.Context, a entity.Admin, key string) error {
		_, err := a.Delete(ctx, "account", key)
		return err
	},
	"set": func(ctx context.Context, a entity.Admin, key string) error {
		return a.Set(ctx, "account", key, account{})
	},
}

func TestOperatorCancelsAStuckHandler(t *testing.T) {
	for name, change := range operatorChanges {
		t.Run(name, func(t *testing.T) {
			withBanks(t, 1, entity.Kind[account]{Timeout: time.Hour}, func(t *testing.T, b *bank) {
				b.onAlarm.Store(new(func(*accountTx) error { elapse(time.Minute); return nil }))
				b.remind("a", time.Second)
				elapse(2 * time.Second)
				if err := change(b.within(5*time.Second), b.operator("n1"), "a"); err != nil {
					t.Error(err)
				}
				elapse(2 * time.Minute)
				b.wantBalance("a", 0)
			})
		})
	}
}

func TestOperatorCancelsAStuckHandlerOfAMovingKey(t *testing.T) {
	for name, change := range operatorChanges {
		t.Run(name, func(t *testing.T) {
			withBanks(t, 2, entity.Kind[account]{Timeout: time.Hour}, func(t *testing.T, b *bank) {
				key := b.keyOf("n2")
				b.onAlarm.Store(new(func(*accountTx) error { elapse(time.Minute); return nil }))
				b.remind(key, time.Second)
				elapse(2 * time.Second)
				old := b.hosts["n2"]
				go old.Drain(b.within(time.Hour))
				elapse(10 * time.Second)

				limit := time.After(5 * time.Second)
				if err := change(b.within(5*time.Second), b.operator("n1"), key); err != nil {
					t.Error(err)
				}
				<-limit
				if killed := old.Stats().Killed; killed != 1 {
					t.Errorf("the previous owner has killed %d handlers, want 1", killed)
				}
				elapse(2 * time.Minute)
				b.wantBalance(key, 0)
			})
		})
	}
}

func TestInvalidTimeoutIsRefused(t *testing.T) {
	withBank(t, 1, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		for _, d := range []time.Duration{-1, 31 * 24 * time.Hour} {
			_, err := entity.Start(t.Context(), b.Node("n1"), limitedTo(b.kind, d))
			wantText(t, err, "Timeout", entity.ErrConfig.Error())
		}
	})
}
