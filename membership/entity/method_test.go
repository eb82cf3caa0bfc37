package entity_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

func TestFailedMethodChangesNothing(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		nested := entity.NewClient(t.Context(), b.Node("n1"), "account")
		for _, key := range []string{b.keyOf("n1"), b.keyOf("n2")} {
			b.deposit(key, 5, 5)
			for _, tt := range []struct {
				want error
				fail func(ctx context.Context, tx *accountTx) error
			}{
				{errOverdrawn, func(context.Context, *accountTx) error { return errOverdrawn }},
				{entity.ErrConflict, func(context.Context, *accountTx) error { return entity.ErrConflict }},
				{genserver.ErrNested, func(context.Context, *accountTx) error { return entity.ErrUnknownOutcome }},
				{transport.ErrNoServer, func(context.Context, *accountTx) error { return transport.ErrNoServer }},
				{transport.ErrCrashed, func(context.Context, *accountTx) error { panic("on purpose") }},
				{entity.ErrKey, func(_ context.Context, tx *accountTx) error { deposit.Send(tx, "", 1); return nil }},
				{transport.ErrTooLarge, func(_ context.Context, tx *accountTx) error {
					for range entity.MaxMessages {
						deposit.Send(tx, "other", 1)
					}
					return nil
				}},
				{entity.ErrInTransaction, func(ctx context.Context, tx *accountTx) error {
					_, err := deposit.Call(ctx, tx.Node(), "other", 1)
					return err
				}},
				{entity.ErrInTransaction, func(ctx context.Context, _ *accountTx) error {
					_, err := entity.Call[int](ctx, nested, "other", "event", 1)
					return err
				}},
			} {
				// The handler changes the state and sends a message before it fails. Even an error
				// that resembles one of the host's must not cause a repetition.
				runs := 0
				_, err := b.run(key, func(ctx context.Context, tx *accountTx) ([]byte, error) {
					runs++
					tx.State.Balance++
					deposit.Send(tx, "other", 1)
					return nil, tt.fail(ctx, tx)
				})
				if !errors.Is(err, tt.want) || runs != 1 || transport.NotDelivered(err) || errors.Is(err, entity.ErrUnknownOutcome) {
					t.Errorf("got error %v after %d runs, want %v after one", err, runs, tt.want)
				}
			}

			// No change and no message has taken effect.
			elapse(5 * time.Second)
			b.wantBalance(key, 5)
			b.wantBalance("other", 0)
		}
	})
}

func TestRequestsMustFit(t *testing.T) {
	type newer struct {
		To           string
		Amount, Fees int
	}
	withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("a", 5, 5)

		// A newer caller has a field that the host lacks. That is acceptable only while it is zero.
		payNewer := entity.Method[newer, int](pay)
		if _, err := payNewer.Call(t.Context(), b.Node("n1"), "a", newer{"b", 1, 1}); !errors.Is(err, transport.ErrBadRequest) || !entity.SafeToRetry(err) {
			t.Errorf("a request with an unknown field: got error %v, want ErrBadRequest", err)
		}
		if left, err := payNewer.Call(t.Context(), b.Node("n1"), "a", newer{"b", 1, 0}); left != 4 || err != nil {
			t.Errorf("a request with an unknown field of zero = %d, %v, want 4", left, err)
		}

		// This deposit commits, although its caller cannot decode the reply.
		if _, err := entity.Method[int, string](deposit).Call(t.Context(), b.Node("n1"), "a", 1); !errors.Is(err, genserver.ErrBadReply) {
			t.Errorf("a reply of another type: got error %v, want ErrBadReply", err)
		}
		b.wantBalance("a", 5)

		// "balance" is a view, and no method.
		for name, want := range map[string]error{"unknown": transport.ErrNoHandler, "a b": entity.ErrConfig, "balance": transport.ErrNoHandler} {
			if _, err := (entity.Method[int, int]{Kind: "account", Name: name}).Call(t.Context(), b.Node("n1"), "a", 1); !errors.Is(err, want) {
				t.Errorf("method %q: got error %v, want %v", name, err, want)
			}
		}
	})
}

func TestStartChecksHandlersAndStores(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.hosts["n2"].Close()
		good := b.kind.Handlers[0]
		for name, change := range map[string]func(*entity.Kind[account]){
			"duplicate":     func(k *entity.Kind[account]) { k.Handlers = []entity.Handler[account]{good, good} },
			"another kind":  func(k *entity.Kind[account]) { k.Name = "other" },
			"zero handler":  func(k *entity.Kind[account]) { k.Handlers = make([]entity.Handler[account], 1) },
			"plain store":   func(k *entity.Kind[account]) { k.Store = struct{ entity.Store }{k.Store} },
			"another store": func(k *entity.Kind[account]) { k.Store = storetest.NewMemory() },
			"no store":      func(k *entity.Kind[account]) { k.Store = nil },
		} {
			k := b.kind
			change(&k)
			if _, err := entity.Start(t.Context(), b.Node("n2"), k); !errors.Is(err, entity.ErrConfig) {
				t.Errorf("%s: got error %v, want ErrConfig", name, err)
			}
		}
		b.start(b.Node("n2"))
	})
}

func TestQueuedCallsShareACommitAndWaitForIt(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("hot", 1, 1)
		b.store.delay = 10 * time.Millisecond
		b.store.commits.Store(0)

		// Of 200 concurrent callers, none may see a balance that the store does not have yet.
		var wg sync.WaitGroup
		got := make([]int, 200)
		for i := range got {
			wg.Go(func() {
				var err error
				node := b.Nodes()[i%2]
				if got[i], err = deposit.Call(t.Context(), node, "hot", 1); err != nil {
					t.Error(err)
				}
				seen, _ := balance.Call(t.Context(), node, "hot", struct{}{})
				if durable := b.stored()["hot"]; durable < got[i] || durable < seen || seen < got[i] {
					t.Errorf("a call returned %d and a view %d, and the store has %d", got[i], seen, durable)
				}
			})
		}
		wg.Wait()

		slices.Sort(got)
		if len(slices.Compact(got)) != 200 || b.store.commits.Load() > 3 {
			t.Errorf("%d commits gave the replies %v, want distinct ones from at most 3", b.store.commits.Load(), got)
		}
	})
}

func TestCallCommitsOnceThroughFaults(t *testing.T) {
	for name, fault := range map[string]func(b *bank, commit func() error) error{
		"lost reply":   func(_ *bank, commit func() error) error { return loseReply(commit) },
		"lost request": func(*bank, func() error) error { return io.ErrUnexpectedEOF },
		"unsent":       func(*bank, func() error) error { return entity.ErrStore },
		"conflict":     func(*bank, func() error) error { return entity.ErrConflict },
		"late commit": func(_ *bank, commit func() error) error {
			time.AfterFunc(15*time.Millisecond, func() { commit() })
			return io.ErrUnexpectedEOF
		},
		"crash after the commit": func(b *bank, commit func() error) error {
			err := commit()
			b.Network().Kill("n2")
			return err
		},
		"silence after the commit": func(b *bank, commit func() error) error { b.Partition("n2"); return commit() },
	} {
		t.Run(name, func(t *testing.T) {
			withBank(t, 3, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				key := b.keyOf("n2")
				b.deposit(key, 1, 1)

				// The first commit of ten concurrent deposits meets the fault. Each must succeed,
				// and add 1.
				b.store.delay = 10 * time.Millisecond
				b.store.failNext(func(commit func() error) error { return fault(b, commit) })
				var wg sync.WaitGroup
				for range 10 {
					wg.Go(func() {
						if _, err := deposit.Call(b.within(20*time.Second), b.Node("n1"), key, 1); err != nil {
							t.Error(err)
						}
					})
				}
				wg.Wait()
				elapse(time.Second)
				b.wantBalance(key, 11)
			})
		})
	}
}

// The first attempt's write is still on its way when the second attempt is refused.
func TestRefusedCallNeverCommits(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var late func() error
		b.store.failNext(func(commit func() error) error { late = commit; return io.ErrUnexpectedEOF })
		_, err := b.run("a", func(_ context.Context, tx *accountTx) ([]byte, error) {
			if tx.State.Balance++; late != nil {
				return nil, errOverdrawn
			}
			return nil, nil
		})
		if late := late(); !errors.Is(err, errOverdrawn) || !errors.Is(late, entity.ErrConflict) {
			t.Errorf("the call returned %v and its first write %v, want a refusal and a conflict", err, late)
		}
	})
}

// The reply to a commit is lost. The repeated call finds its receipt, and so runs no handler, but
// writes again to prove that the receipt is durable. A large reply does not fit in a receipt.
func TestRepeatedCallIsAnsweredAfterANewWrite(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		for size, want := range map[int]error{10: nil, 300 << 10: genserver.ErrBadReply} {
			b.store.commits.Store(0)
			b.store.failNext(loseReply)
			var ids []string
			reply, err := b.run("a", func(_ context.Context, tx *accountTx) ([]byte, error) {
				tx.State.Balance++
				ids = append(ids, tx.ID())
				return make([]byte, size), nil
			})
			if !errors.Is(err, want) || err == nil && len(reply) != size || len(ids) != 1 || b.store.commits.Load() != 2 {
				t.Errorf("got %d bytes, %v from %d runs and %d commits, want %v from 1 and 2", len(reply), err, len(ids), b.store.commits.Load(), want)
			}
		}
		b.wantBalance("a", 2)
	})
}

func TestCallInDoubtHasAnUnknownOutcome(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		slow := func(*accountTx) error { elapse(2 * time.Second); return nil }
		b.onDeposit.Store(&slow)
		_, err := deposit.Call(b.within(time.Second), b.Node("n1"), b.keyOf("n2"), 1)
		if !errors.Is(err, entity.ErrUnknownOutcome) || !errors.Is(err, context.DeadlineExceeded) || entity.SafeToRetry(err) {
			t.Errorf("got error %v, want an unknown outcome", err)
		}
		if _, err := deposit.Call(b.within(0), b.Node("n1"), "a", 1); !entity.SafeToRetry(err) {
			t.Errorf("a call that was never sent: got error %v, want one that is safe to retry", err)
		}
		elapse(2 * time.Second)
	})
}

func TestOverloadedMethodShedsLoad(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		slow := func(*accountTx) error { elapse(5 * time.Millisecond); return nil }
		b.onDeposit.Store(&slow)
		b.store.delay = 10 * time.Millisecond

		// The key can handle 200 calls a second, and gets 400 a second for two seconds.
		var wg sync.WaitGroup
		errs := make([]error, 800)
		for i := range errs {
			elapse(time.Second / 400)
			wg.Go(func() { _, errs[i] = deposit.Call(b.within(200*time.Millisecond), b.Node("n1"), "hot", 1) })
		}
		wg.Wait()

		// The surplus must be refused before it runs, instead of timing out with an unknown
		// outcome.
		failed := slices.DeleteFunc(errs, func(err error) bool { return err == nil })
		refused := len(failed)
		if other := slices.DeleteFunc(failed, entity.SafeToRetry); refused == 0 || refused > 420 || len(other) > 0 {
			t.Errorf("%d calls failed, want about 400 and all refused; others: %v", refused, other)
		}
	})
}

func TestDeleteAndTheZeroState(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		// A call that leaves the zero state creates no key.
		b.deposit("untouched", 0, 0)

		// A deletion removes the state and its alarm, but still sends its messages.
		b.deposit("a", 5, 5)
		b.remind("a", time.Second)
		var kept *accountTx
		if _, err := b.run("a", func(_ context.Context, tx *accountTx) ([]byte, error) {
			kept = tx
			deposit.Send(tx, "heir", tx.State.Balance)
			tx.Delete()
			return nil, nil
		}); err != nil {
			t.Fatal(err)
		}
		elapse(5 * time.Second)
		if len(b.stored()) != 1 || b.stored()["heir"] != 5 {
			t.Errorf("got the states %v, want only heir with 5", b.stored())
		}
		b.deposit("a", 1, 1)

		// The transaction is invalid after its handler.
		defer func() {
			if recover() == nil {
				t.Error("Send after the handler returned did not panic")
			}
		}()
		deposit.Send(kept, "heir", 1)
	})
}

func TestViewMustNotChangeTheState(t *testing.T) {
	sneaky := entity.View[int, int]{Kind: "account", Name: "sneaky"}
	handler := entity.HandleView(sneaky, func(_ context.Context, a *account, _ int) (int, error) { a.Balance++; return 0, nil })
	withBanks(t, 1, entity.Kind[account]{DormantAfterCall: true, Handlers: []entity.Handler[account]{handler}}, func(t *testing.T, b *bank) {
		if _, err := sneaky.Call(t.Context(), b.Node("n1"), "a", 0); err == nil {
			t.Error("a view that changed the state succeeded")
		}
		b.deposit("a", 1, 1)
	})
}

func TestEventsAndMethodsShareAState(t *testing.T) {
	init := func(_ context.Context, e *entity.Entity[account]) error {
		entity.Update(e, "add", func(_ context.Context, a *account, n int) (int, error) {
			a.Balance, a.Due = a.Balance+n, time.Now().Add(time.Minute)
			return a.Balance, nil
		})
		return nil
	}
	withBanks(t, 1, entity.Kind[account]{Init: init, Idle: time.Second}, func(t *testing.T, b *bank) {
		if b.store != nil {
			b.store.delay = time.Millisecond
		}
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				_, err1 := deposit.Call(t.Context(), b.Node("n1"), "a", 1)
				_, err2 := entity.Call[int](t.Context(), b.hosts["n1"].Client(), "a", "add", 1)
				if err := errors.Join(err1, err2); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()

		// Each caller has added 2, and the alarm that the events have set runs once.
		elapse(61 * time.Second)
		if got, want := b.stored()["a"], 20*2+alarmCredit; got != want {
			t.Errorf("got the balance %d, want %d", got, want)
		}
	})
}

func TestStatesMustFitOrBeUpgraded(t *testing.T) {
	type older struct{ Cents int }
	type newer struct{ Balance, Limit int }
	upgrade := func(key string, decode func(any) error) (account, error) {
		var old older
		if key == "repaired" {
			return account{Balance: 1}, nil
		}
		err := decode(&old)
		return account{Balance: old.Cents}, err
	}

	// The key "newer" has a value in a field that neither account nor Upgrade knows. In "unset"
	// that field is zero.
	withBank(t, 1, storeMode, entity.Kind[account]{Upgrade: upgrade}, func(t *testing.T, b *bank) {
		for key, state := range map[string]any{"older": older{7}, "newer": newer{1, 2}, "unset": newer{3, 0}, "repaired": "garbage"} {
			data, _ := wire.AppendBody(nil, state, nil)
			if _, err := b.store.Swap(t.Context(), "account", key, 0, data); err != nil {
				t.Fatal(err)
			}
		}

		var listed []string
		for item, err := range b.kind.Scan(t.Context(), b.Node("n1")) {
			listed = append(listed, item.Key)
			if errors.Is(err, entity.ErrBadState) != (item.Key == "newer") {
				t.Errorf("scan of %q: %v", item.Key, err)
			}
		}
		if len(listed) != 4 {
			t.Errorf("the scan listed %q, want all four keys", listed)
		}

		b.deposit("older", 1, 8)
		b.deposit("unset", 1, 4)
		b.deposit("repaired", 1, 2)

		// A call must refuse that state, because a write would lose the field.
		before, _, _ := b.store.Load(t.Context(), "account", "newer")
		_, err := deposit.Call(t.Context(), b.Node("n1"), "newer", 1)
		after, _, _ := b.store.Load(t.Context(), "account", "newer")
		if !errors.Is(err, entity.ErrBadState) || !strings.Contains(err.Error(), "Limit") {
			t.Errorf("got error %v, want ErrBadState about Limit", err)
		}
		if string(after) != string(before) {
			t.Errorf("got the state %x, want the unchanged %x", after, before)
		}
	})
}

func TestWatchFollowsAnEntity(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank) {
		key := b.keyOf("n2")
		ctx, cancel := context.WithCancel(t.Context())
		var mu sync.Mutex
		var seen []int
		var last error
		go func() {
			for n, err := range balance.Watch(ctx, b.Node("n1"), key, struct{}{}) {
				mu.Lock()
				last = err
				if err == nil {
					seen = append(seen, n)
				}
				mu.Unlock()
			}
		}()

		// After each step comes a deposit of 1. The watch must see 0, 1, 2 and so on, and nothing
		// else.
		for i, step := range []func(){
			func() {},
			func() { b.remind(key, time.Hour); elapse(100 * time.Second) }, // changes the state, but not the reply
			func() { b.drain("n2") },
			func() {
				b.run(key, func(_ context.Context, tx *accountTx) ([]byte, error) { tx.State.Balance = 99; panic("rolled back") })
			},
		} {
			step()
			elapse(500 * time.Millisecond)
			b.deposit(key, 1, i+1)
			elapse(50 * time.Millisecond)
			mu.Lock()
			if len(seen) != i+2 || seen[i+1] != i+1 {
				t.Errorf("after deposit %d the watch has seen %v, and the error %v", i+1, seen, last)
			}
			mu.Unlock()
		}

		cancel()
		synctest.Wait()
		if !errors.Is(last, context.Canceled) {
			t.Errorf("the watch ended with %v, want context.Canceled", last)
		}
	})
}

func TestWatchesAreBounded(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{MaxQueue: 4}, func(t *testing.T, b *bank) {
		ended := make(chan error, 5)
		for range 5 {
			go func() {
				for _, err := range balance.Watch(t.Context(), b.Node("n1"), "a", struct{}{}) {
					if err != nil {
						ended <- err
					}
				}
			}()
			synctest.Wait()
		}
		if len(ended) != 1 || !errors.Is(<-ended, transport.ErrOverload) {
			t.Error("the fifth watch was not refused")
		}
	})
}

func TestScanInMemoryMode(t *testing.T) {
	withBank(t, 3, memoryMode, entity.Kind[account]{MaxActive: 5}, func(t *testing.T, b *bank) {
		// Each key's balance equals its length. Most of the keys become dormant.
		for i := range 60 {
			b.deposit(strings.Repeat("k", i+1), i+1, i+1)
		}
		for key, n := range b.stored() {
			if n != len(key) || len(b.stored()) != 60 {
				t.Fatalf("got %v", b.stored())
			}
		}

		// A host drains in the middle of a scan, which must report that instead of missing keys.
		var last error
		for _, last = range b.kind.Scan(t.Context(), b.Node("n1")) {
			if !b.hosts["n3"].Stats().Draining {
				b.drain("n3")
			}
		}
		if !errors.Is(last, entity.ErrMoving) || len(b.stored()) != 60 {
			t.Errorf("a scan during a move ended with %v, and the next found %d keys", last, len(b.stored()))
		}
	})
}

func TestViewCanCallAnotherView(t *testing.T) {
	twin := entity.View[struct{}, int]{Kind: "account", Name: "twin"}
	handler := entity.HandleView(twin, func(ctx context.Context, _ *account, _ struct{}) (int, error) {
		return balance.Call(ctx, entity.NodeOf(ctx), entity.KeyOf(ctx)+"'s twin", struct{}{})
	})
	withBanks(t, 2, entity.Kind[account]{Handlers: []entity.Handler[account]{handler}}, func(t *testing.T, b *bank) {
		b.deposit("a's twin", 3, 3)
		if got, err := twin.Call(t.Context(), b.Node("n1"), "a", struct{}{}); got != 3 || err != nil {
			t.Errorf("got %d, %v, want 3", got, err)
		}
	})
}

func TestWatchOfATimeDependentViewDoesNotSpin(t *testing.T) {
	left := entity.View[struct{}, time.Duration]{Kind: "account", Name: "left"}
	k := entity.Kind[account]{Handlers: []entity.Handler[account]{entity.HandleView(left, func(_ context.Context, a *account, _ struct{}) (time.Duration, error) {
		elapse(time.Millisecond) // lets the fake clock advance
		return time.Until(a.Due), nil
	})}}
	withBank(t, 1, storeMode, k, func(t *testing.T, b *bank) {
		b.remind("a", time.Hour)
		n := 0
		for _, err := range left.Watch(b.within(2*time.Second), b.Node("n1"), "a", struct{}{}) {
			if err == nil {
				n++
			}
		}
		if n == 0 || n > 50 {
			t.Errorf("an unchanged state yielded %d replies and %d fetches in 2 s", n, b.store.fetches.Load())
		}
		elapse(time.Second)
	})
}

func TestWatchSurvivesABurstOfCalls(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{MaxQueue: 16}, func(t *testing.T, b *bank) {
		b.store.delay = 5 * time.Millisecond
		ctx := b.within(10 * time.Second)
		var wg sync.WaitGroup
		wg.Go(func() {
			for _, err := range balance.Watch(ctx, b.Node("n1"), "a", struct{}{}) {
				if err != nil && ctx.Err() == nil {
					t.Errorf("the only watch ended: %v", err)
				}
			}
		})
		elapse(time.Second)

		// More callers than MaxQueue overload the key. Their calls may be refused, but the watch
		// must continue.
		for range 40 {
			wg.Go(func() {
				for range 50 {
					deposit.Call(ctx, b.Node("n1"), "a", 1)
					elapse(time.Millisecond)
				}
			})
		}
		wg.Wait()
	})
}

func TestKilledMethodIsRolledBack(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{HangTimeout: 2 * time.Second}, func(t *testing.T, b *bank) {
		b.deposit("a", 1, 1)
		b.onDeposit.Store(new(func(*accountTx) error { elapse(time.Minute); return nil }))
		_, err := deposit.Call(b.within(time.Second), b.Node("n1"), "a", 10)
		elapse(10 * time.Second)
		b.wantBalance("a", 1)
		elapse(2 * time.Minute)
		if got := b.stored()["a"]; got != 1 {
			t.Errorf("balance %d after the handler was killed (killed %d, call: %v)", got, b.hosts["n1"].Stats().Killed, err)
		}
	})
}

// A host sheds calls by the latency of its commits. One commit of 9 seconds must not raise that
// estimate so far that later calls are shed.
func TestOneStalledCommitFailsNoLaterCall(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.store.delay = 5 * time.Millisecond
		b.store.failNext(func(commit func() error) error { elapse(9 * time.Second); return commit() })
		deposit.Call(b.within(time.Minute), b.Node("n1"), "a", 1)

		var wg sync.WaitGroup
		var failed atomic.Int64
		var last atomic.Value
		for range 50 {
			wg.Go(func() {
				if _, err := deposit.Call(t.Context(), b.Node("n1"), "a", 1); err != nil {
					failed.Add(1)
					last.Store(err.Error())
				}
			})
		}
		wg.Wait()
		if failed.Load() > 0 {
			t.Errorf("%d of 50 calls without a deadline failed on a healthy store: %v", failed.Load(), last.Load())
		}
	})
}

// The replies of methods wait for a group commit. A Peek does not, so the duration of that is no
// reason to refuse it.
func TestSlowCommitsOfMethodsDoNotShedPeeks(t *testing.T) {
	k := entity.Kind[account]{Init: func(_ context.Context, e *entity.Entity[account]) error {
		entity.Peek(e, "peek", func(_ context.Context, a *account, _ struct{}) (int, error) {
			elapse(time.Millisecond) // the other calls queue meanwhile
			return a.Balance, nil
		})
		return nil
	}}
	withBank(t, 1, storeMode, k, func(t *testing.T, b *bank) {
		const deposits = 20
		b.store.delay = 200 * time.Millisecond
		for i := range deposits {
			b.deposit("a", 1, i+1)
		}
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() {
				got, err := entity.Call[int](b.within(100*time.Millisecond), b.hosts["n1"].Client(), "a", "peek", struct{}{})
				if got != deposits || err != nil {
					t.Errorf("peek = %d, %v, want %d", got, err, deposits)
				}
			})
		}
		wg.Wait()
	})
}
