package entity_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// These tests check that messages and alarms make progress, and that failing ones back off.

// A journal records the runs of a handler.
type journal struct {
	mu   sync.Mutex
	runs []journalRun
}

type journalRun struct {
	key     string
	at      time.Time
	attempt int
	age     time.Duration
}

// hook returns a handler that records its runs, takes the given time, and returns err.
func (j *journal) hook(takes time.Duration, err error) *func(*accountTx) error {
	return new(func(tx *accountTx) error {
		j.mu.Lock()
		j.runs = append(j.runs, journalRun{tx.Key(), time.Now(), tx.Attempt(), tx.Age()})
		j.mu.Unlock()
		elapse(takes)
		return err
	})
}

func (j *journal) all() []journalRun {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.runs)
}

// longestGap returns the longest time between the starts of two successive runs.
func (j *journal) longestGap() (gap time.Duration) {
	runs := j.all()
	for i := 1; i < len(runs); i++ {
		gap = max(gap, runs[i].at.Sub(runs[i-1].at))
	}
	return gap
}

// wantDoubling checks that the runs are the attempts from 1 on, with a backoff that doubles from 1 s,
// plus jitter.
func (j *journal) wantDoubling(t *testing.T, atLeast int) {
	t.Helper()
	runs := j.all()
	if len(runs) < atLeast {
		t.Errorf("got %d runs, want at least %d", len(runs), atLeast)
	}
	for i := 1; i < len(runs); i++ {
		got := runs[i].at.Sub(runs[i-1].at)
		want := time.Second << (i - 1)
		if runs[i].attempt != i+1 || got < want || got > want+want/4+time.Second {
			t.Fatalf("run %d is attempt %d, %v after the last, want %v", i+1, runs[i].attempt, got, want)
		}
	}
}

// restart replaces a host with one that uses the given store.
func (b *bank) restart(id string, store entity.Store) {
	b.hosts[id].Close()
	b.kind.Store = store
	b.start(b.Node(id))
	elapse(time.Second)
}

// A claimOnlyStore hides the optional interfaces of a store.
type claimOnlyStore struct{ entity.TxStore }

func TestWaitingMessagesDoNotBackOff(t *testing.T) {
	withBank(t, 3, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		const count = 200
		var j journal
		b.onDeposit.Store(j.hook(time.Second, nil))
		dst := b.keyOf("n1")
		b.flood(b.keyOf("n2"), dst, count)
		elapse(100 * time.Second)
		for _, id := range []string{"n2", "n3"} { // whichever holds the leases
			b.drain(id)
			b.hosts[id].Close()
		}
		elapse(110 * time.Second)

		b.wantBalance(dst, count)
		if gap := j.longestGap(); gap > 3*time.Second {
			t.Errorf("%v passed between two messages of 1 s, want at most 3s", gap)
		}
		for _, r := range j.all() {
			if r.attempt != 1 {
				t.Fatalf("a message that never failed ran as attempt %d", r.attempt)
			}
		}
	})
}

func TestMessagesOutliveTheCrashOfTheirHolder(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		const count = 200
		link := b.store.link()
		b.restart("n1", link)
		var j journal
		b.onDeposit.Store(j.hook(time.Second, nil))
		b.flood("src", "dst", count)
		elapse(100 * time.Second)

		// The host crashes halfway through the backlog, so it cannot return its leases.
		link.cut.Store(true)
		b.restart("n1", b.store)
		elapse(120 * time.Second)

		b.wantBalance("dst", count)
		if gap := j.longestGap(); gap > 15*time.Second {
			t.Errorf("no message started for %v, want at most 15s", gap)
		}
	})
}

func TestMessageThatCrashesItsHostIsParkedAlone(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		// A crash is simulated by cutting the host's link to the store, and then restarting the
		// host.
		const poison, count = 1_000_000, 50
		var link atomic.Pointer[faultyStore]
		reconnect := func() {
			link.Store(b.store.link())
			b.restart("n1", link.Load())
		}
		reconnect()
		b.onDeposit.Store(new(func(tx *accountTx) error {
			if tx.State.Balance >= poison {
				link.Load().cut.Store(true)
			}
			return nil
		}))

		// The poison precedes healthy messages to the same key.
		b.run("src", func(_ context.Context, tx *accountTx) ([]byte, error) {
			deposit.Send(tx, "dst", poison)
			for range count {
				deposit.Send(tx, "dst", 1)
			}
			return nil, nil
		})
		crashes := 0
		for end := time.Now().Add(20 * time.Minute); time.Now().Before(end); elapse(100 * time.Millisecond) {
			if link.Load().cut.Load() {
				crashes++
				reconnect()
			}
		}

		// The first attempt, by the sender, has no lease that would record its crash.
		if crashes != 5 {
			t.Errorf("got %d crashes in 20 minutes, want 5", crashes)
		}
		if s := b.hosts["n1"].Stats(); s.Parked != 1 || s.Messages != 0 {
			t.Errorf("got %d parked rows and %d messages, want 1 and 0", s.Parked, s.Messages)
		}
		b.wantBalance("dst", count)
	})
}

// The backoff of a failing alarm keeps doubling, whatever else happens to its key. Each disturbance
// is called once a second.
func TestAlarmHasOneSchedule(t *testing.T) {
	disturbances := map[string]func(b *bank, key string, second int){
		"none":   func(*bank, string, int) {},
		"writes": func(b *bank, key string, second int) { b.deposit(key, 1, second+1) },
		"dormancy": func(b *bank, key string, second int) {
			if second%5 == 0 {
				b.wantBalance(key, 0)
			}
		},
		"moves": func(b *bank, key string, second int) {
			switch second % 20 {
			case 10:
				b.drain("n2")
			case 19:
				b.hosts["n2"].Resume(b.t.Context())
			}
			b.wantBalance(key, 0)
		},
	}

	for name, disturb := range disturbances {
		t.Run(name, func(t *testing.T) {
			withBank(t, 2, storeMode, entity.Kind[account]{Idle: 2 * time.Second}, func(t *testing.T, b *bank) {
				var j journal
				b.onAlarm.Store(j.hook(0, errOverdrawn))
				key := b.keyOf("n2")
				b.remind(key, time.Second)
				for second := range 85 {
					disturb(b, key, second)
					elapse(time.Second)
				}

				j.wantDoubling(t, 7)
			})
		})
	}
}

// A store keeps times in microseconds, but an attempt can begin and fail at any nanosecond.
func TestStoreResolutionShortensNoBackoff(t *testing.T) {
	fractions := []time.Duration{0, 1, 499, 999}
	for _, offset := range fractions {
		for _, takes := range fractions {
			t.Run(fmt.Sprintf("begins at %v, takes %v", offset, takes), func(t *testing.T) {
				withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
					var j journal
					b.onDeposit.Store(j.hook(takes, errOverdrawn))
					elapse(time.Until(time.Now().Truncate(time.Second).Add(time.Second + offset)))
					b.flood("src", "dst", 1)
					elapse(20 * time.Second)

					j.wantDoubling(t, 5)
					runs := j.all()
					for i := 1; i < len(runs); i++ {
						failed := runs[i-1].at.Add(takes)
						if got, want := runs[i].at.Sub(failed), time.Second<<(i-1); got < want {
							t.Errorf("run %d began %v after the last failed, want at least %v", i+1, got, want)
						}
					}
				})
			})
		}
	}
}

func TestAlarmDoesNotSpinWhileCommitsFail(t *testing.T) {
	withQueues(t, func(t *testing.T, b *bank, s *faultyStore) {
		var j journal
		b.onAlarm.Store(j.hook(time.Millisecond, nil))
		b.remind("a", time.Second)

		// The handler succeeds, but its commits fail, which must also cause a backoff.
		s.readOnly.Store(true)
		elapse(time.Minute)
		if runs := len(j.all()); runs < 5 || runs > 8 {
			t.Errorf("got %d runs in a minute, want about 6", runs)
		}

		s.readOnly.Store(false)
		elapse(time.Minute)
		b.wantBalance("a", alarmCredit)
	})
}

// Most runs now rest on a commit that is failing, and so end in a conflict.
func TestDeliveriesDoNotSpinBehindFailingCommits(t *testing.T) {
	const messages, callers = 10, 20
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		s := b.store.link()
		s.refusal = 50 * time.Millisecond
		b.restart("n1", s)
		var alarms, deposits journal
		b.onAlarm.Store(alarms.hook(time.Millisecond, nil))
		b.onDeposit.Store(deposits.hook(time.Millisecond, errOverdrawn))
		b.remind("a", time.Second)
		b.flood("src", "a", messages)

		// For a minute every commit fails slowly, while callers keep writing the key.
		s.readOnly.Store(true)
		var wg sync.WaitGroup
		for range callers {
			wg.Go(func() { pay.Call(b.within(time.Minute), b.Node("n1"), "a", payment{"b", 0}) })
		}
		wg.Wait()
		s.readOnly.Store(false)
		elapse(time.Second)

		// A backoff that doubles from one second allows 7 runs in that time.
		if runs := len(alarms.all()); runs == 0 || runs > 7 {
			t.Errorf("got %d runs of the alarm, want 1 to 7", runs)
		}
		// A message alternates between two backoffs: one for its own failures, and one for the
		// conflicts, which are not attempts. Each allows 7 runs in a minute, and they share that minute.
		if runs := len(deposits.all()); runs < messages || runs > 9*messages {
			t.Errorf("got %d runs of %d messages, want 1 to 9 each", runs, messages)
		}
		for _, run := range deposits.all() {
			if run.attempt > 7 {
				t.Fatalf("got attempt %d, want at most 7", run.attempt)
			}
		}
	})
}

func TestDroppedAlarmStaysDropped(t *testing.T) {
	withQueues(t, func(t *testing.T, b *bank, s *faultyStore) {
		var j journal
		b.onAlarm.Store(j.hook(0, errOverdrawn))
		b.remind("a", time.Second)
		elapse(5500 * time.Millisecond)
		rows, _ := s.Pending(t.Context(), "account", 9)
		if found, err := s.Drop(t.Context(), rows[0].ID); !found || err != nil {
			t.Fatalf("Drop = %t, %v", found, err)
		}
		before := len(j.all())
		for i := range 10 {
			b.deposit("a", 1, i+1)
			elapse(3 * time.Second) // the entity becomes dormant
		}
		if more := len(j.all()) - before; more > 0 {
			t.Errorf("the dropped alarm ran %d times", more)
		}
	})
}

func TestDroppedMessageThatWaitsDoesNotRun(t *testing.T) {
	withBank(t, 2, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(time.Second, nil))
		b.flood("src", "dst", 50)
		elapse(100 * time.Millisecond) // much later, the sender's window would have room for the last message
		b.flood("src", "dst", 1)
		elapse(5 * time.Second)
		rows, err := b.admin().Pending(t.Context(), "account", 100)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.admin().Drop(t.Context(), "account", rows[len(rows)-1].ID); err != nil {
			t.Fatal(err)
		}
		elapse(time.Minute)
		b.wantBalance("dst", 50)
		if len(j.all()) != 50 {
			t.Errorf("got %d runs, want 50", len(j.all()))
		}
	})
}

func TestRetryDuringAnAttemptEndsTheBackoff(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(3*time.Second, errOverdrawn))
		b.flood("src", "dst", 1)
		for len(j.all()) < 8 { // the next backoff is 128 s
			elapse(time.Second)
		}
		rows, _ := b.store.Pending(t.Context(), "account", 9)
		if found, err := b.store.Retry(t.Context(), rows[0].ID); !found || err != nil {
			t.Fatalf("Retry = %t, %v", found, err)
		}
		b.onDeposit.Store(nil)
		elapse(6 * time.Second)
		b.wantBalance("dst", 1)
	})
}

// An uncountableStore takes longer to measure a backlog than a host waits.
type uncountableStore struct{ *faultyStore }

func (uncountableStore) Backlog(ctx context.Context, _ string) (entity.Backlog, error) {
	<-ctx.Done()
	return entity.Backlog{}, ctx.Err()
}

func TestSlowMeasurementOfTheBacklogDelaysNoAlarm(t *testing.T) {
	const keys = 30
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		b.restart("n1", uncountableStore{b.store})
		var j journal
		b.onAlarm.Store(j.hook(0, nil))
		for i := range keys {
			b.remind(strconv.Itoa(i), time.Duration(i)*time.Second)
		}
		elapse(time.Minute)
		if got := len(j.all()); got != keys {
			t.Errorf("got %d runs, want %d", got, keys)
		}
		for _, r := range j.all() {
			if r.age > 100*time.Millisecond {
				t.Fatalf("the alarm of %s was %v late", r.key, r.age)
			}
		}
	})
}

func TestMessagesWorkWithoutLeases(t *testing.T) {
	withQueues(t, func(t *testing.T, b *bank, _ *faultyStore) {
		b.onDeposit.Store(new(journal).hook(0, errOverdrawn))
		b.flood("src", "dst", 100)
		elapse(5 * time.Second)
		b.onDeposit.Store(nil)
		elapse(20 * time.Second)
		b.wantBalance("dst", 100)
	})
}

func TestBacklogsDelayNoOtherKey(t *testing.T) {
	backlog := testenv.Size(600, 2000, 2000)
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	withBanks(t, 2, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank) {
		var alarms, retried journal
		fail := retried.hook(0, errOverdrawn)
		b.onAlarm.Store(alarms.hook(0, nil))
		b.onDeposit.Store(new(func(tx *accountTx) error {
			if tx.Key() == "retried" {
				return (*fail)(tx)
			}
			elapse(100 * time.Millisecond)
			return nil
		}))

		// Two keys get backlogs of at least a minute. An alarm and a failing message must keep their
		// schedules.
		b.remind("dormant", 10*time.Second)
		b.flood("src", "hot1", backlog)
		b.flood("src", "hot2", backlog)
		b.flood("src", "retried", 1)
		elapse(20 * time.Second)

		if runs := alarms.all(); len(runs) != 1 || runs[0].age > 100*time.Millisecond {
			t.Errorf("got the runs %v of the alarm, want one that is at most 100ms late", runs)
		}
		if b.store != nil {
			retried.wantDoubling(t, 5)
		}
		for _, key := range []string{"hot1", "hot2"} {
			if got := b.stored()[key]; got < 180 {
				t.Errorf("%s has handled %d messages of 100ms in 20s, want at least 180", key, got)
			}
		}

		b.onDeposit.Store(nil)
		elapse(time.Minute)
		b.wantBalance("hot1", backlog)
		b.wantBalance("hot2", backlog)
	})
}

func TestSlowAlarmsDelayNoOtherKey(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var quick journal
		record := quick.hook(0, nil)
		b.onAlarm.Store(new(func(tx *accountTx) error {
			if strings.HasPrefix(tx.Key(), "slow") {
				elapse(10 * time.Second)
				return nil
			}
			return (*record)(tx)
		}))

		// The quick alarm becomes due while 600 slow ones are running.
		for i := range 600 {
			b.remind("slow"+strconv.Itoa(i), time.Minute)
		}
		b.remind("quick", time.Minute+time.Second)
		elapse(90 * time.Second)
		if runs := quick.all(); len(runs) != 1 || runs[0].age > 100*time.Millisecond {
			t.Errorf("got the runs %v of the quick alarm, want one that is at most 100ms late", runs)
		}
	})
}

func TestMaxDeliveriesLimitsConcurrentAlarms(t *testing.T) {
	const limit, keys = 4, 100
	withBanks(t, 1, entity.Kind[account]{MaxDeliveries: limit}, func(t *testing.T, b *bank) {
		var j journal
		b.onAlarm.Store(j.hook(time.Second, nil))
		for i := range keys {
			b.remind(strconv.Itoa(i), 5*time.Second)
		}
		elapse(7*time.Second + keys/limit*time.Second)

		// Each run takes a second, so a run must start at least a second after the limit-th one
		// before it.
		runs := j.all()
		if len(runs) != keys {
			t.Fatalf("got %d runs, want %d", len(runs), keys)
		}
		for i := limit; i < keys; i++ {
			if runs[i].at.Sub(runs[i-limit].at) < time.Second {
				t.Fatalf("more than %d alarms ran at %v", limit, runs[i].at)
			}
		}
	})
}

func TestKeysTakeTurnsAtMaxDeliveries(t *testing.T) {
	const backlog = 3000
	withBank(t, 1, storeMode, entity.Kind[account]{MaxDeliveries: 1}, func(t *testing.T, b *bank) {
		var j journal
		b.onAlarm.Store(j.hook(0, nil))
		b.onDeposit.Store(new(journal).hook(10*time.Millisecond, nil))

		// The alarm becomes due early in a backlog of 30 seconds, which has the only turn.
		b.flood("src", "hot", backlog)
		b.remind("other", 3*time.Second)
		elapse(time.Minute)
		if runs := j.all(); len(runs) != 1 || runs[0].age > time.Second {
			t.Errorf("got the runs %v of the alarm, want one that is at most 1s late", runs)
		}
		b.wantBalance("hot", backlog)
	})
}

func TestHandlerSeesItsAttemptAndAge(t *testing.T) {
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var calls, messages, alarms journal
		b.onDeposit.Store(calls.hook(0, nil))
		b.deposit("src", 1, 1)
		if r := calls.all()[0]; r.attempt != 1 || r.age != 0 {
			t.Errorf("a call saw attempt %d and age %v, want 1 and 0", r.attempt, r.age)
		}

		// A message and an alarm keep failing. Their attempts count from 1, and their ages from
		// now.
		b.onDeposit.Store(messages.hook(0, errOverdrawn))
		b.onAlarm.Store(alarms.hook(0, errOverdrawn))
		began := time.Now()
		b.pay("src", "dst", 1)
		b.remind("a", 0)
		elapse(20 * time.Second)

		for name, runs := range map[string][]journalRun{"message": messages.all(), "alarm": alarms.all()} {
			if len(runs) < 5 {
				t.Errorf("the %s ran %d times, want at least 5", name, len(runs))
			}
			for i, r := range runs {
				if want := r.at.Sub(began); r.attempt != i+1 || (r.age-want).Abs() > 50*time.Millisecond {
					t.Errorf("the %s saw attempt %d and age %v, want %d and %v", name, r.attempt, r.age, i+1, want)
				}
			}
		}
	})
}

// An offsetStore behaves like one whose clock is ahead of the hosts' by the given time.
type offsetStore struct {
	*storetest.Memory
	ahead time.Duration
}

func shift(t time.Time, d time.Duration) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(d)
}

func (s offsetStore) Commit(ctx context.Context, c entity.Commit) (uint64, error) {
	c.Alarm = shift(c.Alarm, -s.ahead)
	return s.Memory.Commit(ctx, c)
}

func (s offsetStore) Upcoming(ctx context.Context, q entity.QueueQuery) ([]entity.QueueEntry, time.Time, error) {
	q.From = shift(q.From, -s.ahead)
	rows, now, err := s.Memory.Upcoming(ctx, q)
	for i := range rows {
		rows[i].Due = rows[i].Due.Add(s.ahead)
	}
	return rows, now.Add(s.ahead), err
}

func (s offsetStore) Reschedule(ctx context.Context, changes []entity.QueueChange) ([]entity.Message, error) {
	for i := range changes {
		changes[i].OldDue = shift(changes[i].OldDue, -s.ahead)
	}
	rows, err := s.Memory.Reschedule(ctx, changes)
	for i := range rows {
		rows[i].Created, rows[i].Due = rows[i].Created.Add(s.ahead), rows[i].Due.Add(s.ahead)
	}
	return rows, err
}

func TestDeliveryIgnoresTheClockOfTheStore(t *testing.T) {
	for _, ahead := range []time.Duration{time.Hour, -time.Hour, 5 * time.Millisecond} {
		t.Run(ahead.String(), func(t *testing.T) { checkClockOffset(t, ahead) })
	}
}

func checkClockOffset(t *testing.T, ahead time.Duration) {
	withBank(t, 1, storeMode, entity.Kind[account]{Idle: time.Second}, func(t *testing.T, b *bank) {
		b.restart("n1", offsetStore{b.store.Memory, ahead})
		elapse(time.Minute) // the host measures the clock
		var messages, alarms journal
		b.onDeposit.Store(messages.hook(0, errOverdrawn))
		b.onAlarm.Store(alarms.hook(0, errOverdrawn))
		sent := time.Now()
		b.flood("src", "dst", 1)
		b.remind("a", time.Minute)
		elapse(85 * time.Second)

		messages.wantDoubling(t, 7)
		if last := messages.all()[len(messages.all())-1]; (last.age - last.at.Sub(sent)).Abs() > 50*time.Millisecond {
			t.Errorf("got the age %v for the last attempt, want %v", last.age, last.at.Sub(sent))
		}
		alarms.wantDoubling(t, 4)
		if runs := alarms.all(); len(runs) == 0 || runs[0].attempt != 1 || runs[0].age > 100*time.Millisecond {
			t.Errorf("got the runs %v of the alarm, want a first attempt that is on time", runs)
		}
	})
}

func TestRowsOfAKindWithoutHostAreReported(t *testing.T) {
	withBank(t, 3, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		// An earlier release has left these rows.
		_, err := b.store.Commit(t.Context(), entity.Commit{
			Kind: "renamed", Key: "k", SetAlarm: true, Alarm: time.Now(),
			Send: []entity.Message{{ID: strings.Repeat("a", 32), Kind: "renamed", Key: "k", Method: "m"}},
		})
		elapse(2 * time.Minute)

		// counts sums the rows that the nodes report as unhosted. Only one node may report each.
		counts := func() (messages, alarms int) {
			for id, h := range b.hosts {
				if s := h.Stats(); s.Messages+s.LateAlarms > 0 {
					t.Errorf("%s counts the rows as its own: %+v", id, s)
				}
				for _, q := range b.Node(id).Unhosted() {
					if q.Kind == "renamed" {
						messages += q.Messages
						alarms += q.LateAlarms
					}
				}
			}
			return messages, alarms
		}
		b.wantPending(0)
		if messages, alarms := counts(); messages != 1 || alarms != 1 {
			t.Errorf("the hosts count %d messages and %d alarms, want 1 of each", messages, alarms)
		}

		// An operator can list and drop them, although no node hosts their kind.
		rows, listErr := b.admin().Pending(t.Context(), "renamed", 10)
		if err := errors.Join(err, listErr); err != nil || len(rows) != 2 || rows[0].Kind != "renamed" {
			t.Fatalf("Pending = %+v, %v, want both rows", rows, err)
		}
		for i, kind := range []string{"renamed", "account"} { // scripts for earlier releases name the latter
			if found, err := b.admin().Drop(t.Context(), kind, rows[i].ID); !found || err != nil {
				t.Errorf("Drop as %s = %t, %v", kind, found, err)
			}
		}
		elapse(time.Minute)
		if messages, alarms := counts(); messages+alarms != 0 {
			t.Errorf("the hosts still count %d messages and %d alarms", messages, alarms)
		}
	})
}
