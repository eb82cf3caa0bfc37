package entity_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// failByKey makes every message and alarm fail with an error that names its key.
func (b *bank) failByKey() {
	hook := new(func(tx *accountTx) error { return errors.New("no paper for " + tx.Key()) })
	b.onDeposit.Store(hook)
	b.onAlarm.Store(hook)
}

func (b *bank) wantParkedErrors(count int) {
	b.t.Helper()
	rows := b.parkedRows("account")
	if len(rows) != count {
		b.t.Fatalf("got %d parked rows, want %d", len(rows), count)
	}
	for _, p := range rows {
		if !strings.HasSuffix(p.Error, "no paper for "+p.Key) {
			b.t.Fatalf("got the error %q for the key %s", p.Error, p.Key)
		}
	}
}

// closeHosts ends all hosts without a drain.
func (b *bank) closeHosts() {
	for _, h := range b.hosts {
		h.Close()
	}
	elapse(2 * time.Second)
}

func TestParkedErrorsOutlastAllHostsAndACopy(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{MaxAttempts: 2}, func(t *testing.T, b *bank) {
		b.failByKey()
		b.spread(50)
		b.remind("alarm", time.Second)
		elapse(30 * time.Second)
		b.closeHosts()
		to := storetest.NewMemory()
		if _, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: b.store.Memory, To: to}); err != nil {
			t.Fatal(err)
		}
		b.restart("n1", to)
		elapse(30 * time.Second)
		b.wantParkedErrors(51)

		// An error may name a customer, so it must not outlive its row.
		b.onDeposit.Store(nil)
		b.onAlarm.Store(nil)
		if _, err := b.operator("n1").RetryAll(t.Context(), "account"); err != nil {
			t.Fatal(err)
		}
		elapse(30 * time.Second)
		records, _, err := to.Scan(t.Context(), "$store", "", 1000)
		if err != nil || len(records) == 0 {
			t.Fatalf("Scan = %v, %v", records, err)
		}
		for _, r := range records {
			if strings.Contains(string(r.State), "no paper") {
				t.Errorf("the record %s still has an error", r.Key)
			}
		}
	})
}

func TestErrorsAreListedBehindANewWrapper(t *testing.T) {
	type hiding struct {
		entity.LeaseStore
		entity.QueueAdmin
	}
	wrappers := map[string]func(*storetest.Memory) entity.Store{
		"embeds the store": func(m *storetest.Memory) entity.Store { return &translatingStore{Memory: m} },
		"hides the store":  func(m *storetest.Memory) entity.Store { return hiding{m, m} },
	}
	for name, wrap := range wrappers {
		t.Run(name, func(t *testing.T) {
			withBank(t, 1, storeMode, entity.Kind[account]{MaxAttempts: 2}, func(t *testing.T, b *bank) {
				b.failByKey()
				b.spread(3)
				b.remind("alarm", time.Second)
				elapse(30 * time.Second)
				b.closeHosts()
				b.restart("n1", wrap(b.store.Memory))
				b.wantParkedErrors(4)

				// The adapter cannot clear the column, whose error must not hide a later one.
				hook := new(func(*accountTx) error { return errors.New("no ink") })
				b.onDeposit.Store(hook)
				b.onAlarm.Store(hook)
				if _, err := b.operator("n1").RetryAll(t.Context(), "account"); err != nil {
					t.Fatal(err)
				}
				elapse(30 * time.Second)
				for _, p := range b.queuedRows(4) {
					if !strings.HasSuffix(p.Error, "no ink") {
						t.Errorf("got the error %q for the key %s, want the later one", p.Error, p.Key)
					}
				}
			})
		})
	}
}

// The sender makes the only attempt, and the host that parks the row never sees its error.
func TestParkedErrorOfAnotherKindsAttemptIsKept(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank) {
		b.failByKey()
		b.addSender()("dst")
		elapse(30 * time.Second)
		b.wantParkedErrors(1)
	})
}

func TestParkedErrorsReachASlowAndFailingStore(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{MaxAttempts: 2}, func(t *testing.T, b *bank) {
		// A write of the hosts' error records takes 5 seconds, and fails during the first 30.
		repaired := time.Now().Add(30 * time.Second)
		slow := b.store.link().before(opCommit, func(_ context.Context, op storeOp) error {
			if !strings.HasPrefix(op.key, "errors/") {
				return nil
			}
			elapse(5 * time.Second)
			if time.Now().Before(repaired) {
				return errors.New("disk is full")
			}
			return nil
		})
		b.restart("n1", slow)
		b.restart("n2", slow)

		b.failByKey()
		b.spread(20)
		elapse(5 * time.Minute)

		// A new host can know the errors only from the store.
		b.closeHosts()
		b.restart("n1", b.store)
		b.wantParkedErrors(20)
	})
}

func TestErrorsFollowADrain(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{MaxAttempts: 2}, func(t *testing.T, b *bank) {
		b.failByKey()
		key := b.keyOf("n2")
		b.flood(key, "dst", 1)
		b.remind(key, time.Second)
		elapse(10 * time.Second)
		b.drain("n2")
		b.hosts["n2"].Close()
		elapse(10 * time.Second)
		b.wantParkedErrors(2)
	})
}

func TestLongRetryAfterIsNotStuckAndHidesNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	for _, batches := range []int{0, 1, 11} { // the last has more rows than a measurement reads
		t.Run(strconv.Itoa(batches), func(t *testing.T) {
			withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				hook := new(func(tx *accountTx) error {
					if tx.Key() == "broken" {
						return errOverdrawn
					}
					return entity.RetryAfter(30 * time.Minute)
				})
				b.onDeposit.Store(hook)
				b.onAlarm.Store(hook)
				key := b.keyOf("n2")
				b.flood(key, "dst", 1)
				b.remind(key, time.Second)
				for range batches {
					b.spread(100)
				}
				elapse(30 * time.Second)
				b.drain("n2")
				elapse(30 * time.Second)
				if s := b.hosts["n1"].Stats(); s.Messages != 1+100*batches || s.LateAlarms != 1 || s.OldestMessage+s.OldestAlarm != 0 {
					t.Errorf("got %+v, want the postponed rows without an age", s)
				}
				if rows, err := b.operator("n1").Pending(t.Context(), "account", 1); err != nil || !rows[0].Postponed {
					t.Errorf("Pending = %+v, %v, want a postponed row", rows, err)
				}

				b.flood("src", "broken", 1)
				b.remind("broken", time.Second)
				elapse(40 * time.Second)
				s := b.hosts["n1"].Stats()
				if min(s.OldestMessage, s.OldestAlarm) < 25*time.Second || s.OldestMessage > 45*time.Second {
					t.Errorf("got the ages %v and %v, want those of the failing rows", s.OldestMessage, s.OldestAlarm)
				}
			})
		})
	}
}
