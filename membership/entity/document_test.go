package entity_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

// The balances whose documents are special.
const (
	hiddenBalance = 100 + iota
	rejectedBalance
	unencodableBalance
	panickingBalance
	oversizedBalance
)

func accountDocument(a *account) any {
	switch a.Balance {
	case hiddenBalance:
		return (*account)(nil)
	case unencodableBalance:
		return math.NaN()
	case panickingBalance:
		panic("on purpose")
	case oversizedBalance:
		return strings.Repeat("x", entity.MaxStateSize)
	}
	return a.Balance
}

// A documentBank is a bank of two hosts whose accounts have documents.
type documentBank struct {
	*bank
	writes   *atomic.Int64 // of documents
	operator entity.Admin
}

func withDocumentBank(t *testing.T, k entity.Kind[account], test func(t *testing.T, b documentBank)) {
	withBank(t, 2, storeMode, k, func(t *testing.T, plain *bank) {
		b := documentBank{plain, new(atomic.Int64), entity.Admin{Kernel: plain.Node("n1").Kernel(), Node: "n1"}}
		b.store.before(opCommit, b.constrain)
		b.deployDocument(accountDocument)
		test(t, b)
	})
}

// constrain counts the writes of documents, and rejects the document of rejectedBalance.
func (b documentBank) constrain(_ context.Context, op storeOp) error {
	if op.commit.SetDocument {
		b.writes.Add(1)
	}
	if string(op.commit.Document) == fmt.Sprint(rejectedBalance) {
		return fmt.Errorf("%w: it violates a constraint", entity.ErrDocument)
	}
	return nil
}

// deployDocument restarts each host with the given Kind.Document.
func (b *bank) deployDocument(document func(*account) any) {
	b.kind.Document = document
	for _, node := range b.Nodes() {
		b.drain(node.ID())
		b.hosts[node.ID()].Close()
		b.start(node)
		elapse(time.Second)
	}
}

type documents = map[string]string

func (b *bank) wantDocuments(want documents) {
	b.t.Helper()
	page, _, err := b.store.ScanDocuments(b.t.Context(), "account", "", 1000)
	got := make(documents)
	for _, d := range page {
		got[d.Key] = string(d.JSON)
	}
	if err != nil || !maps.Equal(got, want) {
		b.t.Errorf("got documents %v, %v, want %v", got, err, want)
	}
}

func (b *bank) deleteAccount(key string) {
	b.t.Helper()
	if _, err := b.run(key, func(_ context.Context, tx *accountTx) ([]byte, error) { tx.Delete(); return nil, nil }); err != nil {
		b.t.Fatal(err)
	}
}

func TestDocumentFollowsItsState(t *testing.T) {
	withDocumentBank(t, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b documentBank) {
		b.wantBalance("unused", 0)
		b.deposit("k", 5, 5)
		b.wantDocuments(documents{"k": "5"})

		b.remind("k", time.Hour)
		elapse(5 * time.Second)
		b.remind("k", time.Hour) // on the record of the dormant key
		b.deployDocument(accountDocument)
		b.remind("k", time.Second) // on the stored record
		if n := b.writes.Load(); n != 1 {
			t.Errorf("an unchanged document was written %d times", n)
		}
		elapse(5 * time.Second)
		b.wantDocuments(documents{"k": fmt.Sprint(5 + alarmCredit)})

		b.deposit("k", hiddenBalance-(5+alarmCredit), hiddenBalance)
		b.wantDocuments(nil)
		b.store.failNext(func(func() error) error { return entity.ErrConflict })
		b.deposit("k", -1, 99)
		b.wantDocuments(documents{"k": "99"})
		b.deleteAccount("k")
		b.wantDocuments(nil)
	})
}

func TestOperatorsChangesCarryDocuments(t *testing.T) {
	withDocumentBank(t, entity.Kind[account]{}, func(t *testing.T, b documentBank) {
		b.deposit("set", 1, 1)
		b.deposit("deleted", 1, 1)
		setErr := b.operator.Set(t.Context(), "account", "set", account{Balance: 2})
		_, deleteErr := b.operator.Delete(t.Context(), "account", "deleted")
		items := []entity.Item[any]{{Key: "rejected", State: account{Balance: rejectedBalance}}, {Key: "imported", State: account{Balance: 3}}}
		results, importErr := b.operator.Import(t.Context(), "account", items, entity.ImportOptions{})
		if err := errors.Join(setErr, deleteErr, importErr); err != nil || !errors.Is(results[0].Err, entity.ErrDocument) {
			t.Fatalf("got error %v, and the results %v", err, results)
		}
		b.wantDocuments(documents{"set": "2", "imported": "3"})
		b.deposit("set", -1, 1) // back to the document that its entity wrote last
		b.wantDocuments(documents{"set": "1", "imported": "3"})
	})
}

func TestBadDocumentFailsOnlyItsUpdate(t *testing.T) {
	for _, bad := range []int{rejectedBalance, unencodableBalance, panickingBalance, oversizedBalance} {
		withDocumentBank(t, entity.Kind[account]{}, func(t *testing.T, b documentBank) {
			// The first commit is slow, so that the other calls share the next one.
			key := b.keyOf("n1")
			b.store.failNext(func(commit func() error) error { elapse(100 * time.Millisecond); return commit() })
			var calls sync.WaitGroup
			for _, call := range []func(){
				func() { b.deposit(key, 1, 1) },
				func() { b.remind(key, time.Hour) },

				// This deposit would bring the balance to the value whose document is bad.
				func() { b.depositWithID("n1", key, "", bad-1, 0, entity.ErrDocument) },
				func() { b.wantBalance(key, 1) },
			} {
				calls.Go(call)
				elapse(time.Millisecond)
			}
			calls.Wait()

			b.wantDocuments(documents{key: "1"})
			if s := b.hosts["n1"].Stats(); s.StoreErrors != 0 {
				t.Errorf("balance %d: got %d errors of the store", bad, s.StoreErrors)
			}
		})
	}
}

func TestMessageWithARejectedDocumentIsParked(t *testing.T) {
	withDocumentBank(t, entity.Kind[account]{MaxAttempts: 2}, func(t *testing.T, b documentBank) {
		b.deposit("from", 500, 500)
		if _, err := pay.Call(t.Context(), b.Node("n1"), "from", payment{"to", rejectedBalance}); err != nil {
			t.Fatal(err)
		}
		elapse(time.Minute)
		rows, err := b.operator.Pending(t.Context(), "account", 10)
		if err != nil || len(rows) != 1 || !rows[0].Parked || !strings.Contains(rows[0].Error, "constraint") {
			t.Errorf("got the rows %+v, %v, want a parked one with its error", rows, err)
		}
	})
}

func TestLoadRepairsADocumentAndSurvivesABadOne(t *testing.T) {
	withDocumentBank(t, entity.Kind[account]{}, func(t *testing.T, b documentBank) {
		// A release without documents writes these balances. The first key keeps an outdated
		// document, and the others get values that can have none.
		balances := map[string]int{"stale": 7, "rejected": rejectedBalance, "panicking": panickingBalance}
		b.deposit("stale", 1, 1)
		b.deployDocument(nil)
		b.deposit("stale", -1, 0)
		for key, n := range balances {
			b.deposit(key, n, n)
		}

		// With documents again, a load repairs the first. The others still serve calls that change
		// nothing.
		b.deployDocument(accountDocument)
		for key, n := range balances {
			b.wantBalance(key, n)
			b.depositWithID("n1", key, "changes nothing", 0, n, nil)
		}
		b.wantDocuments(documents{"stale": "7"})

		// An update to a valid balance writes each document.
		for key, n := range balances {
			b.deposit(key, 2-n, 2)
		}
		b.wantDocuments(documents{"stale": "2", "rejected": "2", "panicking": "2"})
	})
}

func TestRolloutToAStoreWritesDocuments(t *testing.T) {
	withDocumentBank(t, entity.Kind[account]{}, func(t *testing.T, b documentBank) {
		// Start over in memory mode.
		b.kind.Store, b.kind.Document = nil, nil
		for _, h := range b.hosts {
			h.Close()
		}
		elapse(time.Second)
		for _, node := range b.Nodes() {
			b.start(node)
		}
		b.deposit("k", 1, 1)
		b.deposit("rejected", rejectedBalance, rejectedBalance)

		// The import writes the documents, and keeps a state whose document is rejected.
		b.kind.Store = b.store
		b.deployDocument(accountDocument)
		b.wantDocuments(documents{"k": "1"})
		b.wantBalance("rejected", rejectedBalance)
	})
}

func TestDocumentNeedsADocumentStore(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.hosts["n1"].Close()
		b.kind.Document = accountDocument
		for _, b.kind.Store = range []entity.Store{nil, struct{ entity.TxStore }{b.store}} {
			_, err := entity.Start(t.Context(), b.Node("n1"), b.kind)
			if !errors.Is(err, entity.ErrConfig) || !strings.Contains(err.Error(), "Document needs") {
				t.Errorf("with a Store of type %T: got error %v", b.kind.Store, err)
			}
		}
	})
}

// A failed run can still be written, for its receipt. That write must have the old state and its document.
func TestPanicInTheTimeOfAnAlarmCommitsNothing(t *testing.T) {
	when := func(a *account) time.Time {
		if a.Balance == 2 {
			panic("on purpose")
		}
		return time.Time{}
	}
	k := entity.Kind[account]{Handlers: []entity.Handler[account]{entity.Alarm(when, func(context.Context, *accountTx) error { return nil })}}
	withDocumentBank(t, k, func(t *testing.T, b documentBank) {
		b.deposit("k", 1, 1)
		_, err := deposit.CallWithID(t.Context(), b.Node("n1"), "k", "id", 1)
		if got := b.stored()["k"]; err == nil || got != 1 {
			t.Errorf("got error %v and a stored balance of %d, want a failure and 1", err, got)
		}
		b.wantDocuments(documents{"k": "1"})
	})
}
