package entity_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/wire"
)

func TestRewriteUpgradesStatesBesideCalls(t *testing.T) {
	type oldTally struct{ Count int }
	k := entity.Kind[tally]{Upgrade: func(_ string, decode func(any) error) (tally, error) {
		var old oldTally
		err := decode(&old)
		return tally{N: old.Count}, err
	}}
	withVariants(t, allVariants, 2, k, func(t *testing.T, f *fixture) {
		const keys = 30
		a := entity.Admin{Kernel: f.Node("n1").Kernel(), Node: "n1"}
		for i := range keys {
			if err := a.Set(t.Context(), "tally", strconv.Itoa(i), oldTally{7}); err != nil {
				t.Fatal(err)
			}
		}
		f.want("n1", "0", "read", 7) // it is active, with the old state saved
		f.want("n1", "1", "inc", 8)

		// Key 1 is already upgraded, and is incremented at each report of progress. There must be
		// at least four.
		calls := 8
		r, err := a.Rewrite(t.Context(), "tally", entity.RewriteOptions{Batch: 7, Progress: func(entity.Rewritten) {
			calls++
			f.want("n2", "1", "inc", calls)
		}})
		if want := (entity.Rewritten{Keys: keys, Upgraded: keys - 1}); r != want || err != nil || calls < 12 {
			t.Errorf("got %+v, %v after %d reports, want %+v", r, err, calls-8, want)
		}

		// Every saved state now has the new shape.
		for e, err := range a.Scan(t.Context(), "tally") {
			var s tally
			if err := errors.Join(err, wire.UnmarshalStrict(e.State, &s)); err != nil || s.N != 7 && e.Key != "1" {
				t.Errorf("key %s has the state %+v, %v", e.Key, s, err)
			}
		}

		// The rewrite has left no entity of its own active.
		elapse(time.Second)
		if n := f.host("n1").Stats().Active + f.host("n2").Stats().Active; n != 2 {
			t.Errorf("%d entities are active, want the 2 that were called", n)
		}
		f.want("n1", "0", "inc", 8)
	})
}

func TestRewriteRebuildsDocuments(t *testing.T) {
	withDocumentBank(t, entity.Kind[account]{}, func(t *testing.T, b documentBank) {
		for _, key := range []string{"stale", "orphan", "edited"} {
			b.deposit(key, 1, 1)
		}
		b.deployDocument(nil)
		b.deposit("stale", 1, 2)
		b.deposit("missing\xff", 3, 3)
		b.deleteAccount("orphan")
		for _, key := range []string{"edited", "stray"} { // their hashes do not show the edit
			r, _ := b.store.Fetch(t.Context(), "account", key)
			edit := entity.Commit{Kind: "account", Key: key, Old: r.Version, State: r.State, Meta: r.Meta, SetDocument: true, Document: []byte("9")}
			if _, err := b.store.Commit(t.Context(), edit); err != nil {
				t.Fatal(err)
			}
		}
		b.deployDocument(accountDocument)

		r, err := b.operator.Rewrite(t.Context(), "account", entity.RewriteOptions{Batch: 2})
		if r.Keys != 3 || err != nil || len(b.stored()) != 3 {
			t.Errorf("got %+v, %v and the states %v, want 3 keys", r, err, b.stored())
		}
		b.wantDocuments(documents{"stale": "2", "missing\xff": "3", "edited": "1"})
	})
}

func TestResumedRewriteRemembersItsFailures(t *testing.T) {
	withDocumentBank(t, entity.Kind[account]{}, func(t *testing.T, b documentBank) {
		// A rewrite will fail for the keys "a" and "b", and succeed for "c".
		b.deployDocument(nil)
		if _, err := b.store.Swap(t.Context(), "account", "a", 0, []byte("unreadable")); err != nil {
			t.Fatal(err)
		}
		b.deposit("b", rejectedBalance, rejectedBalance)
		b.deposit("c", 1, 1)
		b.deployDocument(accountDocument)

		// Interrupt it after the batch with both failures.
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var failed []string
		o := entity.RewriteOptions{
			Batch:     2,
			Progress:  func(entity.Rewritten) { interrupt() },
			OnFailure: func(key string, _ error) { failed = append(failed, key) },
		}
		r, err := b.operator.Rewrite(ctx, "account", o)
		if !errors.Is(err, context.Canceled) || r.Keys != 2 {
			t.Fatalf("the interrupted rewrite returned %+v, %v, want 2 keys and a cancellation", r, err)
		}

		o.Resume = r.Resume
		r, err = b.operator.Rewrite(t.Context(), "account", o)
		if r != (entity.Rewritten{Keys: 3, Failed: 2}) || !errors.Is(err, entity.ErrIncomplete) || !slices.Equal(failed, []string{"a", "b"}) {
			t.Errorf("the resumed rewrite returned %+v, %v, with failures of %q", r, err, failed)
		}
		b.wantDocuments(documents{"c": "1"})

		// The token is valid only for its kind and its program.
		if _, err := b.operator.Rewrite(t.Context(), "other", o); !errors.Is(err, entity.ErrConfig) {
			t.Errorf("with the token of another kind: got error %v, want ErrConfig", err)
		}
		b.deployDocument(nil)
		if r, err := b.operator.Rewrite(t.Context(), "account", o); err == nil || !strings.Contains(err.Error(), "rollout") || r.Resume != "" {
			t.Errorf("with the token of another program: got %+v, %v", r, err)
		}
	})
}

func TestRewriteRefusesHostsWithDifferentTypes(t *testing.T) {
	type renamed struct {
		Funds int
		Due   time.Time `cbor:",omitzero"`
	}
	withDocumentBank(t, entity.Kind[account]{}, func(t *testing.T, b documentBank) {
		b.deployDocument(nil)
		b.hosts["n2"].Close()
		view := entity.HandleView(balance, func(_ context.Context, s *renamed, _ struct{}) (int, error) { return s.Funds, nil })
		next := entity.Kind[renamed]{Name: "account", Store: b.store, Handlers: []entity.Handler[renamed]{view}}
		if _, err := entity.Start(t.Context(), b.Node("n2"), next); err != nil {
			t.Fatal(err)
		}
		elapse(time.Second)
		if _, err := b.operator.Rewrite(t.Context(), "account", entity.RewriteOptions{}); err == nil || !strings.Contains(err.Error(), "n1 and n2 differ") {
			t.Errorf("got error %v", err)
		}
	})
}

// The handler takes ten times as long as the first attempt of a batch.
func TestRewriteWaitsForASlowHandler(t *testing.T) {
	for name, disturb := range map[string]func(b documentBank){
		"undisturbed": func(documentBank) {},
		"drain":       func(b documentBank) { b.hosts["n2"].Drain(b.within(time.Hour)) },
		"crash":       func(b documentBank) { b.Node("n2").Kernel().Abort() },
	} {
		t.Run(name, func(t *testing.T) {
			withDocumentBank(t, entity.Kind[account]{Timeout: time.Hour}, func(t *testing.T, b documentBank) {
				key := b.keyOf("n2")
				b.deposit(key, 1, 1)
				b.onDeposit.Store(new(func(*accountTx) error { elapse(5 * time.Minute); return nil }))
				var others sync.WaitGroup
				others.Go(func() { b.deposit(key, 1, 2) })
				others.Go(func() { elapse(time.Minute); disturb(b) })
				elapse(time.Second)

				var waiting error
				r, err := b.operator.Rewrite(t.Context(), "account", entity.RewriteOptions{Progress: func(r entity.Rewritten) {
					waiting = errors.Join(waiting, r.Waiting)
				}})
				others.Wait()
				if r.Keys != 1 || err != nil || waiting == nil || !strings.Contains(waiting.Error(), key) {
					t.Errorf("got %+v, %v, after waiting for: %v", r, err, waiting)
				}
				b.wantDocuments(documents{key: "2"})
			})
		})
	}
}
