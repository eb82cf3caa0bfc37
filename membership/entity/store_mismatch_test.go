package entity_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

var addToLedger = entity.Method[int, int]{Kind: "ledger", Name: "add"}

const otherStoreText = "the receiver does not use the sender's Store"

// ledgerKind returns a kind that counts its runs. The store may be nil.
func ledgerKind(store entity.Store, runs *atomic.Int64) entity.Kind[int] {
	return entity.Kind[int]{Name: "ledger", Store: store, Handlers: []entity.Handler[int]{
		entity.Handle(addToLedger, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			runs.Add(1)
			*tx.State += n
			return 0, nil
		}),
	}}
}

// startLedger hosts that kind on n1.
func startLedger(b *bank, store entity.Store, runs *atomic.Int64) *entity.Host {
	b.t.Helper()
	h, err := entity.Start(b.t.Context(), b.Node("n1"), ledgerKind(store, runs))
	if err != nil {
		b.t.Fatal(err)
	}
	elapse(time.Second)
	return h
}

func depositAndTellLedger(_ context.Context, tx *accountTx) ([]byte, error) {
	tx.State.Balance++
	addToLedger.Send(tx, "x", 1)
	return nil, nil
}

// onlyPending returns the one row that waits for or at the accounts.
func onlyPending(b *bank) entity.Pending {
	b.t.Helper()
	rows, err := entity.Admin{Kernel: b.Node("n1").Kernel(), Node: "n1"}.Pending(b.t.Context(), "account", 10)
	if err != nil || len(rows) != 1 {
		b.t.Fatalf("got the rows %+v, %v, want one", rows, err)
	}
	return rows[0]
}

func TestMessageToAnotherStoreFailsItsTransaction(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		startLedger(b, storetest.NewMemory(), new(atomic.Int64))
		for _, key := range []string{b.keyOf("n1"), b.keyOf("n2")} {
			_, err := b.run(key, depositAndTellLedger)
			if err == nil || errors.Is(err, entity.ErrUnknownOutcome) || !strings.Contains(err.Error(), `"ledger": `+otherStoreText) {
				t.Errorf("got error %v, want a refusal that names the kind and the cause", err)
			}
			b.wantBalance(key, 0)
		}
	})
}

// The receiver's store is unknown when the message is sent.
func TestMessageWaitsForAHostWithTheSameStore(t *testing.T) {
	for cause, store := range map[string]entity.Store{otherStoreText: storetest.NewMemory(), "kind has no store": nil} {
		withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
			if _, err := b.run("a", depositAndTellLedger); err != nil {
				t.Fatal(err)
			}
			var runs atomic.Int64
			wrong := startLedger(b, store, &runs)
			elapse(10 * time.Second)
			if runs.Load() != 0 {
				t.Error("a receiver without the store ran the handler")
			}
			if row := onlyPending(b); !strings.Contains(row.Error, cause) {
				t.Errorf("the message has the error %q, want %q", row.Error, cause)
			}
			wrong.Close()
			if startLedger(b, b.store, &runs); runs.Load() != 1 {
				t.Errorf("%d messages arrived, want 1", runs.Load())
			}
		})
	}
}

func TestRefusedSendIsNotAnAttemptOfItsHandler(t *testing.T) {
	forward := entity.Method[int, int]{Kind: "account", Name: "forward"}
	k := entity.Kind[account]{MaxAttempts: 1, Handlers: []entity.Handler[account]{
		entity.Handle(forward, func(ctx context.Context, tx *accountTx, _ int) (int, error) {
			_, err := depositAndTellLedger(ctx, tx)
			return 0, err
		}),
	}}
	withBank(t, 1, storeMode, k, func(t *testing.T, b *bank) {
		// The handler of a message sends to a ledger that uses another store. If that refusal
		// counted as its one attempt, the message would be parked.
		var runs atomic.Int64
		wrong := startLedger(b, storetest.NewMemory(), &runs)
		_, err := b.run("a", func(_ context.Context, tx *accountTx) ([]byte, error) {
			forward.Send(tx, "b", 0)
			return nil, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		elapse(time.Minute)
		if row := onlyPending(b); row.Parked || !strings.Contains(row.Error, otherStoreText) {
			t.Errorf("got the row %+v, want one that waits with the cause", row)
		}

		// With the ledger on the right store, the message succeeds without an operator.
		wrong.Close()
		startLedger(b, b.store, &runs)
		elapse(time.Minute)
		if runs.Load() != 1 {
			t.Errorf("%d messages arrived after the repair, want 1", runs.Load())
		}
	})
}

// Only n1 hosts the receiver.
func TestMessageToAKindInMemoryFailsItsTransaction(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		startLedger(b, nil, new(atomic.Int64))
		for _, key := range []string{b.keyOf("n1"), b.keyOf("n2")} {
			_, err := b.run(key, depositAndTellLedger)
			if err == nil || errors.Is(err, entity.ErrUnknownOutcome) || !strings.Contains(err.Error(), "memory mode") {
				t.Errorf("got error %v, want a refusal that names the cause", err)
			}
			b.wantBalance(key, 0)
		}
	})
}

// The process n2 is the first of a release that gives both kinds a store, and has started only the sender.
func TestSenderWaitsForItsProcessToStartTheReceiver(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var runs atomic.Int64
		startLedger(b, nil, &runs)
		n2 := b.Node("n2")
		time.AfterFunc(time.Second, func() {
			if _, err := entity.Start(t.Context(), n2, ledgerKind(b.store, &runs)); err != nil {
				t.Error(err)
			}
		})
		_, err := b.run(b.keyOf("n2"), depositAndTellLedger)
		elapse(5 * time.Second)
		if err != nil || runs.Load() != 1 {
			t.Errorf("got error %v and %d runs of the message, want one run", err, runs.Load())
		}
	})
}
