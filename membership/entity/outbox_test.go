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
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// The alarms are due long after Idle and Expire, and one host drains halfway. All must run within
// 600 ms of their time.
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
			if got := balances[strconv.Itoa(i)]; got != alarmCredit {
				t.Errorf("key %d has the balance %d, want %d", i, got, alarmCredit)
			}
		}
	})
}

func TestAlarmSurvivesACrashAndARolloutToAStore(t *testing.T) {
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		key := b.keyOf("n2")
		b.remind(key, time.Minute)

		// The rollout imports the alarm into the store, where it outlives its owner.
		b.kind.Store = storetest.NewMemory()
		for _, id := range []string{"n1", "n2"} {
			b.drain(id)
			b.hosts[id].Close()
			b.start(b.Node(id))
		}
		b.Kill("n2")
		elapse(time.Minute + time.Second)
		if b.stored()[key] != alarmCredit {
			t.Errorf("got the balances %v, want %d", b.stored(), alarmCredit)
		}
	})
}

func TestFailedAlarmBacksOff(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var ids sync.Map
		var runs atomic.Int64
		due := time.Now().Add(time.Second)

		// The hook restores the alarm's time, which fails the run.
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
			t.Errorf("the alarm ran %d times, with the statistics %+v; want 4 to 7 runs, and one alarm 10s or more late", runs.Load(), s)
		}
		b.wantBalance("a", 0)

		// After the repair, the alarm commits once.
		b.onAlarm.Store(nil)
		elapse(time.Minute)
		b.wantBalance("a", alarmCredit)
		if b.hosts["n1"].Stats().LateAlarms != 0 {
			t.Error("the alarm still counts as late")
		}
	})
}

// A pinned key has an alarm every second. Two hosts together must run it ten times in ten seconds.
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

		// The zero state has a due alarm too, but a view of an unpinned key must not start it.
		if _, err := last.Call(t.Context(), b.Node("n1"), "without a state", struct{}{}); err != nil {
			t.Error(err)
		}

		elapse(2500 * time.Millisecond)
		runs.Store(0)
		elapse(10 * time.Second)
		if runs.Load() != 10 {
			t.Errorf("the job ran %d times in 10 s, want 10", runs.Load())
		}
	})
}

func TestLoadingSchedulesAMissingAlarm(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank) {
		data, _ := wire.AppendBody(nil, account{Due: time.Now().Add(time.Minute)}, nil)
		if _, err := b.store.Swap(t.Context(), "account", "a", 0, data); err != nil {
			t.Fatal(err)
		}
		b.wantBalance("a", 0)
		elapse(61 * time.Second)
		if b.stored()["a"] != alarmCredit {
			t.Errorf("got the balances %v, want %d", b.stored(), alarmCredit)
		}
	})
}

// The row is due, as if the store's clock were ahead.
func TestEarlyClaimCommitsNothing(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.remind("a", time.Minute)
		r, _ := b.store.Fetch(t.Context(), "account", "a")
		if _, err := b.store.Commit(t.Context(), entity.Commit{
			Kind: "account", Key: "a", Old: r.Version, State: r.State, Meta: r.Meta, SetAlarm: true, Alarm: time.Now(),
		}); err != nil {
			t.Fatal(err)
		}
		b.store.commits.Store(0)
		elapse(59 * time.Second)
		if b.store.commits.Load() != 0 {
			t.Errorf("%d commits before the alarm was due", b.store.commits.Load())
		}
		elapse(2 * time.Second)
		b.wantBalance("a", alarmCredit)
	})
}

func TestMessageTakesEffectOnce(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.deposit("a", 100, 100)
		var runs atomic.Int64
		flaky := func(*accountTx) error {
			if runs.Add(1) <= 3 {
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
		b.wantBalance("b", 5)
		if runs.Load() != 8 {
			t.Errorf("the handler ran %d times, want 3 failures and 5 successes", runs.Load())
		}
		for id, h := range b.hosts {
			if s := h.Stats(); s.Messages != 0 || s.Conflicts != 0 {
				t.Errorf("%s reports %+v, want no messages and no conflicts", id, s)
			}
		}
	})
}

func TestMessageOutlivesItsSenderAndALostCommit(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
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

		// Behind that backlog, a message from the same sender and an alarm both reach "b" within a
		// second.
		b.pay("a", "b", 1)
		b.remind("b", 0)
		elapse(time.Second)
		b.wantBalance("b", 1+alarmCredit)
		if b.hosts["n1"].Stats().Messages != entity.MaxMessages {
			t.Errorf("got the statistics %+v, want %d messages", b.hosts["n1"].Stats(), entity.MaxMessages)
		}
	})
}

func TestPendingMessagesInMemoryAreBoundedAndDrained(t *testing.T) {
	withBank(t, 2, memoryMode, entity.Kind[account]{MaxQueue: 4}, func(t *testing.T, b *bank) {
		from := b.keyOf("n2")
		b.deposit(from, 10, 10)

		// Four failing messages fill the sender's queue, so a fifth payment is refused as a whole.
		refuse := func(*accountTx) error { return errOverdrawn }
		b.onDeposit.Store(&refuse)
		for range 4 {
			b.pay(from, "to", 1)
		}
		if _, err := pay.Call(t.Context(), b.Node("n1"), from, payment{"to", 1}); !errors.Is(err, transport.ErrOverload) || !entity.SafeToRetry(err) {
			t.Errorf("got error %v, want ErrOverload", err)
		}

		// The drain hands those four to n1.
		b.drain("n2")
		b.Node("n2").Close()
		b.onDeposit.Store(nil)
		elapse(time.Second)
		b.wantBalance(from, 6)
		b.wantBalance("to", 4)
	})
}

func TestBacklogOfOneKeyDrainsWithoutPause(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		const n = 400
		b.onDeposit.Store(new(func(*accountTx) error { elapse(time.Second); return nil }))
		began := time.Now()
		b.run("src", func(_ context.Context, tx *accountTx) ([]byte, error) {
			for range n {
				deposit.Send(tx, "dst", 1)
			}
			return nil, nil
		})
		for b.stored()["dst"] < n && time.Since(began) < 3*time.Hour {
			elapse(20 * time.Second)
		}
		if took := time.Since(began); took > 2*n*time.Second {
			t.Errorf("%d messages of 1 s each took %v (delivered %d)", n, took, b.stored()["dst"])
		}
	})
}

func TestBacklogDoesNotStarveCalls(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.onDeposit.Store(new(func(*accountTx) error { elapse(20 * time.Millisecond); return nil }))
		b.run("src", func(_ context.Context, tx *accountTx) ([]byte, error) {
			for range 1000 {
				deposit.Send(tx, "dst", 1)
			}
			return nil, nil
		})
		elapse(time.Second)
		if _, err := balance.Call(b.within(5*time.Second), b.Node("n1"), "dst", struct{}{}); err != nil {
			t.Errorf("view behind a backlog of messages: %v", err)
		}
		elapse(time.Minute)
	})
}

func TestBacklogInMemoryIsNotLost(t *testing.T) {
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.onDeposit.Store(new(func(*accountTx) error { elapse(time.Second); return nil }))
		dst := b.keyOf("n2")
		b.run(b.keyOf("n1"), func(_ context.Context, tx *accountTx) ([]byte, error) {
			for range 200 {
				deposit.Send(tx, dst, 1)
			}
			return nil, nil
		})
		elapse(10 * time.Minute)
		if got := b.stored()[dst]; got != 200 {
			t.Errorf("%d of 200 messages took effect without any fault; %d pending", got, b.hosts["n1"].Stats().Messages)
		}
	})
}

// Each message sends eight more, to a depth of four: 4096 leaves, with a MaxQueue of 64. If the
// full queue refused the sends of those handlers, it could never become shorter.
func TestFanOutInMemoryDoesNotDeadlock(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	spread := entity.Method[int, int]{Kind: "account", Name: "spread"}
	var leaves atomic.Int64
	k := entity.Kind[account]{MaxQueue: 64, Handlers: []entity.Handler[account]{entity.Handle(spread, func(_ context.Context, tx *accountTx, depth int) (int, error) {
		elapse(time.Millisecond)
		switch depth {
		case 0:
			leaves.Add(1)
		default:
			for i := range 8 {
				spread.Send(tx, tx.Key()+strconv.Itoa(i), depth-1)
			}
		}
		return 0, nil
	})}}

	withBank(t, 1, memoryMode, k, func(t *testing.T, b *bank) {
		b.deposit("a", 5, 5)
		if _, err := spread.Call(t.Context(), b.Node("n1"), "r", 4); err != nil {
			t.Fatal(err)
		}
		elapse(10 * time.Minute)
		if _, err := pay.Call(t.Context(), b.Node("n1"), "a", payment{"b", 1}); err != nil || leaves.Load() != 4096 {
			t.Errorf("after 10 minutes: %d of 4096 leaves, %d pending; an unrelated Send: %v", leaves.Load(), b.hosts["n1"].Stats().Messages, err)
		}
	})
}

func TestProgramWithoutAlarmsKeepsScheduledOnes(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.remind("a", time.Minute)

		// A release without the last handler, which is the alarm, writes the key.
		all := b.kind.Handlers
		b.hosts["n1"].Close()
		b.kind.Handlers = all[:5]
		b.start(b.Node("n1"))
		b.deposit("a", 1, 1)

		// The next release has the alarm again.
		b.hosts["n1"].Close()
		b.kind.Handlers = all
		b.start(b.Node("n1"))
		elapse(5 * time.Minute)
		if got := b.stored()["a"]; got != 1+alarmCredit {
			t.Errorf("balance %d: the alarm never ran", got)
		}
	})
}

// An account in a store sends to a kind that does not share that store, and so cannot consume the
// row.
func TestUndeliverableMessageIsCounted(t *testing.T) {
	for _, name := range []string{"memory", "other store", "memory, started later"} {
		withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
			m := entity.Method[int, int]{Kind: "other", Name: "m"}
			k := entity.Kind[account]{Name: "other", Handlers: []entity.Handler[account]{entity.Handle(m, func(context.Context, *accountTx, int) (int, error) { return 0, nil })}}
			if name == "other store" {
				k.Store = storetest.NewMemory()
			}
			send := func() error {
				_, err := b.run("a", func(_ context.Context, tx *accountTx) ([]byte, error) { m.Send(tx, "x", 1); return nil, nil })
				return err
			}

			want := 0
			if name == "memory, started later" { // the sender cannot know yet
				if err := send(); err != nil {
					t.Fatal(err)
				}
				want = 1
			}
			h, err := entity.Start(t.Context(), b.Node("n1"), k)
			if err != nil {
				t.Fatal(err)
			}

			// Once the receiver is known, a send fails. Only an earlier one leaves a row, which
			// counts as unhosted.
			wantErr := protocol.ErrOtherStore
			err = send()
			elapse(time.Minute)
			rows, _ := b.store.Pending(t.Context(), "other", 9)
			if n := h.Stats().Messages + b.hosts["n1"].Stats().Messages; n != 0 {
				t.Errorf("%s: hosts that cannot deliver the message count %d as their own", name, n)
			}
			counted := 0
			for _, q := range b.Node("n1").Unhosted() {
				if q.Kind == "other" {
					counted += q.Messages
				}
			}
			if !errors.Is(err, wantErr) || len(rows) != want || counted != want {
				t.Errorf("%s: got %v, %d stranded messages and a count of %d, want %v and %d", name, err, len(rows), counted, wantErr, want)
			}
		})
	}
}

func TestMessagesInMemoryOutlastASlowSpell(t *testing.T) {
	const messages = 1000
	withBank(t, 1, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		// In the middle of a quick backlog, ten runs each take almost a minute, and then fail.
		var runs atomic.Int64
		b.onDeposit.Store(new(func(*accountTx) error {
			if n := runs.Add(1); n > 300 && n <= 310 {
				elapse(59 * time.Second)
				return errors.New("timeout")
			}
			elapse(10 * time.Microsecond)
			return nil
		}))

		b.run("src", func(_ context.Context, tx *accountTx) ([]byte, error) {
			for range messages {
				deposit.Send(tx, "dst", 1)
			}
			return nil, nil
		})
		elapse(15 * time.Minute)
		if got := b.stored()["dst"]; got != messages {
			t.Errorf("%d of %d messages took effect; %d pending", got, messages, b.hosts["n1"].Stats().Messages)
		}
	})
}

func TestMessagesShareTheCommitsOfASlowStore(t *testing.T) {
	const messages = 1000
	for _, d := range []time.Duration{5 * time.Millisecond, 60 * time.Millisecond, 150 * time.Millisecond, 600 * time.Millisecond} {
		t.Run(d.String(), func(t *testing.T) {
			withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				b.store.delay = d
				b.onDeposit.Store(new(func(*accountTx) error { elapse(10 * time.Microsecond); return nil }))
				b.run("src", func(_ context.Context, tx *accountTx) ([]byte, error) {
					for range messages {
						deposit.Send(tx, "dst", 1)
					}
					return nil, nil
				})

				began := time.Now()
				for b.stored()["dst"] < messages && time.Since(began) < 15*time.Minute {
					elapse(b.store.delay)
				}

				if got := b.stored()["dst"]; got != messages {
					t.Errorf("commits of %v: %d of %d messages took effect", b.store.delay, got, messages)
				}
				if b.store.commits.Load() > 100 {
					t.Errorf("commits of %v: %d messages took %v and %d commits, want at most 100", b.store.delay, messages, time.Since(began), b.store.commits.Load())
				}
			})
		})
	}
}

// Runs vary between 600 and about 720. Stale copies that are not dropped cause over 1,000.
func TestBacklogFollowsItsReceiver(t *testing.T) {
	withBank(t, 3, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.store.delay = 50 * time.Millisecond
		var runs atomic.Int64
		b.onDeposit.Store(new(func(*accountTx) error { runs.Add(1); elapse(20 * time.Millisecond); return nil }))
		dst, began := b.keyOf("n3"), time.Now()
		b.run(b.keyOf("n1"), func(_ context.Context, tx *accountTx) ([]byte, error) {
			for range 600 {
				deposit.Send(tx, dst, 1)
			}
			return nil, nil
		})
		elapse(8 * time.Second)
		b.drain("n3")
		for b.stored()[dst] < 600 && time.Since(began) < 10*time.Minute {
			elapse(time.Second)
		}
		if runs.Load() > 900 || time.Since(began) > 30*time.Second || b.stored()[dst] != 600 {
			t.Errorf("%d of 600 messages (12 s of work) took %v and %d runs", b.stored()[dst], time.Since(began), runs.Load())
		}
		elapse(time.Minute)
	})
}
