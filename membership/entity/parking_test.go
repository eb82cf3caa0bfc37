package entity_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// parkedRows returns the parked rows that an operator finds under a kind.
func (b *bank) parkedRows(kind string) []entity.Pending {
	b.t.Helper()
	rows, err := b.operator("n1").Pending(b.within(time.Minute), kind, entity.MaxAdminRows)
	if err != nil {
		b.t.Fatal(err)
	}
	return slices.DeleteFunc(rows, func(p entity.Pending) bool { return !p.Parked })
}

// addSender starts another kind on n1, and returns a function that makes it send a deposit of 1.
func (b *bank) addSender() (send func(to string)) {
	b.t.Helper()
	forward := entity.Method[string, int]{Kind: "sender", Name: "forward"}
	k := entity.Kind[int]{Name: forward.Kind, Store: b.kind.Store, Handlers: []entity.Handler[int]{
		entity.Handle(forward, func(_ context.Context, tx *entity.Tx[int], to string) (int, error) {
			deposit.Send(tx, to, 1)
			return 0, nil
		}),
	}}
	if _, err := entity.Start(b.t.Context(), b.Node("n1"), k); err != nil {
		b.t.Fatal(err)
	}
	return func(to string) {
		if _, err := forward.Call(b.t.Context(), b.Node("n1"), "k", to); err != nil {
			b.t.Fatal(err)
		}
	}
}

// spread sends a deposit of 1 to each of n keys.
func (b *bank) spread(n int) {
	b.t.Helper()
	_, err := b.run("src", func(_ context.Context, tx *accountTx) ([]byte, error) {
		for i := range n {
			deposit.Send(tx, "k"+strconv.Itoa(i), 1)
		}
		return nil, nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
}

func TestMaxAttemptsParksUntilARetry(t *testing.T) {
	// Each sends work to the key dst, and returns the kind that lists it, and its effect on the balance.
	sources := map[string]func(b *bank) (kind string, effect int){
		"message": func(b *bank) (string, int) { b.flood("src", "dst", 1); return "account", 1 },
		"alarm":   func(b *bank) (string, int) { b.remind("dst", time.Second); return "account", alarmCredit },
		"message from another kind": func(b *bank) (string, int) {
			b.addSender()("dst")
			if b.store == nil {
				return "sender", 1
			}
			return "account", 1
		},
	}
	failures := map[string]func() error{
		"error": func() error { return errors.New("out of paper") },
		"panic": func() error { panic("out of paper") },
	}

	for source, send := range sources {
		for failure, fail := range failures {
			t.Run(source+","+failure, func(t *testing.T) {
				withBanks(t, 2, entity.Kind[account]{MaxAttempts: 3}, func(t *testing.T, b *bank) {
					var runs atomic.Int32
					hook := new(func(*accountTx) error { runs.Add(1); return fail() })
					b.onDeposit.Store(hook)
					b.onAlarm.Store(hook)
					kind, effect := send(b)

					// The row is parked twice, after three runs each time. The handler is repaired
					// before the second retry.
					for _, want := range []int32{3, 6} { // a retry restores all attempts
						elapse(time.Minute)
						rows := b.parkedRows(kind)
						if runs.Load() != want || len(rows) != 1 || rows[0].Attempts != 3 || !strings.Contains(rows[0].Error, "out of paper") {
							t.Fatalf("got %d runs and the parked rows %+v, want %d runs and one row", runs.Load(), rows, want)
						}
						if want == 6 {
							b.onDeposit.Store(nil)
							b.onAlarm.Store(nil)
						}
						if found, err := b.operator("n2").Retry(t.Context(), kind, rows[0].ID); !found || err != nil {
							t.Fatalf("Retry = %v, %v", found, err)
						}
					}

					elapse(15 * time.Second)
					b.wantBalance("dst", effect)
					if rows := b.parkedRows(kind); len(rows) > 0 {
						t.Errorf("still parked: %+v", rows)
					}
				})
			})
		}
	}
}

func TestParkedRowsOutlastADrainAndAreNoBacklog(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{MaxAttempts: 2}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(0, errOverdrawn))
		b.onAlarm.Store(j.hook(0, errOverdrawn))
		key := b.keyOf("n2")
		b.flood(key, "dst", 1)
		b.remind(key, time.Second)
		b.remind("distant", 230*365*24*time.Hour) // as far away as a parked row
		elapse(10 * time.Second)
		b.drain("n2")
		b.hosts["n2"].Close()
		elapse(5 * time.Minute)
		s := b.hosts["n1"].Stats()
		if len(j.all()) != 4 || s.Parked != 2 || s.Messages+s.LateAlarms != 0 || s.OldestMessage+s.OldestAlarm != 0 {
			t.Errorf("got %d runs and the statistics %+v, want 4 runs, 2 parked rows and no backlog", len(j.all()), s)
		}

		b.onDeposit.Store(j.hook(25*time.Second, nil))
		b.flood("src", "slow", 2)
		elapse(20 * time.Second)
		if s := b.hosts["n1"].Stats(); s.Messages != 2 || s.OldestMessage < 5*time.Second || s.OldestMessage > 20*time.Second {
			t.Errorf("got %d messages, the oldest for %v, want only the running one and the next", s.Messages, s.OldestMessage)
		}
		elapse(35 * time.Second)

		b.onDeposit.Store(nil)
		b.onAlarm.Store(nil)
		if n, err := b.operator("n1").RetryAll(t.Context(), "account"); n != 2 || err != nil {
			t.Errorf("RetryAll = %d, %v, want 2", n, err)
		}
		elapse(15 * time.Second)
		b.wantBalance("dst", 1)
		b.wantBalance(key, alarmCredit)
	})
}

func TestNewTimeReplacesAParkedAlarm(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank) {
		var j journal
		b.onAlarm.Store(j.hook(0, errOverdrawn))
		b.remind("k", time.Second)
		elapse(time.Minute)
		b.onAlarm.Store(nil)
		b.deposit("k", 1, 1) // a write that keeps the time does not revive it
		elapse(time.Minute)
		b.wantBalance("k", 1)
		b.remind("k", time.Second)
		elapse(2 * time.Second)
		b.wantBalance("k", 1+alarmCredit)
	})
}

func TestMaxAttemptsIsChecked(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.hosts["n1"].Close()
		for limit, s := range map[int]entity.Store{-1: b.store, 3: claimOnlyStore{b.store}} {
			k := b.kind
			k.Store, k.MaxAttempts = s, limit
			if _, err := entity.Start(t.Context(), b.Node("n1"), k); !errors.Is(err, entity.ErrConfig) || !strings.Contains(err.Error(), "MaxAttempts") {
				t.Errorf("with a limit of %d and a %T: got error %v, want ErrConfig", limit, s, err)
			}
		}
	})
}

// An unmarkedStore ignores QueueChange.Mark, as a store that was written for an earlier release does. Its lease
// methods are its own.
type unmarkedStore struct {
	entity.TxStore
	leases entity.LeaseStore
}

func (s unmarkedStore) Upcoming(ctx context.Context, q entity.QueueQuery) ([]entity.QueueEntry, time.Time, error) {
	return s.leases.Upcoming(ctx, q)
}

func (s unmarkedStore) Kinds(ctx context.Context) ([]string, error) { return s.leases.Kinds(ctx) }

func (s unmarkedStore) Reschedule(ctx context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	changes = slices.Clone(changes)
	for i := range changes {
		changes[i].Mark = 0
	}
	return s.leases.Reschedule(ctx, changes)
}

func TestStartWarnsOfAStoreThatIgnoresMarks(t *testing.T) {
	for name, tt := range map[string]struct {
		wrap     func(*storetest.Memory) entity.LeaseStore
		warnings int
	}{
		"included store": {func(m *storetest.Memory) entity.LeaseStore { return m }, 0},
		"wrapper":        {func(m *storetest.Memory) entity.LeaseStore { return &faultyStore{Memory: m, adapted: true} }, 0},
		"without marks":  {func(m *storetest.Memory) entity.LeaseStore { return unmarkedStore{m, m} }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				var log sharedLog
				config := clustertest.Config{Node: func(c *membership.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }}
				k := slowAccounts(new(atomic.Int64))
				k.Name, k.Store, k.MaxAttempts = "account", tt.wrap(storetest.NewMemory()), 3
				if _, err := entity.Start(t.Context(), config.New(t, 1).Node("n1"), k); err != nil {
					t.Fatal(err)
				}
				if got := log.count("WARN", "QueueChange.Mark"); got != tt.warnings {
					t.Errorf("got %d warnings, want %d", got, tt.warnings)
				}
			})
		})
	}
}

// A crashingBank gives each host its own link to the store, which a crash cuts.
type crashingBank struct {
	*bank
	links   map[string]*atomic.Pointer[faultyStore]
	crashes int
}

func newCrashingBank(b *bank) *crashingBank {
	c := &crashingBank{bank: b, links: make(map[string]*atomic.Pointer[faultyStore])}
	for id := range b.hosts {
		c.links[id] = new(atomic.Pointer[faultyStore])
		c.reconnect(id)
	}
	return c
}

func (c *crashingBank) reconnect(id string) {
	c.links[id].Store(c.store.link())
	c.restart(id, c.links[id].Load())
}

// supervise restarts the hosts that crash, for the given time.
func (c *crashingBank) supervise(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); elapse(100 * time.Millisecond) {
		for id, link := range c.links {
			if link.Load().cut.Load() {
				c.crashes++
				c.reconnect(id)
			}
		}
	}
}

func TestCrashesChargeOnlyTheGuiltyRow(t *testing.T) {
	for _, guilty := range []string{"message", "alarm"} {
		t.Run(guilty, func(t *testing.T) {
			withBank(t, 2, storeMode, entity.Kind[account]{MaxAttempts: 4}, func(t *testing.T, b *bank) {
				const count = 40
				c := newCrashingBank(b)
				poison := b.keyOf("n2")
				var repaired atomic.Bool

				// The guilty row adds alarmCredit to its key, and then crashes n2 while healthy
				// messages run there. Those must still see their first attempt.
				hook := new(func(tx *accountTx) error {
					if tx.Key() == poison && tx.State.Balance >= alarmCredit && !repaired.Load() {
						elapse(500 * time.Millisecond)
						c.links["n2"].Load().cut.Store(true)
					} else if tx.Attempt() != 1 {
						t.Errorf("%s runs as attempt %d", tx.Key(), tx.Attempt())
					}
					elapse(2 * time.Second)
					return nil
				})
				b.onDeposit.Store(hook)
				b.onAlarm.Store(hook)

				b.spread(count)
				if guilty == "alarm" {
					b.remind(poison, time.Second)
				} else {
					b.run(poison, func(_ context.Context, tx *accountTx) ([]byte, error) {
						deposit.Send(tx, poison, alarmCredit)
						return nil, nil
					})
				}
				c.supervise(5 * time.Minute)

				rows := b.parkedRows("account")
				if c.crashes > 5 || len(rows) != 1 || rows[0].Key != poison || !strings.Contains(rows[0].Error, "crashed") {
					t.Fatalf("got %d crashes and the parked rows %+v, want at most 5 and that of %s", c.crashes, rows, poison)
				}
				for i := range count {
					b.wantBalance("k"+strconv.Itoa(i), 1)
				}

				// The key has its healthy deposit of 1, and after a retry that of the guilty row.
				repaired.Store(true)
				b.operator("n1").RetryAll(t.Context(), "account")
				elapse(5 * time.Second)
				b.wantBalance(poison, 1+alarmCredit)
			})
		})
	}
}

// The rows of a first crash wait only for their leases, whatever their attempts, and not for each other.
func TestWorkResumesSoonAfterOneCrash(t *testing.T) {
	for _, failures := range []int{0, 11} {
		t.Run(strconv.Itoa(failures)+" failures", func(t *testing.T) {
			withBank(t, 1, storeMode, entity.Kind[account]{MaxAttempts: failures + 1}, func(t *testing.T, b *bank) {
				const count, takes = 100, 25 * time.Second
				c := newCrashingBank(b)
				var before, after journal
				b.onDeposit.Store(before.hook(takes, nil))
				b.pause()
				b.enqueueEach(1, b.keysOwnedBy("n1", "k", count)...)
				for _, row := range b.queuedRows(count) {
					_, err := b.store.Reschedule(t.Context(), []entity.QueueChange{{ID: row.ID, Attempts: failures}})
					b.succeed(err)
				}
				b.resume()
				before.await(t, count, 5*time.Second)

				b.onDeposit.Store(after.hook(takes, nil))
				c.links["n1"].Load().cut.Store(true)
				c.supervise(15 * time.Second)
				if got := len(after.all()); got != count {
					t.Errorf("%d of %d rows have resumed 15 s after the crash", got, count)
				}
				elapse(time.Minute)
				for i := range count {
					b.wantBalance("k"+strconv.Itoa(i), 1)
				}
			})
		})
	}
}

// No row is guilty by itself, but the host runs out of memory when more than four run at once.
func TestJobsThatCrashTheirHostTogetherFinish(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		const count, fit = 20, 4
		c := newCrashingBank(b)
		var running sync.Map // from the link of a process to the number of its handlers
		b.onDeposit.Store(new(func(*accountTx) error {
			link := c.links["n1"].Load()
			counter, _ := running.LoadOrStore(link, new(atomic.Int32))
			handlers := counter.(*atomic.Int32)
			handlers.Add(1)
			defer handlers.Add(-1)
			elapse(2 * time.Second)
			if handlers.Load() > fit {
				link.cut.Store(true)
			}
			elapse(8 * time.Second)
			return nil
		}))
		b.enqueueEach(1, b.keysOwnedBy("n1", "k", count)...)
		c.supervise(5 * time.Minute)
		b.queuedRows(0)
		if c.crashes < 2 {
			t.Errorf("got %d crashes, want at least 2", c.crashes)
		}
	})
}

// A host can mark a row as crashed in the microseconds of its due time. A new row whose time has
// those microseconds by chance must still run punctually, as a first attempt.
func TestNewRowThatLooksLikeASuspectIsOnTime(t *testing.T) {
	withPaths(t, 1, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank, s *faultyStore) {
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		b.onAlarm.Store(j.hook(0, nil))

		for crashes := 1; crashes < store.MaxCrashes; crashes++ {
			mark := time.Duration(store.MarkFor(store.StatusCrashed, crashes)) * time.Microsecond
			due := time.Now().Truncate(time.Second).Add(5*time.Second + mark)
			b.succeed(deposit.EnqueueAt(t.Context(), s, "message", 1, due))
			b.remind("alarm", time.Until(due))
			elapse(time.Until(due))
			j.await(t, 2*crashes, time.Second)
		}
		j.wantFirstAttempts(t, 2*(store.MaxCrashes-1))
	})
}

// A coincidentStore gives the first backoff a time that looks like the mark of a last lease.
type coincidentStore struct {
	*faultyStore
	done atomic.Bool
}

func (s *coincidentStore) Reschedule(ctx context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	if len(changes) == 1 && changes[0].Mark == 0 && !s.done.Swap(true) {
		changes = slices.Clone(changes)
		changes[0].Mark = 731_403
	}
	return s.faultyStore.Reschedule(ctx, changes)
}

func TestBackoffIsNotMistakenForACrash(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		s := &coincidentStore{faultyStore: b.store.adapter()}
		b.restart("n1", s)
		s.done.Store(false) // the host has checked the store's leases
		var j journal
		b.onDeposit.Store(j.hook(0, errOverdrawn))
		b.flood("src", "dst", 1)
		elapse(20 * time.Second)
		if runs := j.all(); len(runs) < 3 || runs[1].attempt != 2 {
			t.Errorf("got the runs %v, want at least the first 3 attempts", runs)
		}
	})
}

// The owner is killed during the handler. If that counted as the message's one attempt, it would be
// parked.
func TestCrashOfTheReceiverChargesNoMessage(t *testing.T) {
	withBank(t, 3, storeMode, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(3*time.Second, nil))
		dst := b.keyOf("n3")
		b.flood(b.keyOf("n1"), dst, 1)
		elapse(2 * time.Second)
		b.Kill("n3")
		elapse(30 * time.Second)

		b.wantBalance(dst, 1)
		if runs := j.all(); len(runs) != 2 || runs[1].attempt != 1 {
			t.Errorf("got the runs %v, want two as the first attempt", runs)
		}
	})
}

// An outage of the store lets leases expire too, but their holders have not crashed.
func TestOutageOfTheStoreMakesNoSuspects(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		const count = 100
		c := newCrashingBank(b)
		var j journal
		b.onDeposit.Store(j.hook(5*time.Second, nil))
		b.spread(count)
		elapse(3 * time.Second) // the handlers are running

		// A suspect is delivered too, so only its row shows that a crash was counted against it.
		var suspected atomic.Bool
		b.store.around(func(ctx context.Context, op storeOp, run func() error) error {
			if err := run(); err != nil || op.name != opChange {
				return err
			}
			rows, err := store.TableOf(b.store.Memory).List(ctx, "account", count)
			if slices.ContainsFunc(rows, func(r store.Row) bool { return r.Crashes > 0 }) {
				suspected.Store(true)
			}
			return err
		})

		// All writes fail for 30 seconds, and the hosts then have as long to recover.
		for _, cut := range []bool{true, false} {
			for _, link := range c.links {
				link.Load().cut.Store(cut)
			}
			elapse(30 * time.Second)
		}

		if suspected.Load() {
			t.Error("the outage counted as a crash against a row")
		}
		for i := range count {
			b.wantBalance("k"+strconv.Itoa(i), 1)
		}
	})
}

// A lease whose reply is lost expires too, although no handler has started.
func TestLostRepliesToLeasesAreNoCrashes(t *testing.T) {
	sources := map[string]func(b *bank) (effect int){
		"message": func(b *bank) int {
			_, err := b.run("src", func(_ context.Context, tx *accountTx) ([]byte, error) {
				deposit.SendAt(tx, "dst", 1, time.Now().Add(5*time.Second))
				return nil, nil
			})
			if err != nil {
				b.t.Fatal(err)
			}
			return 1
		},
		"alarm": func(b *bank) int { b.remind("dst", 5*time.Second); return alarmCredit },
	}
	paths := map[string]func(*faultyStore) *faultyStore{"native": (*faultyStore).link, "adapter": (*faultyStore).adapter}
	for source, send := range sources {
		for path, connect := range paths {
			t.Run(source+","+path, func(t *testing.T) {
				withBank(t, 1, storeMode, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank) {
					const losses = 6 // more than the crashes that park a row
					s := connect(b.store)
					b.restart("n1", s)
					effect := send(b)

					// The first leases take effect, but their host gets an error.
					var lost atomic.Int32
					s.around(func(ctx context.Context, op storeOp, run func() error) error {
						err := run()
						if op.name == opChange && b.hasLeasedRow(ctx) && lost.Add(1) <= losses {
							return io.ErrUnexpectedEOF
						}
						return err
					})
					elapse(10 * time.Minute)

					if rows := b.parkedRows("account"); len(rows) > 0 || lost.Load() < losses {
						t.Fatalf("got the parked rows %+v after %d leases, want none after at least %d", rows, lost.Load(), losses)
					}
					b.wantBalance("dst", effect)
				})
			})
		}
	}
}

// hasLeasedRow reports whether an attempt counts against a row of the queue.
func (b *bank) hasLeasedRow(ctx context.Context) bool {
	rows, _, err := b.store.ReadQueue(ctx, "")
	return err == nil && slices.ContainsFunc(rows, func(m entity.Message) bool { return m.Kind == "account" && m.Attempts > 0 })
}

func TestPauseHoldsMessagesAndAlarmsThroughARollout(t *testing.T) {
	withBanks(t, 3, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank) {
		const count = 20
		var j journal
		b.onDeposit.Store(j.hook(2*time.Second, nil))
		b.onAlarm.Store(j.hook(0, nil))
		send := b.addSender()

		// The pause begins during the first of five messages.
		b.flood("src", "running", 5)
		elapse(time.Second)
		b.pause()

		// More work arrives, also from another kind, and every host restarts.
		b.spread(count)
		send("other")
		b.remind("alarm", time.Second)
		for _, id := range []string{"n1", "n2", "n3"} {
			b.drain(id)
			b.restart(id, b.kind.Store)
			elapse(time.Minute)
			if !b.hosts[id].Stats().Paused {
				t.Errorf("%s is not paused after its restart", id)
			}
		}
		b.wantBalance("running", 1)
		if runs := j.all(); len(runs) != 1 {
			t.Fatalf("got the runs %v, want only the one that began before the pause", runs)
		}

		b.resume()
		elapse(25 * time.Second)
		for i := range count {
			b.wantBalance("k"+strconv.Itoa(i), 1)
		}
		for key, want := range map[string]int{"running": 5, "other": 1, "alarm": alarmCredit} {
			b.wantBalance(key, want)
		}
	})
}

func TestPauseWorksWithoutLeases(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.restart("n1", claimOnlyStore{b.store})
		b.pause()
		b.flood("src", "dst", 1)
		b.remind("dst", time.Second)
		elapse(5 * time.Minute)
		b.wantBalance("dst", 0)
		b.resume()
		elapse(2 * time.Second)
		b.wantBalance("dst", 1+alarmCredit)
	})
}

func TestHostThatMissedAResumptionFollows(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.pause()
		b.Partition("n2")
		elapse(15 * time.Second)
		if err := b.operator("n1").Resume(b.within(time.Minute), "account"); !errors.Is(err, entity.ErrIncomplete) {
			t.Errorf("got error %v, want ErrIncomplete", err)
		}
		b.Heal()
		elapse(time.Minute)
		for id, h := range b.hosts {
			if h.Stats().Paused {
				t.Errorf("%s is still paused", id)
			}
		}
	})
}

func TestPauseAndParkedRowsSurviveACopy(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{MaxAttempts: 1}, func(t *testing.T, b *bank) {
		// The source gets a parked message, and one that waits because of a pause.
		b.onDeposit.Store(new(func(*accountTx) error { return errOverdrawn }))
		b.flood("src", "parked", 1)
		elapse(time.Second)
		b.onDeposit.Store(nil)
		b.pause()
		b.flood("src", "waiting", 1)
		b.hosts["n1"].Close()
		elapse(time.Second)

		to := storetest.NewMemory()
		stats, err := entity.CopyStore(t.Context(), entity.CopyConfig{From: b.store.Memory, To: to})
		if stats.Messages != 2 || stats.States+stats.Deleted != 1 || err != nil {
			t.Fatalf("CopyStore = %v, %v, want one key and 2 messages", stats, err)
		}

		// The copy is still paused, and a resumption runs only the waiting message.
		b.restart("n1", to)
		elapse(time.Minute)
		b.wantBalance("waiting", 0)
		b.resume()
		elapse(time.Minute)
		b.wantBalance("waiting", 1)
		if rows := b.parkedRows("account"); len(rows) != 1 || rows[0].Key != "parked" {
			t.Errorf("got the parked rows %+v, want one", rows)
		}
	})
}

// The new host gets no request, and reads the store before the pause is written.
func TestPauseReachesAHostThatStartsMeanwhile(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.drain("n2")
		b.hosts["n2"].Close()
		b.store.around(func(ctx context.Context, op storeOp, run func() error) error {
			if op.writes() && strings.Contains(op.key, "pause") {
				if err := spend(ctx, time.Second); err != nil {
					return err
				}
			}
			return run()
		})
		paused := make(chan error, 1)
		operator := entity.Admin{Kernel: b.Node("n1").Kernel(), Node: "n1"}
		go func() { paused <- operator.Pause(t.Context(), "account") }()
		elapse(100 * time.Millisecond)
		b.start(b.Node("n2"))
		if err := <-paused; err != nil || !b.hosts["n2"].Stats().Paused {
			t.Errorf("Pause = %v, and the new host is paused: %v", err, b.hosts["n2"].Stats().Paused)
		}
	})
}

func TestPauseNeedsHandlers(t *testing.T) {
	withFixture(t, 1, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		a := entity.Admin{Kernel: f.Node("n1").Kernel(), Node: "n1"}
		if err := a.Pause(t.Context(), "tally"); err == nil || !strings.Contains(err.Error(), "has no Handlers") {
			t.Errorf("for a kind without handlers: got error %v", err)
		}
		if err := a.Pause(t.Context(), "other"); !errors.Is(err, entity.ErrNoHost) {
			t.Errorf("for an unknown kind: got error %v, want ErrNoHost", err)
		}
	})
}

// The rows that wait for a turn are leased, and so are suspects of every crash.
func TestCrashesBehindARateChargeOnlyTheGuiltyRow(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{MaxRate: 0.5, MaxAttempts: 1}, func(t *testing.T, b *bank) {
		const poison = "k10"
		c := newCrashingBank(b)
		b.onDeposit.Store(new(func(tx *accountTx) error {
			if tx.Key() == poison {
				c.links["n1"].Load().cut.Store(true)
			}
			return nil
		}))
		b.spread(50)
		for i := range 15 { // keeps the backlog
			c.supervise(time.Minute)
			b.fanOut(strconv.Itoa(i)+"-", 25)
		}
		if rows := b.parkedRows("account"); len(rows) != 1 || rows[0].Key != poison {
			t.Errorf("got the parked rows %+v after %d crashes, want that of %s", rows, c.crashes, poison)
		}
	})
}

// A pause is an operator's first answer to a crash loop, and clears no suspect.
func TestSuspectsRunOneAtATimeAfterAPause(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		const takes = 10 * time.Second
		c := newCrashingBank(b)
		var before, after journal
		b.onDeposit.Store(before.hook(takes, nil))
		b.spread(20)
		elapse(5 * time.Second)
		for range 2 { // the suspects of one crash do not wait for each other
			c.links["n1"].Load().cut.Store(true)
			c.supervise(15 * time.Second)
		}
		if err := b.operator("n1").Pause(t.Context(), "account"); err != nil {
			t.Fatal(err)
		}
		elapse(5 * time.Minute)

		b.onDeposit.Store(after.hook(takes, nil))
		if err := b.operator("n1").Resume(t.Context(), "account"); err != nil {
			t.Fatal(err)
		}
		after.await(t, 1, time.Minute)
		elapse(takes / 2)
		if got := len(after.all()); got != 1 {
			t.Errorf("%d suspects run at once after the pause, want 1", got)
		}
		elapse(3 * time.Minute)
		for i := range 20 {
			b.wantBalance("k"+strconv.Itoa(i), 1)
		}
	})
}

// With a single attempt, any charge for a rollout parks a healthy message.
func TestRolloutChargesNoAttempt(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const keys = 30
	for name, drainTime := range map[string]time.Duration{"patient": 5 * time.Minute, "hurried": 10 * time.Second} {
		t.Run(name, func(t *testing.T) {
			var runs atomic.Int64
			k := slowAccounts(&runs)
			k.Timeout, k.MaxAttempts, k.MaxDeliveries, k.MaxRate = time.Minute, 1, 4, 2
			withBanks(t, 3, k, func(t *testing.T, b *bank) {
				// Each key gets two jobs of 20 seconds, for which a hurried drain cannot wait.
				b.change("src", func(tx *accountTx) {
					for i := range 2 * keys {
						slowDeposit.Send(tx, "k"+strconv.Itoa(i%keys), 20*time.Second)
					}
				})

				for _, id := range []string{"n1", "n2", "n3"} {
					elapse(7 * time.Second)
					if err := b.hosts[id].Drain(b.within(drainTime)); err != nil {
						t.Error(err)
					}
					b.hosts[id].Close()
					b.start(b.Node(id))
				}

				elapse(8 * time.Minute)
				if rows := b.parkedRows("account"); len(rows) > 0 {
					t.Fatalf("got the parked rows %+v", rows)
				}
				for i := range keys {
					b.wantBalance("k"+strconv.Itoa(i), 2)
				}
			})
		})
	}
}

func TestRetryAfterKeepsTheAttemptsAndTheBackoff(t *testing.T) {
	for _, source := range []string{"message", "alarm"} {
		t.Run(source, func(t *testing.T) {
			withBanks(t, 2, entity.Kind[account]{MaxAttempts: 2}, func(t *testing.T, b *bank) {
				// The handler fails, postpones itself 50 times, and fails again. Only the two
				// failures are attempts.
				const postponed = 50
				var j journal
				hook := new(func(tx *accountTx) error {
					if n := len(j.all()); n == 0 || n > postponed {
						return (*j.hook(0, errOverdrawn))(tx)
					}
					return (*j.hook(0, entity.RetryAfter(0)))(tx)
				})
				b.onDeposit.Store(hook)
				b.onAlarm.Store(hook)
				if source == "alarm" {
					b.remind("dst", time.Second)
				} else {
					b.flood("src", "dst", 1)
				}
				elapse(2 * time.Minute)

				runs, rows := j.all(), b.parkedRows("account")
				if len(runs) != postponed+2 || runs[postponed+1].attempt != 2 || len(rows) != 1 || j.longestGap() > 3*time.Second {
					t.Errorf("got the runs %v and the parked rows %+v, want %d prompt runs and one row", runs, rows, postponed+2)
				}
			})
		})
	}
}

func TestDelayedMessageWaitsThroughARetryAndAPause(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		// The second time is that of a parked row.
		for _, at := range []time.Time{time.Now().Add(time.Minute), time.Now().AddDate(250, 0, 0)} {
			if err := deposit.EnqueueAt(t.Context(), b.store.Memory, "k", 5, at); err != nil {
				t.Fatal(err)
			}
		}
		if n, err := b.admin().RetryAll(t.Context(), "account"); n != 0 || err != nil {
			t.Errorf("RetryAll = %d, %v, want 0", n, err)
		}
		elapse(20 * time.Second)
		b.wantPending(0)
		b.pause()
		elapse(time.Minute)
		b.wantBalance("k", 0)
		b.resume()
		elapse(20 * time.Second)
		b.wantBalance("k", 5)
	})
}
