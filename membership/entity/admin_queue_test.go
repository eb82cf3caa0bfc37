package entity_test

import (
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

func TestRetryAllEndsEveryBackoff(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	withBanks(t, 3, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		// Five alarms and five messages fail until their backoffs are minutes long. One more alarm
		// is not due.
		refuse := func(*accountTx) error { return errOverdrawn }
		b.onDeposit.Store(&refuse)
		b.onAlarm.Store(&refuse)
		b.remind("future", 24*time.Hour)
		for i := range 5 {
			b.remind("sleeper"+strconv.Itoa(i), time.Second)
			b.run("payer"+strconv.Itoa(i), func(_ context.Context, tx *accountTx) ([]byte, error) {
				deposit.Send(tx, "payee", 1)
				return nil, nil
			})
		}
		elapse(400 * time.Second)

		// After the repair, RetryAll runs those ten promptly, and leaves the future alarm alone.
		b.onDeposit.Store(nil)
		b.onAlarm.Store(nil)
		if n, err := b.admin().RetryAll(t.Context(), "account"); n != 10 || err != nil {
			t.Errorf("RetryAll = %d, %v, want 10", n, err)
		}
		elapse(11 * time.Second)
		b.wantPending(0)
		b.wantBalance("payee", 5)
		b.wantBalance("future", 0)
	})
}

func TestDropMessagesStopsAKeyThatSendsToItself(t *testing.T) {
	withBanks(t, 3, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		// Each deposit sends the next, so three messages circulate at "runaway", and one at
		// "other".
		resend := func(tx *accountTx) error {
			elapse(10 * time.Millisecond)
			deposit.Send(tx, tx.Key(), 1)
			return nil
		}
		b.onDeposit.Store(&resend)
		for _, key := range []string{"runaway", "runaway", "runaway", "other"} {
			deposit.Call(t.Context(), b.Node("n1"), key, 1)
		}
		b.remind("runaway", time.Minute)
		elapse(time.Second)

		if n, err := b.admin().DropMessages(t.Context(), "account", "runaway"); n < 3 || err != nil {
			t.Errorf("DropMessages = %d, %v, want the 3 that circulate", n, err)
		}
		before := b.stored()
		elapse(5 * time.Second)
		if after := b.stored(); after["runaway"] != before["runaway"] || after["other"] == before["other"] {
			t.Errorf("the balances went from %v to %v, want only that of the other key to grow", before, after)
		}

		// The drop has spared the key's alarm.
		b.onDeposit.Store(nil)
		elapse(time.Minute)
		b.wantBalance("runaway", before["runaway"]+alarmCredit)
	})
}

func TestDropOfIdleRowsNeedsNoOtherHost(t *testing.T) {
	for name, absence := range map[string]time.Duration{"silent": 0, "down": time.Minute} {
		t.Run(name, func(t *testing.T) {
			withBanks(t, 3, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank) {
				const messages = 20 // more than the first listing has
				refuse := func(*accountTx) error { return errOverdrawn }
				b.onDeposit.Store(&refuse)
				b.onAlarm.Store(&refuse)
				key, a := b.keyOf("n2"), b.localAdmin()
				b.remind(key, time.Second)
				b.flood(key, key, messages)
				elapse(20 * time.Second)
				rows := b.queuedRows(messages + 1)
				if b.kind.Store != nil {
					b.run(key, func(_ context.Context, tx *accountTx) ([]byte, error) {
						deposit.SendAt(tx, key, 1, time.Now().Add(time.Hour))
						return nil, nil
					})
					delayed, err := a.Delayed(t.Context(), "account", 10)
					b.succeed(err)
					rows = append(rows, delayed[0])
				}

				b.Partition("n3")
				elapse(absence)
				for _, row := range slices.Backward(rows) {
					if found, err := a.Drop(b.within(time.Second), "account", row.ID); !found || err != nil {
						t.Fatalf("Drop of %+v = %t, %v, want true", row, found, err)
					}
				}
			})
		})
	}
}

// A listingStore has only the optional interface of the first release with methods.
type listingStore struct {
	entity.TxStore
	entity.QueueAdmin
}

func TestRetryAndDropRespectTheKind(t *testing.T) {
	for name, wrap := range map[string]func(*storetest.Memory) entity.Store{
		"QueueEditor": func(s *storetest.Memory) entity.Store { return s },
		"QueueAdmin":  func(s *storetest.Memory) entity.Store { return listingStore{s, s} },
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				// Three kinds share a store. One message to the kind "mail" keeps failing.
				var runs atomic.Int64
				fail := entity.Method[int, int]{Kind: "mail", Name: "fail"}
				for _, k := range []entity.Kind[int]{{Name: "mail"}, {Name: "other"}} {
					k.Store = wrap(b.store.Memory)
					k.Handlers = append(k.Handlers, entity.Handle(entity.Method[int, int]{Kind: k.Name, Name: fail.Name},
						func(context.Context, *entity.Tx[int], int) (int, error) { runs.Add(1); return 0, errOverdrawn }))
					if _, err := entity.Start(t.Context(), b.Node("n1"), k); err != nil {
						t.Fatal(err)
					}
				}
				b.run("key", func(_ context.Context, tx *accountTx) ([]byte, error) { fail.Send(tx, "key", 0); return nil, nil })
				elapse(6 * time.Minute) // with jitter, the ninth run is at 255 to 319 s, and the tenth after 511 s
				a, before := b.admin(), runs.Load()
				rows, err := a.Pending(t.Context(), "mail", 10)
				if len(rows) != 1 || err != nil {
					t.Fatalf("Pending = %+v, %v, want one row", rows, err)
				}

				// No command that names another kind may reach it, even with its ID or its key.
				for _, kind := range []string{"account", "other"} {
					retried, _ := a.Retry(t.Context(), kind, rows[0].ID)
					dropped, _ := a.Drop(t.Context(), kind, rows[0].ID)
					n, _ := a.RetryAll(t.Context(), kind)
					m, _ := a.DropMessages(t.Context(), kind, "key")
					elapse(11 * time.Second)
					if retried || dropped || n+m > 0 || runs.Load() > before {
						t.Errorf("kind %s reached a message to mail: retried %t and %d, dropped %t and %d", kind, retried, n, dropped, m)
					}
				}

				// With its own kind, the commands find it.
				if n, err := a.RetryAll(t.Context(), "mail"); n != 1 || err != nil {
					t.Errorf("RetryAll = %d, %v, want 1", n, err)
				}
				if found, err := a.Drop(t.Context(), "mail", rows[0].ID); !found || err != nil {
					t.Errorf("Drop = %t, %v, want true", found, err)
				}
			})
		})
	}
}

func TestPendingErrorStatesAnUnknownOutcomeOnce(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.remind("key", time.Second)
		b.store.rejectsKey.Store(new("key"))
		b.run("payer", func(_ context.Context, tx *accountTx) ([]byte, error) { deposit.Send(tx, "key", 1); return nil, nil })
		elapse(10 * time.Second)
		for _, p := range b.wantPending(2) {
			if strings.Count(p.Error, entity.ErrUnknownOutcome.Error()) != 1 || strings.Count(p.Error, io.ErrUnexpectedEOF.Error()) != 1 {
				t.Errorf("got the error %q, want the outcome and its cause once each", p.Error)
			}
		}
	})
}
