package entity_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

func (b *bank) pay(from, to string, amount int) {
	b.t.Helper()
	if _, err := pay.Call(b.t.Context(), b.Node("n1"), from, payment{to, amount}); err != nil {
		b.t.Error(err)
	}
}

func TestAlarmSurvivesDormancyAndMoves(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{Idle: time.Second, Expire: 5 * time.Second}, func(t *testing.T, b *bank) {
		for i := range 20 {
			b.remind(strconv.Itoa(i), time.Minute)
		}
		elapse(30 * time.Second)
		b.drain("n2")
		elapse(30*time.Second + 600*time.Millisecond)
		balances := b.stored()
		for i := range 20 {
			if got := balances[strconv.Itoa(i)]; got != 1000 {
				t.Errorf("key %d has the balance %d, want 1000", i, got)
			}
		}
	})
}

func TestAlarmSurvivesACrashAndARolloutToAStore(t *testing.T) {
	withBank(t, 2, false, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		key := b.keyOf("n2")
		b.remind(key, time.Minute)
		b.kind.Store = storetest.NewMemory()
		for _, id := range []string{"n1", "n2"} {
			b.drain(id)
			b.hosts[id].Close()
			b.start(b.Node(id))
		}
		b.Kill("n2")
		if elapse(time.Minute + time.Second); b.stored()[key] != 1000 {
			t.Errorf("got the balances %v, want 1000", b.stored())
		}
	})
}

func TestFailedAlarmBacksOff(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var ids sync.Map
		var runs atomic.Int64
		due := time.Now().Add(time.Second)
		unchanged := func(tx *accountTx) error {
			if _, seen := ids.LoadOrStore(tx.ID(), true); !seen && runs.Load() > 0 {
				t.Error("the ID of an alarm changed between its runs")
			}
			runs.Add(1)
			tx.State.Due = due
			return nil
		}
		b.onAlarm.Store(&unchanged)
		b.remind("a", time.Second)
		elapse(25 * time.Second)
		if s := b.hosts["n1"].Stats(); runs.Load() < 4 || runs.Load() > 7 || s.LateAlarms != 1 || s.OldestAlarm < 10*time.Second {
			t.Errorf("the alarm ran %d times, with the statistics %+v", runs.Load(), s)
		}
		b.wantBalance("a", 0)
		b.onAlarm.Store(nil)
		elapse(time.Minute)
		if b.wantBalance("a", 1000); b.hosts["n1"].Stats().LateAlarms != 0 {
			t.Error("the alarm still counts as late")
		}
	})
}

func TestPinnedKeyWithAlarmsIsASingleton(t *testing.T) {
	type job struct{ Last time.Time }
	var runs atomic.Int64
	every := entity.Alarm(func(j *job) time.Time { return j.Last.Add(time.Second) }, func(_ context.Context, tx *entity.Tx[job]) error {
		runs.Add(1)
		tx.State.Last = time.Now()
		return nil
	})
	last := entity.View[struct{}, time.Time]{Kind: "job", Name: "last"}
	view := entity.HandleView(last, func(_ context.Context, j *job, _ struct{}) (time.Time, error) { return j.Last, nil })
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		for _, c := range b.Nodes() {
			k := entity.Kind[job]{Name: "job", Pinned: []string{"main"}, Store: b.kind.Store, Handlers: []entity.Handler[job]{every, view}}
			if _, err := entity.Start(t.Context(), c, k); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := last.Call(t.Context(), b.Node("n1"), "without a state", struct{}{}); err != nil {
			t.Error(err)
		}
		elapse(2500 * time.Millisecond)
		runs.Store(0)
		if elapse(10 * time.Second); runs.Load() != 10 {
			t.Errorf("the job ran %d times in 10 s, want 10", runs.Load())
		}
	})
}

func TestLoadingSchedulesAMissingAlarm(t *testing.T) {
	withBank(t, 1, true, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank) {
		data, _ := wire.AppendBody(nil, account{Due: time.Now().Add(time.Minute)}, nil)
		if _, err := b.store.Swap(t.Context(), "account", "a", 0, data); err != nil {
			t.Fatal(err)
		}
		b.wantBalance("a", 0)
		if elapse(61 * time.Second); b.stored()["a"] != 1000 {
			t.Errorf("got the balances %v, want 1000", b.stored())
		}
	})
}

// The row is due, as if the store's clock were ahead.
func TestEarlyClaimCommitsNothing(t *testing.T) {
	withBank(t, 1, true, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.remind("a", time.Minute)
		r, _ := b.store.Fetch(t.Context(), "account", "a")
		if _, err := b.store.Commit(t.Context(), entity.Commit{
			Kind: "account", Key: "a", Old: r.Version, State: r.State, Meta: r.Meta, SetAlarm: true, Alarm: time.Now(),
		}); err != nil {
			t.Fatal(err)
		}
		b.store.commits.Store(0)
		if elapse(59 * time.Second); b.store.commits.Load() != 0 {
			t.Errorf("%d commits before the alarm was due", b.store.commits.Load())
		}
		elapse(2 * time.Second)
		b.wantBalance("a", 1000)
	})
}

func TestMessageTakesEffectOnce(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("a", 100, 100)
		var failures, runs atomic.Int64
		flaky := func(*accountTx) error {
			if runs.Add(1); failures.Add(1) <= 3 {
				return errOverdrawn
			}
			elapse(3 * time.Second) // long enough to be claimed again
			return nil
		}
		b.onDeposit.Store(&flaky)
		for range 5 {
			b.pay("a", "b", 1)
		}
		elapse(2 * time.Minute)
		b.wantBalance("a", 95)
		if b.wantBalance("b", 5); runs.Load() != 8 {
			t.Errorf("the handler ran %d times, want 3 failures and 5 successes", runs.Load())
		}
		for id, h := range b.hosts {
			if s := h.Stats(); s.Messages != 0 || s.Conflicts != 0 {
				t.Errorf("%s: %+v", id, s)
			}
		}
	})
}

func TestMessageOutlivesItsSenderAndALostCommit(t *testing.T) {
	withBank(t, 2, true, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		from, to := b.keyOf("n2"), b.keyOf("n1")
		b.deposit(from, 10, 10)
		b.store.failNext(func(commit func() error) error {
			defer b.Network().Kill("n2")
			return loseReply(commit)
		})
		b.pay(from, to, 3)
		b.store.failNext(loseReply) // the receiver's
		elapse(20 * time.Second)
		b.wantBalance(from, 7)
		b.wantBalance(to, 3)
	})
}

func TestMessageWaitsForAHostWithTheSameStore(t *testing.T) {
	note := entity.Method[int, int]{Kind: "ledger", Name: "note"}
	withBank(t, 1, true, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var runs atomic.Int64
		ledger := entity.Kind[int]{Name: "ledger", Store: storetest.NewMemory(), Handlers: []entity.Handler[int]{
			entity.Handle(note, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
				runs.Add(1)
				*tx.State += n
				return 0, nil
			}),
		}}
		send := func(_ context.Context, tx *accountTx) ([]byte, error) { note.Send(tx, "x", 1); return nil, nil }
		b.run("a", send)
		wrong, err := entity.Start(t.Context(), b.Node("n1"), ledger)
		if err != nil {
			t.Fatal(err)
		}
		b.run("a", send)
		if elapse(10 * time.Second); runs.Load() != 0 {
			t.Error("a receiver with another store ran the handler")
		}
		wrong.Close()
		ledger.Store = b.store
		if _, err := entity.Start(t.Context(), b.Node("n1"), ledger); err != nil {
			t.Fatal(err)
		}
		if elapse(time.Second); runs.Load() != 2 {
			t.Errorf("%d messages arrived, want 2", runs.Load())
		}
	})
}

func TestStuckReceiverDelaysNoOtherKey(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		stuck := func(tx *accountTx) error {
			if tx.Key() == "stuck" {
				<-t.Context().Done()
			}
			return nil
		}
		b.onDeposit.Store(&stuck)
		b.run("a", func(_ context.Context, tx *accountTx) ([]byte, error) {
			for range entity.MaxMessages {
				deposit.Send(tx, "stuck", 1)
			}
			return nil, nil
		})
		b.deposit("a", 1, 1)
		elapse(12 * time.Second)
		b.pay("a", "b", 1)
		b.remind("b", 0)
		elapse(time.Second)
		if b.wantBalance("b", 1001); b.hosts["n1"].Stats().Messages != entity.MaxMessages {
			t.Errorf("got the statistics %+v, want %d messages", b.hosts["n1"].Stats(), entity.MaxMessages)
		}
	})
}

func TestPendingMessagesInMemoryAreBoundedAndDrained(t *testing.T) {
	withBank(t, 2, false, entity.Kind[account]{MaxQueue: 4}, func(t *testing.T, b *bank) {
		from := b.keyOf("n2")
		b.deposit(from, 10, 10)
		refuse := func(*accountTx) error { return errOverdrawn }
		b.onDeposit.Store(&refuse)
		for range 4 {
			b.pay(from, "to", 1)
		}
		if _, err := pay.Call(t.Context(), b.Node("n1"), from, payment{"to", 1}); !errors.Is(err, transport.ErrOverload) || !entity.SafeToRetry(err) {
			t.Errorf("got error %v, want ErrOverload", err)
		}
		time.AfterFunc(5*time.Second, func() { b.onDeposit.Store(nil) })
		b.drain("n2")
		b.Node("n2").Close()
		b.wantBalance(from, 6)
		b.wantBalance("to", 4)
	})
}
