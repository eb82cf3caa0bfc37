package entity_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// These tests check the guarantees of the scheduler, natively and through the adapter.

// keysOwnedBy returns n keys of a host that begin with prefix.
func (b *bank) keysOwnedBy(id, prefix string, n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := prefix + strconv.Itoa(i); b.Node(id).Owner(key) == id {
			keys = append(keys, key)
		}
	}
	return keys
}

// queuedRows returns the rows that an operator sees on n1, of which there must be n.
func (b *bank) queuedRows(n int) []entity.Pending {
	b.t.Helper()
	rows, err := b.operator("n1").Pending(b.t.Context(), "account", entity.MaxAdminRows)
	if len(rows) != n || err != nil {
		b.t.Fatalf("Pending = %+v, %v, want %d rows", rows, err, n)
	}
	return rows
}

func (b *bank) leasedRows() (n int) {
	rows, _ := b.store.Pending(b.t.Context(), "account", math.MaxInt)
	for _, row := range rows {
		n += min(row.Attempts, 1)
	}
	return n
}

// All rows have the same Due, which no page of the adapter gets past by itself.
func TestIdleKeyStartsBesideBacklogsAndAFullHost(t *testing.T) {
	withPaths(t, 2, entity.Kind[account]{MaxDeliveries: 4}, func(t *testing.T, b *bank, _ *faultyStore) {
		b.onDeposit.Store(new(journal).hook(20*time.Second, nil))
		b.enqueueEach(1, b.keysOwnedBy("n2", "full", 600)...)
		b.enqueueEach(600, b.keysOwnedBy("n1", "busy", 3)...)
		elapse(5 * time.Second)
		if n := b.leasedRows(); n != 4+3 {
			t.Errorf("the hosts hold %d rows, want the 7 that run", n)
		}
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		idle := b.keysOwnedBy("n1", "idle", 1)[0]
		if err := deposit.EnqueueAt(t.Context(), b.store, idle, 1, time.Now().Add(time.Millisecond)); err != nil { // wakes no host
			t.Fatal(err)
		}
		j.await(t, 1, time.Second)
	})
}

func TestMessageBehindALongCallKeepsNoSlot(t *testing.T) {
	k := slowAccounts(new(atomic.Int64))
	k.MaxDeliveries = 1
	withPaths(t, 1, k, func(t *testing.T, b *bank, _ *faultyStore) {
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		busy := b.keysOwnedBy("n1", "busy", 10)
		for _, key := range busy {
			go slowDeposit.Call(b.within(time.Minute), b.Node("n1"), key, 30*time.Second)
		}
		elapse(time.Second)

		// These messages wait behind the calls. A later one to an idle key must still get the only
		// slot.
		b.enqueueEach(1, busy...)
		elapse(time.Millisecond)
		b.enqueueEach(1, "idle")
		j.await(t, 1, time.Second)
	})
}

func TestDropReachesAMessageInTheMailbox(t *testing.T) {
	withPaths(t, 2, slowAccounts(new(atomic.Int64)), func(t *testing.T, b *bank, s *faultyStore) {
		s.latency.Store(int64(10 * time.Millisecond))
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		key := b.keyOf("n2")
		for _, waited := range []time.Duration{100 * time.Millisecond, 5 * time.Second} { // without and with a lease
			go slowDeposit.Call(b.within(time.Minute), b.Node("n1"), key, 10*time.Second)
			elapse(time.Second)
			b.flood("src", key, 1)
			elapse(waited)
			if found, err := b.operator("n1").Drop(t.Context(), "account", b.queuedRows(1)[0].ID); !found || err != nil {
				t.Fatalf("Drop = %t, %v", found, err)
			}
			elapse(15 * time.Second)
			j.wantFirstAttempts(t, 0)
		}
	})
}

// A slowDropper takes 3 s to delete the messages to a key.
type slowDropper struct{ *faultyStore }

func (s slowDropper) DropMessages(ctx context.Context, kind, key string) (int, error) {
	elapse(3 * time.Second)
	return s.faultyStore.DropMessages(ctx, kind, key)
}

// The key moves while its owner deletes the messages, and the new owner takes one first.
func TestDropOfAKeysMessagesReachesItsNextOwner(t *testing.T) {
	for name, command := range map[string]func(context.Context, entity.Admin, string) error{
		"DropMessages": func(ctx context.Context, a entity.Admin, key string) error {
			_, err := a.DropMessages(ctx, "account", key)
			return err
		},
		"Erase": func(ctx context.Context, a entity.Admin, key string) error {
			_, err := a.Erase(ctx, "account", key)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withPaths(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank, s *faultyStore) {
				key := b.keyOf("n1")
				b.deposit(key, 1, 1)
				b.restart("n1", slowDropper{s})
				b.restart("n2", s.link().before(opFetch, func(ctx context.Context, op storeOp) error {
					if op.key == key {
						return spend(ctx, 3*time.Second)
					}
					return nil
				}))
				var j journal
				b.onDeposit.Store(j.hook(0, nil))
				b.succeed(deposit.EnqueueAt(t.Context(), s, key, 1, time.Now().Add(time.Second)))

				done := make(chan error, 1)
				go func() { done <- command(b.within(time.Minute), b.operator("n2"), key) }()
				elapse(100 * time.Millisecond)
				b.drain("n1")
				b.succeed(<-done)
				elapse(15 * time.Second)
				j.wantFirstAttempts(t, 0)
			})
		})
	}
}

func TestStoppedHostHoldsNoRows(t *testing.T) {
	for name, stop := range map[string]func(*bank){
		"drain": func(b *bank) { b.drain("n1") },
		"close": func(b *bank) { b.hosts["n1"].Close() },
	} {
		t.Run(name, func(t *testing.T) {
			withPaths(t, 1, entity.Kind[account]{MaxDeliveries: 8}, func(t *testing.T, b *bank, s *faultyStore) {
				s.latency.Store(int64(5 * time.Millisecond))
				b.onDeposit.Store(new(journal).hook(50*time.Millisecond, nil))
				b.enqueueEach(1, b.keysOwnedBy("n1", "k", 100)...)
				elapse(200 * time.Millisecond)

				// The host has leased rows in advance, beyond the 8 that run. It must return them
				// as it stops.
				before := b.leasedRows()
				stop(b)
				if after := b.leasedRows(); before <= 8 || after > 0 {
					t.Errorf("the host held %d rows and then %d, want a reserve and then none", before, after)
				}
			})
		})
	}
}

// Each key is named for the status that its message will have. Only the failed one counts for
// Stats.OldestMessage and for RetryAll.
func TestStatusDecidesTheAgeAndRetryAll(t *testing.T) {
	withPaths(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank, _ *faultyStore) {
		b.onDeposit.Store(new(func(tx *accountTx) error {
			switch tx.Key() {
			case "postponed":
				return entity.RetryAfter(time.Hour)
			case "running":
				elapse(55 * time.Second)
			}
			return errOverdrawn
		}))

		b.enqueueEach(1, "running", "postponed")
		elapse(25 * time.Second)
		if age := b.hosts["n1"].Stats().OldestMessage; age != 0 {
			t.Errorf("healthy work has the age %v", age)
		}

		b.enqueueEach(1, "failed")
		elapse(21 * time.Second)
		if age := b.hosts["n1"].Stats().OldestMessage; age < 10*time.Second || age > 21*time.Second {
			t.Errorf("got the age %v, want that of the failing row", age)
		}

		for _, p := range b.queuedRows(3) {
			if p.Status != p.Key {
				t.Errorf("got the status %q, want %q", p.Status, p.Key)
			}
		}
		if n, err := b.operator("n1").RetryAll(t.Context(), "account"); n != 1 || err != nil {
			t.Errorf("RetryAll = %d, %v, want 1", n, err)
		}
	})
}

func TestLastErrorSurvivesACrash(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		link := b.store.link()
		b.restart("n1", link)
		b.onDeposit.Store(new(journal).hook(0, errors.New("no\x00paper")))
		b.enqueueEach(1, "k")
		elapse(21 * time.Second)
		link.cut.Store(true)
		b.restart("n1", b.store)
		if p := b.queuedRows(1)[0]; p.Status != "failed" || p.Error != "no\uFFFDpaper" {
			t.Errorf("got %+v, want the status and the error", p)
		}
	})
}

func TestOwnerIsWoken(t *testing.T) {
	withPaths(t, 3, entity.Kind[account]{}, func(t *testing.T, b *bank, _ *faultyStore) {
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		for i := range 5 {
			elapse(2100 * time.Millisecond)
			key := strconv.Itoa(i)
			b.enqueueEach(1, key)
			j.await(t, 2*i+1, time.Millisecond)

			// A delayed message gives no signal, like one from another process.
			elapse(2100 * time.Millisecond)
			if err := deposit.EnqueueAt(t.Context(), b.store, key, 1, time.Now().Add(time.Microsecond)); err != nil {
				t.Fatal(err)
			}
			elapse(time.Millisecond)
			b.hosts["n1"].Wake(key[:i%2])
			j.await(t, 2*i+2, 20*time.Millisecond)
		}
	})
}

func TestDistantStoreKeepsTheSlotsBusy(t *testing.T) {
	const limit, rounds = 96, 20
	withBank(t, 1, storeMode, entity.Kind[account]{MaxDeliveries: limit}, func(t *testing.T, b *bank) {
		s := b.store.link()
		b.restart("n1", s)
		s.latency.Store(int64(60 * time.Millisecond))
		var j journal
		b.onDeposit.Store(j.hook(80*time.Millisecond, nil))
		b.enqueueEach(1, b.keysOwnedBy("n1", "k", limit*(rounds+10))...)
		elapse(time.Second) // the host learns both durations
		before := len(j.all())
		elapse(rounds * 80 * time.Millisecond)
		if got := len(j.all()) - before; got < limit*rounds*95/100 {
			t.Errorf("%d jobs ran, of a possible %d", got, limit*rounds)
		}
	})
}

func TestThrottledJobsShareTheirLeases(t *testing.T) {
	const jobs = 400
	withPaths(t, 1, entity.Kind[account]{MaxDeliveries: 8}, func(t *testing.T, b *bank, s *faultyStore) {
		s.latency.Store(int64(2 * time.Millisecond))
		var j journal
		b.onDeposit.Store(j.hook(5*time.Millisecond, nil))
		b.enqueueEach(1, b.keysOwnedBy("n1", "k", jobs)...)
		j.await(t, jobs, 300*time.Millisecond) // of which the handlers need 250
		if n := s.changes.Load(); n > jobs/10 {
			t.Errorf("%d statements leased %d jobs", n, jobs)
		}
	})
}

func TestHostsWithoutAClusterShareAQueue(t *testing.T) {
	const jobs = 120
	withPaths(t, 1, entity.Kind[account]{MaxDeliveries: 2}, func(t *testing.T, b *bank, s *faultyStore) {
		b.start(b.Add("n2"))
		b.start(b.Add("n3"))
		s.latency.Store(int64(2 * time.Millisecond))
		var j journal
		b.onDeposit.Store(j.hook(time.Second, nil))
		b.enqueueEach(1, b.keysOwnedBy("n1", "k", jobs)...)
		elapse(23 * time.Second) // of which the handlers need 20
		j.wantFirstAttempts(t, jobs)
	})
}

// A rowLockingStore skips the changes of some rows, as if another transaction had locked them.
type rowLockingStore struct {
	*faultyStore
	locked sync.Map // by ID
}

func (s *rowLockingStore) Reschedule(ctx context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	return s.faultyStore.Reschedule(ctx, slices.DeleteFunc(changes, func(c entity.QueueChange) bool {
		_, locked := s.locked.Load(c.ID)
		return locked
	}))
}

func TestLockedRowsTakeNoTurns(t *testing.T) {
	const locked = 10
	withBank(t, 1, storeMode, entity.Kind[account]{MaxDeliveries: 1}, func(t *testing.T, b *bank) {
		s := &rowLockingStore{faultyStore: b.store.adapter()}
		b.restart("n1", s)
		var j journal
		b.onDeposit.Store(j.hook(0, nil))

		// Another session locks the ten oldest rows. A newer row must still get the host's only
		// turn.
		b.pause()
		b.enqueueEach(1, b.keysOwnedBy("n1", "k", locked)...)
		for _, row := range b.queuedRows(locked) {
			s.locked.Store(row.ID, true)
		}
		elapse(time.Second)
		b.enqueueEach(1, "free")
		b.resume()
		j.await(t, 1, time.Second)

		// The host does not spin on the locked rows, and runs them soon after their release.
		elapse(time.Minute)
		if n := s.changes.Load(); n > 60*locked {
			t.Errorf("got %d statements in a minute, want at most one a second for each row", n)
		}
		s.locked.Clear()
		j.await(t, 1+locked, 3*time.Second)
	})
}

// That layout has another hash than the positions of rows.
func TestBacklogSurvivesAChangeToTheJavaScriptLayout(t *testing.T) {
	const jobs = 60
	withBank(t, 3, storeMode, entity.Kind[account]{MaxRate: 10}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		b.fanOut("k", jobs)
		elapse(3 * time.Second)
		settings := b.Node("n1").Settings()
		settings.Layout.Rule = hashring.Clusterluck
		if err := b.Node("n1").Configure(t.Context(), settings); err != nil {
			t.Fatal(err)
		}
		j.await(t, jobs, 20*time.Second)
	})
}

// Each store is listed with the cause that its one warning must name. The bare store gets no
// warning.
func TestAdapterIsReportedOnce(t *testing.T) {
	for cause, s := range map[string]entity.Store{
		"":              storetest.NewMemory(),
		"is a wrapper":  struct{ *storetest.Memory }{storetest.NewMemory()},
		"no LeaseStore": claimOnlyStore{storetest.NewMemory()},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			var log sharedLog
			config := clustertest.Config{Node: func(c *membership.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }}
			k := slowAccounts(new(atomic.Int64))
			k.Name, k.Store = "account", s
			if _, err := entity.Start(t.Context(), config.New(t, 1).Node("n1"), k); err != nil {
				t.Fatal(err)
			}
			elapse(3 * time.Minute)
			if got, want := log.count("WARN", "compatibility adapter", cause), min(len(cause), 1); got != want {
				t.Errorf("a %T got %d warnings with %q, want %d", s, got, cause, want)
			}
		})
	}
}

// One job crashes its host, so the 20 jobs of ten minutes that ran with it are suspects too. The
// host must find the guilty one without running them one at a time.
func TestPoisonDoesNotSerializeLongJobs(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const jobs = 20
	for _, place := range []int{0, jobs / 2, jobs} {
		t.Run(strconv.Itoa(place), func(t *testing.T) {
			withBank(t, 1, storeMode, entity.Kind[account]{Timeout: time.Hour}, func(t *testing.T, b *bank) {
				c := newCrashingBank(b)
				b.onDeposit.Store(new(func(tx *accountTx) error {
					if tx.Key() == "poison" {
						elapse(40 * time.Second)
						c.links["n1"].Load().cut.Store(true)
					}
					elapse(10 * time.Minute)
					return nil
				}))

				for _, key := range slices.Insert(b.keysOwnedBy("n1", "k", jobs), place, "poison") {
					b.enqueueEach(1, key)
					elapse(time.Millisecond)
				}

				c.supervise(70 * time.Minute) // one at a time, they need 200
				if p := b.queuedRows(1)[0]; p.Key != "poison" || !p.Parked || c.crashes != 4 {
					t.Errorf("got %+v after %d crashes, want the poison parked after 4", p, c.crashes)
				}
			})
		})
	}
}

// The poison crashes its host only after many other suspects have started.
func TestLatePoisonIsFoundByHalving(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	withBank(t, 1, storeMode, entity.Kind[account]{Timeout: time.Hour}, func(t *testing.T, b *bank) {
		const jobs = 16
		c := newCrashingBank(b)
		b.onDeposit.Store(new(func(tx *accountTx) error {
			link := c.links["n1"].Load()
			elapse(17 * time.Minute)
			if tx.Key() == "poison" {
				link.cut.Store(true)
			}
			elapse(3 * time.Minute)
			return nil
		}))
		for _, key := range slices.Insert(b.keysOwnedBy("n1", "k", jobs), 0, "poison") {
			b.enqueueEach(1, key)
			elapse(time.Millisecond)
		}
		c.supervise(3 * time.Hour) // one at a time, they need over 6
		rows, _ := b.operator("n1").Pending(t.Context(), "account", entity.MaxAdminRows)
		if len(rows) != 1 || rows[0].Key != "poison" || !rows[0].Parked {
			t.Errorf("got %d rows after %d crashes, want only the parked poison", len(rows), c.crashes)
		}
		b.Node("n1").Close()
		elapse(time.Hour) // the running handlers end
	})
}

// Each backlog fills a page, so one pass over them takes several seconds.
func TestIdleKeyStartsBesideManyBacklogs(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	withPaths(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank, s *faultyStore) {
		s.latency.Store(int64(20 * time.Millisecond))
		var j journal
		b.onDeposit.Store(new(func(tx *accountTx) error {
			if strings.HasPrefix(tx.Key(), "idle") {
				return (*j.hook(0, nil))(tx)
			}
			elapse(2 * time.Second)
			return nil
		}))
		busy := b.keysOwnedBy("n1", "busy", 200)
		b.enqueueEach(20, busy...)
		for i := range 8 {
			elapse(700 * time.Millisecond)
			b.enqueueEach(1, busy...)
			b.enqueueEach(1, "idle"+strconv.Itoa(i/2))
			j.await(t, i+1, time.Second)
		}
	})
}

// After a restart no row is recent, and the host knows none of the backlogs.
func TestOldRowsOfIdleKeysStartBesideManyBacklogs(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(time.Minute, nil))
		busy, idle := b.keysOwnedBy("n1", "busy", testenv.Size(100, 200, 1000)), b.keysOwnedBy("n1", "idle", 10)
		b.hosts["n1"].Close()
		b.enqueueEach(20, busy...)
		b.enqueueEach(1, idle...)
		elapse(time.Minute)
		s := b.store.link()
		s.latency.Store(int64(20 * time.Millisecond))
		b.restart("n1", s)
		defer b.Kill("n1")
		j.await(t, len(busy)+len(idle), time.Minute)
		runs := j.all()
		if took := runs[len(runs)-1].at.Sub(runs[0].at); took > time.Second {
			t.Errorf("the last key started %v after the first, want at most 1s", took)
		}
	})
}

func TestDropReportsAnUnreachableOwner(t *testing.T) {
	withPaths(t, 3, slowAccounts(new(atomic.Int64)), func(t *testing.T, b *bank, _ *faultyStore) {
		// A message waits behind a slow call on n2.
		key := b.keyOf("n2")
		go slowDeposit.Call(b.within(time.Minute), b.Node("n2"), key, 4*time.Second)
		elapse(time.Second)
		b.enqueueEach(1, key)
		elapse(time.Second)
		id := b.queuedRows(1)[0].ID

		// The drop deletes its row, but cannot tell n2, which may therefore still start the
		// handler.
		b.Partition("n2")
		a := entity.Admin{Kernel: b.Node("n1").Kernel(), Node: "n1"}
		found, err := a.Drop(b.within(time.Second), "account", id)
		if !found || !errors.Is(err, entity.ErrIncomplete) || !strings.Contains(err.Error(), "n2") || strings.Contains(err.Error(), "n3") {
			t.Errorf("Drop = %t, %v, want true and an ErrIncomplete that names only n2", found, err)
		}
	})
}

func TestRunningWorkHasNoAgeInEitherMode(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		slow := new(journal).hook(55*time.Second, nil)
		b.onDeposit.Store(slow)
		b.onAlarm.Store(slow)

		// A message and an alarm have been running for over 20 seconds, which is no delay.
		own, receiver := b.keysOwnedBy("n1", "k", 2), b.keyOf("n2")
		b.flood(own[0], receiver, 1)
		b.remind(own[1], time.Second)
		elapse(25 * time.Second)
		if s := b.hosts["n1"].Stats(); s.Messages != 1 || s.OldestMessage+s.OldestAlarm != 0 {
			t.Errorf("got %d messages and the ages %v and %v, want 1 and no ages", s.Messages, s.OldestMessage, s.OldestAlarm)
		}

		for _, p := range b.queuedRows(2) {
			if p.Status != "running" {
				t.Errorf("%s has the status %q, want running", p.Key, p.Status)
			}
		}

		// A second message waits behind the first, and does have an age.
		b.flood(own[0], receiver, 1)
		elapse(22 * time.Second)
		if age := b.hosts["n1"].Stats().OldestMessage; age < 10*time.Second || age > 22*time.Second {
			t.Errorf("got the age %v, want that of the message that waits", age)
		}
	})
}
