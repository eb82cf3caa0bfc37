package entity_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// These tests cover messages and alarms in memory mode, and during a rollout that adds a store.

// withMemoryBank runs test on three hosts in memory mode. The key from is on n2, and to is on n3.
func withMemoryBank(t *testing.T, k entity.Kind[account], test func(t *testing.T, b *bank, from, to string)) {
	withBank(t, 3, memoryMode, k, func(t *testing.T, b *bank) { test(t, b, b.keyOf("n2"), b.keyOf("n3")) })
}

// sendDeposits makes the key from send n deposits of 1.
func (b *bank) sendDeposits(from, to string, n int) {
	b.t.Helper()
	_, err := b.run(from, func(_ context.Context, tx *accountTx) ([]byte, error) {
		for range n {
			deposit.Send(tx, to, 1)
		}
		return nil, nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *bank) duringDeposits(fn func(*accountTx) error) { b.onDeposit.Store(&fn) }

func (b *bank) slowDeposits(d time.Duration) {
	b.duringDeposits(func(*accountTx) error {
		elapse(d)
		return nil
	})
}

// loseNextReply resets the link between n2 and n3 during the next deposit to key, which then commits.
// It calls also first, and returns the number of runs on that key.
func (b *bank) loseNextReply(key string, also func(*accountTx)) *atomic.Int64 {
	var runs atomic.Int64
	b.duringDeposits(func(tx *accountTx) error {
		if tx.Key() != key {
			return nil
		}
		also(tx)
		if runs.Add(1) == 1 {
			b.Network().Reset("n2", "n3")
			elapse(10 * time.Millisecond)
		}
		return nil
	})
	return &runs
}

// addStore replaces the host of a node with one in store mode.
func (b *bank) addStore(id string) {
	b.t.Helper()
	if b.store == nil {
		b.store = newFaultyStore()
		b.kind.Store = b.store
	}
	b.drain(id)
	b.hosts[id].Close()
	b.start(b.Node(id))
}

func TestResetConnectionLosesNoMessage(t *testing.T) {
	withMemoryBank(t, entity.Kind[account]{}, func(t *testing.T, b *bank, from, to string) {
		b.slowDeposits(5 * time.Millisecond)
		b.sendDeposits(from, to, 200)
		for range 3 {
			elapse(302 * time.Millisecond)
			b.Network().Reset("n2", "n3")
		}
		elapse(time.Minute)
		b.wantBalance(to, 200)
	})
}

// The receipt of the first attempt must reach the host of the second, also if the key has no state.
func TestMessageInDoubtTakesEffectOnce(t *testing.T) {
	changes := map[string]func(*bank){
		"no change":       func(*bank) {},
		"receiver moves":  func(b *bank) { b.drain("n3") },
		"receiver exits":  func(b *bank) { b.drain("n3"); b.Node("n3").Close() },
		"sender exits":    func(b *bank) { b.drain("n2"); b.Node("n2").Close() },
		"both add stores": func(b *bank) { b.addStore("n1"); b.addStore("n2"); b.addStore("n3") },
	}
	for name, change := range changes {
		for _, deletes := range []bool{false, true} {
			t.Run(name+",deletes="+strconv.FormatBool(deletes), func(t *testing.T) {
				withMemoryBank(t, entity.Kind[account]{DormantAfterCall: true}, func(t *testing.T, b *bank, from, to string) {
					log := b.keyOf("n1")
					runs := b.loseNextReply(to, func(tx *accountTx) {
						deposit.Send(tx, log, 1)
						if deletes {
							tx.Delete()
						}
					})
					b.sendDeposits(from, to, 1)
					elapse(20 * time.Millisecond) // less than the first backoff
					change(b)
					elapse(time.Minute)
					b.wantBalance(log, 1)
					if runs.Load() != 1 {
						t.Errorf("the handler ran %d times", runs.Load())
					}
				})
			})
		}
	}
}

func TestReceiptsOfADeletedKeyAreInNoCount(t *testing.T) {
	withMemoryBank(t, entity.Kind[account]{MaxKeys: 1}, func(t *testing.T, b *bank, from, to string) {
		// A message deletes its key, which leaves only a receipt on n3.
		b.deposit(to, 1, 1)
		b.duringDeposits(func(tx *accountTx) error {
			tx.Delete()
			return nil
		})
		b.sendDeposits(from, to, 1)
		elapse(time.Second)
		b.onDeposit.Store(nil)
		if s := b.hosts["n3"].Stats(); s.Active+s.Dormant+s.Moving != 0 {
			t.Errorf("n3 counts a key: %+v", s)
		}

		// Another key can take the one place of MaxKeys, and the deleted key then counts as new.
		for i := 0; ; i++ {
			if other := "other" + strconv.Itoa(i); b.Node("n3").Owner(other) == "n3" {
				b.deposit(other, 1, 1)
				break
			}
		}
		if _, err := deposit.Call(t.Context(), b.Node("n1"), to, 1); !errors.Is(err, entity.ErrTooManyKeys) {
			t.Errorf("got error %v for the deleted key, want ErrTooManyKeys", err)
		}

		// Only that other key counts as moved.
		b.drain("n3")
		if s := b.hosts["n3"].Stats(); s.MovedOut != 1 || s.Discarded != 0 {
			t.Errorf("n3 has moved %d states and discarded %d, want 1 and 0", s.MovedOut, s.Discarded)
		}
	})
}

// The handler hangs only on n3. The drain of n3 kills it, and the message then commits on the next
// owner.
func TestMessageWhoseHandlerIsKilledRunsAgain(t *testing.T) {
	withMemoryBank(t, entity.Kind[account]{}, func(t *testing.T, b *bank, from, to string) {
		b.duringDeposits(func(tx *accountTx) error {
			if tx.Node().ID() == "n3" {
				<-t.Context().Done()
			}
			return nil
		})

		b.sendDeposits(from, to, 1)
		elapse(time.Second)
		if err := b.hosts["n3"].Drain(b.within(2 * time.Minute)); err != nil {
			t.Fatal(err)
		}
		elapse(time.Minute)
		b.wantBalance(to, 1)
	})
}

// Each side may have run the message, and a merge would then count it twice.
func TestMessageInDoubtWaitsForAHostThatIsDown(t *testing.T) {
	sum := func(here *account, arrived account) { here.Balance += arrived.Balance }
	withMemoryBank(t, entity.Kind[account]{FailoverDelay: -1, Merge: sum}, func(t *testing.T, b *bank, from, to string) {
		b.slowDeposits(time.Second)
		b.sendDeposits(from, to, 1)
		elapse(time.Second / 2)
		b.Partition("n3")
		elapse(40 * time.Second)
		b.Heal()
		elapse(3 * time.Minute)
		b.wantBalance(to, 1)
	})
}

// The host returns, drains and restarts during one backoff of the message.
func TestMessageInDoubtFollowsAHostThatReturnsAndRestarts(t *testing.T) {
	withMemoryBank(t, entity.Kind[account]{FailoverDelay: time.Minute}, func(t *testing.T, b *bank, from, to string) {
		b.deposit(to, 1, 1)
		b.Network().Freeze("n3")
		b.sendDeposits(from, to, 1)
		elapse(35 * time.Second)
		b.Network().Reset("n2", "n3") // the request never arrives
		b.Network().Thaw("n3")
		b.WaitAgree()
		b.drain("n3")
		b.hosts["n3"].Close()
		b.start(b.Node("n3"))
		elapse(3 * time.Minute)
		b.wantBalance(to, 2)
	})
}

// The sender is cut off meanwhile, so only other hosts can tell it whether the receiver has drained.
func TestMessageInDoubtIsRepeatedOnlyAfterADrain(t *testing.T) {
	restart := func(b *bank, id string) {
		b.Kill(id)
		b.start(b.Restart(id))
	}
	tests := []struct {
		name     string
		change   func(*bank)
		repeated bool
	}{
		{name: "drain and restart", repeated: true, change: func(b *bank) { b.drain("n3"); restart(b, "n3") }},
		{name: "drain and exit", repeated: true, change: func(b *bank) { b.drain("n3"); b.Node("n3").Close() }},
		{name: "drain and kill", repeated: true, change: func(b *bank) { b.drain("n3"); b.Kill("n3") }},
		{name: "rolling restart", repeated: true, change: func(b *bank) {
			for _, id := range []string{"n3", "n1"} {
				b.drain(id)
				restart(b, id)
			}
		}},
		{name: "crash", repeated: false, change: func(b *bank) { restart(b, "n3") }},
		{name: "crash after a resume", repeated: false, change: func(b *bank) {
			b.drain("n3")
			if err := b.hosts["n3"].Resume(b.t.Context()); err != nil {
				b.t.Fatal(err)
			}
			elapse(time.Second)
			restart(b, "n3")
		}},
	}
	for _, tt := range tests {
		for _, arrives := range []bool{false, true} {
			t.Run(tt.name+",arrives="+strconv.FormatBool(arrives), func(t *testing.T) {
				withMemoryBank(t, entity.Kind[account]{FailoverDelay: -1}, func(t *testing.T, b *bank, from, to string) {
					b.deposit(to, 1, 1)
					var runs atomic.Int64
					b.duringDeposits(func(*accountTx) error {
						runs.Add(1)
						elapse(time.Second / 2)
						return nil
					})
					b.Network().Change("n2", "n3", func(f *transporttest.Faults) { f.Hold = !arrives })
					b.sendDeposits(from, to, 1)
					elapse(time.Second / 10)
					b.Partition("n2")
					b.Network().Reset("n2", "n3")
					elapse(20 * time.Second)
					tt.change(b)
					b.Heal()
					elapse(3 * time.Minute)

					var want int64
					if arrives || tt.repeated {
						want = 1
					}
					if got := runs.Load(); got != want {
						t.Errorf("the handler ran %d times, want %d", got, want)
					}
					if n := b.hosts["n2"].MessagesInMemory(); n != 0 {
						t.Errorf("the sender still holds %d messages", n)
					}
				})
			})
		}
	}
}

// The sender knows of the drain, but is then cut off from the host that has the receipt.
func TestMessageInDoubtWaitsForTheSuccessorOfADrainedHost(t *testing.T) {
	sum := func(here *account, arrived account) { here.Balance += arrived.Balance }
	withMemoryBank(t, entity.Kind[account]{FailoverDelay: -1, Merge: sum}, func(t *testing.T, b *bank, from, to string) {
		for i := 0; !slices.Equal(b.Node("n1").Ring().AppendOwners(nil, to, 2), []string{"n3", "n1"}); i++ {
			to = "to" + strconv.Itoa(i)
		}
		b.loseNextReply(to, func(*accountTx) {})
		b.sendDeposits(from, to, 1)
		elapse(20 * time.Millisecond) // less than the first backoff
		b.drain("n3")
		b.Partition("n2")
		b.Network().Reset("n2", "n1")
		b.Network().Reset("n2", "n3")
		elapse(70 * time.Second)
		b.Heal()
		elapse(3 * time.Minute)
		b.wantBalance(to, 1)
	})
}

func TestMessageInDoubtIsNotRepeatedWhenAReplacementDrains(t *testing.T) {
	withBank(t, 4, memoryMode, entity.Kind[account]{FailoverDelay: -1}, func(t *testing.T, b *bank) {
		from, to, log := b.keyOf("n2"), b.keyOf("n3"), b.keyOf("n1")
		b.Kill("n4") // the sender cannot rule out that n4 remembers a drain
		elapse(30 * time.Second)
		var runs atomic.Int64
		b.duringDeposits(func(tx *accountTx) error {
			if tx.Key() != to {
				return nil
			}
			deposit.Send(tx, log, 1)
			if runs.Add(1) == 1 {
				b.Network().Change("n3", "n2", func(f *transporttest.Faults) { f.Hold = true })
			}
			return nil
		})
		b.sendDeposits(from, to, 1)
		elapse(50 * time.Millisecond)

		b.Kill("n3")
		b.Network().Reset("n2", "n3")
		b.Network().Heal("n2", "n3")
		b.start(b.Restart("n3"))
		elapse(10 * time.Second)
		b.drain("n3")
		elapse(3 * time.Minute)
		b.wantBalance(log, 1)
	})
}

func TestDrainHandsOverUndeliveredMessages(t *testing.T) {
	var recovered atomic.Bool
	tests := []struct {
		name     string
		messages int
		handler  func(*accountTx) error
	}{
		{"backlog", 1000, func(*accountTx) error { elapse(100 * time.Millisecond); return nil }},
		{"in flight", 3, func(*accountTx) error { elapse(30 * time.Second); return nil }},
		{"in backoff", 10, func(*accountTx) error {
			if !recovered.Load() {
				return errOverdrawn
			}
			return nil
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withMemoryBank(t, entity.Kind[account]{}, func(t *testing.T, b *bank, from, to string) {
				recovered.Store(false)
				b.duringDeposits(tt.handler)
				b.sendDeposits(from, to, tt.messages)
				elapse(10 * time.Second)

				// The sender's host stops long before its messages could all be delivered.
				if err := b.hosts["n2"].Drain(b.within(10 * time.Second)); err != nil {
					t.Fatal(err)
				}
				b.Node("n2").Close()

				recovered.Store(true)
				elapse(5 * time.Minute)
				b.wantBalance(to, tt.messages)
			})
		})
	}
}

// The sender repeats the parcel after its timeout, while the receiver already delivers the messages.
func TestMessagesAreAdoptedOnceWhenTheReplyIsLate(t *testing.T) {
	withBank(t, 3, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		from, to := b.keyOf("n2"), b.keyOf("n1")
		b.drain("n3") // a parcel may go to any host, and only the replies of n1 will be late
		b.deposit(to, 1, 1)
		b.duringDeposits(func(*accountTx) error { return errOverdrawn })
		b.sendDeposits(from, to, 5)
		elapse(10 * time.Second)

		// n1 and n2 still reach each other through the indirect probes of n3.
		b.Network().Refuse(transporttest.Any)
		b.Network().Change("n1", "n2", func(x *transporttest.Faults) { x.Hold = true })
		b.onDeposit.Store(nil) // the messages are in their backoff
		drained := make(chan error)
		go func() { drained <- b.hosts["n2"].Drain(b.within(time.Minute)) }()
		elapse(8 * time.Second)
		b.wantBalance(to, 6)
		if sender := b.hosts["n2"]; !sender.Stats().Settling || sender.MessagesInMemory() != 5 {
			t.Error("no parcel is open")
		}
		b.Network().Change("n1", "n2", func(x *transporttest.Faults) { x.Hold = false })
		if err := <-drained; err != nil {
			t.Fatal(err)
		}
		elapse(time.Minute)
		b.wantBalance(to, 6)
	})
}

// The last host holds a message to a kind that has no host. Its drain must time out and report that
// message.
func TestDrainOfTheLastHostWaitsForItsMessages(t *testing.T) {
	withBank(t, 2, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.drain("n2")
		_, err := b.run("from", func(_ context.Context, tx *accountTx) ([]byte, error) {
			entity.Method[int, int]{Kind: "gone", Name: "m"}.Send(tx, "k", 1)
			return nil, nil
		})
		if err != nil {
			t.Fatal(err)
		}

		err = b.hosts["n1"].Drain(b.within(10 * time.Second))
		if err == nil || !strings.Contains(err.Error(), "1 undelivered") || !b.hosts["n1"].Stats().Settling {
			t.Errorf("Drain = %v, with %+v", err, b.hosts["n1"].Stats())
		}
	})
}

func TestDrainOfTheLastHostEndsTheBackoffOfItsMessages(t *testing.T) {
	withBank(t, 1, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var healthy, done atomic.Bool
		work := entity.Method[int, int]{Kind: "worker", Name: "work"}
		workers := entity.Kind[int]{Name: work.Kind, Handlers: []entity.Handler[int]{
			entity.Handle(work, func(context.Context, *entity.Tx[int], int) (int, error) {
				if !healthy.Load() {
					return 0, errOverdrawn
				}
				done.Store(true)
				return 0, nil
			}),
		}}
		if _, err := entity.Start(t.Context(), b.Node("n1"), workers); err != nil {
			t.Fatal(err)
		}

		// A message to the worker fails until its backoff is longer than the drain may take.
		_, err := b.run("from", func(_ context.Context, tx *accountTx) ([]byte, error) {
			work.Send(tx, "k", 1)
			return nil, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		elapse(55 * time.Second) // the next attempt is 26 seconds away

		// No host could take the message over, so the drain must deliver it now.
		healthy.Store(true)
		if err := b.hosts["n1"].Drain(b.within(5 * time.Second)); err != nil || !done.Load() {
			t.Errorf("Drain = %v, and delivered is %t", err, done.Load())
		}
	})
}

// The last host in memory mode has only hosts with a store to take its messages.
func TestFailingMessagesSurviveARollout(t *testing.T) {
	withMemoryBank(t, entity.Kind[account]{}, func(t *testing.T, b *bank, from, to string) {
		b.duringDeposits(func(*accountTx) error { return errOverdrawn })
		b.sendDeposits(from, to, 5)
		for _, id := range []string{"n1", "n2", "n3", "n1"} {
			elapse(time.Second)
			b.addStore(id)
		}
		if rows, err := b.admin().Pending(t.Context(), "account", 10); len(rows) != 5 || err != nil {
			t.Errorf("got %d pending messages and error %v, want 5", len(rows), err)
		}
		b.onDeposit.Store(nil)
		elapse(time.Minute)
		b.wantBalance(to, 5)
	})
}

func TestMessagesCrossBetweenTheModes(t *testing.T) {
	withMemoryBank(t, entity.Kind[account]{}, func(t *testing.T, b *bank, stored, inMemory string) {
		b.addStore("n2")
		elapse(time.Second)
		b.slowDeposits(20 * time.Millisecond) // so that claims deliver copies
		b.sendDeposits(stored, inMemory, 300)
		b.sendDeposits(inMemory, stored, 300)
		elapse(time.Second)
		b.Network().Reset("n2", "n3")
		elapse(2 * time.Minute)
		b.wantBalance(inMemory, 300)
		b.wantBalance(stored, 300)
		if rows, err := b.store.Pending(t.Context(), "account", 10); len(rows) != 0 || err != nil {
			t.Errorf("the store still has the rows %v, or the error %v", rows, err)
		}
	})
}

// The reply is lost, so the row outlives the receiver's time in memory mode.
func TestRowConsumedInMemoryIsNotConsumedAgain(t *testing.T) {
	withMemoryBank(t, entity.Kind[account]{}, func(t *testing.T, b *bank, stored, inMemory string) {
		b.addStore("n1")
		b.addStore("n2")
		elapse(time.Second)
		runs := b.loseNextReply(inMemory, func(*accountTx) {})
		b.sendDeposits(stored, inMemory, 1)
		elapse(20 * time.Millisecond)
		if runs.Load() != 1 {
			t.Fatal("the message has not run in memory mode")
		}
		b.addStore("n3")
		elapse(2 * time.Minute)
		b.wantBalance(inMemory, 1)
		if rows, err := b.store.Pending(t.Context(), "account", 10); len(rows) != 0 || err != nil {
			t.Errorf("the store still has the rows %v, or the error %v", rows, err)
		}
	})
}

func TestScanDuringARolloutIsCompleteOrFails(t *testing.T) {
	withMemoryBank(t, entity.Kind[account]{}, func(t *testing.T, b *bank, _, last string) {
		const keys = 30
		for i := range keys {
			b.deposit("key"+strconv.Itoa(i), 1, 1)
		}
		b.deposit(last, 1, 1)
		wantErrMoving := func(when string) {
			t.Helper()
			for item, err := range b.kind.Scan(t.Context(), b.Node("n1")) {
				if !errors.Is(err, entity.ErrMoving) {
					t.Fatalf("%s: got the key %q and error %v, want ErrMoving", when, item.Key, err)
				}
			}
		}
		b.addStore("n1")
		b.addStore("n2")
		wantErrMoving("beside a host in memory mode")

		// The last host is no longer announced, but cannot hand over its states.
		b.store.rejectsKey.Store(&last)
		if b.hosts["n3"].Drain(b.within(time.Second)) == nil {
			t.Fatal("the drain is complete")
		}
		wantErrMoving("while that host drains")

		b.store.rejectsKey.Store(nil)
		b.drain("n3")
		if got := len(b.stored()); got != keys+1 {
			t.Errorf("got %d keys, want %d", got, keys+1)
		}
	})
}

// failingAlarm gives key an alarm that always fails, and returns the number of its runs.
func (b *bank) failingAlarm(key string) *atomic.Int64 {
	var runs atomic.Int64
	fail := func(*accountTx) error {
		runs.Add(1)
		return errOverdrawn
	}
	b.onAlarm.Store(&fail)
	b.remind(key, time.Second)
	return &runs
}

// disturb writes to key once a second, and moves it away from n3 or back before every other write.
func (b *bank) disturb(key string, seconds int) {
	b.t.Helper()
	for i := range seconds {
		switch i % 4 {
		case 0:
			b.drain("n3")
		case 2:
			if err := b.hosts["n3"].Resume(b.t.Context()); err != nil {
				b.t.Fatal(err)
			}
		}
		b.deposit(key, 1, i+1)
		elapse(time.Second)
	}
}

func TestBackoffOfAnAlarmHoldsThroughWritesDormancyAndMoves(t *testing.T) {
	withMemoryBank(t, entity.Kind[account]{DormantAfterCall: true}, func(t *testing.T, b *bank, _, key string) {
		runs := b.failingAlarm(key)
		b.disturb(key, 60)
		if n := runs.Load(); n < 6 || n > 7 { // after 1, 2, 4, 8, 16 and 32 seconds
			t.Errorf("the alarm ran %d times in a minute, want 6 or 7", n)
		}
	})
}

func TestDroppedAlarmInMemoryStaysDroppedUntilItsTimeChanges(t *testing.T) {
	withMemoryBank(t, entity.Kind[account]{DormantAfterCall: true}, func(t *testing.T, b *bank, _, key string) {
		runs := b.failingAlarm(key)
		elapse(3 * time.Second)
		rows, err := b.admin().Pending(t.Context(), "account", 10)
		if len(rows) != 1 || err != nil {
			t.Fatalf("got the rows %v and error %v", rows, err)
		}
		if found, err := b.admin().Drop(t.Context(), "account", rows[0].ID); !found || err != nil {
			t.Fatalf("Drop = %t, %v", found, err)
		}

		// Writes, reloads, moves and a rollout to a store must not revive the alarm.
		runs.Store(0)
		b.disturb(key, 12)
		for _, id := range []string{"n1", "n2", "n3"} {
			b.addStore(id)
		}
		elapse(time.Minute)
		if runs.Load() != 0 {
			t.Errorf("the dropped alarm ran %d times", runs.Load())
		}

		// A new time does.
		b.remind(key, time.Second)
		elapse(2 * time.Second)
		if runs.Load() == 0 {
			t.Error("the alarm has not run at its new time")
		}
	})
}
