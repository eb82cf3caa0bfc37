package entity_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership/entity"
)

// These tests check Kind.MaxDeliveries, Kind.MaxRate and RetryAfter.

// fanOut sends a deposit of 1 to each of n keys, whose names begin with prefix.
func (b *bank) fanOut(prefix string, n int) {
	b.t.Helper()
	for first := 0; first < n; first += entity.MaxMessages {
		_, err := b.run("src", func(_ context.Context, tx *accountTx) ([]byte, error) {
			for i := first; i < min(n, first+entity.MaxMessages); i++ {
				deposit.Send(tx, prefix+strconv.Itoa(i), 1)
			}
			return nil, nil
		})
		if err != nil {
			b.t.Fatal(err)
		}
	}
}

// await waits until the journal has n runs, and fails the test if that takes longer than limit.
func (j *journal) await(t *testing.T, n int, limit time.Duration) {
	t.Helper()
	for end := time.Now().Add(limit); len(j.all()) < n; elapse(limit / 100) {
		if time.Now().After(end) {
			t.Fatalf("got %d runs in %v, want %d", len(j.all()), limit, n)
		}
	}
}

// mostWithin returns the greatest number of runs that began within a period.
func (j *journal) mostWithin(period time.Duration) (most int) {
	runs, first := j.all(), 0
	for i, r := range runs {
		for r.at.Sub(runs[first].at) >= period {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

// wantFirstAttempts checks that the journal has n runs, of which none had an earlier attempt.
func (j *journal) wantFirstAttempts(t *testing.T, n int) {
	t.Helper()
	runs := j.all()
	if len(runs) != n {
		t.Errorf("got %d runs, want %d", len(runs), n)
	}
	if i := slices.IndexFunc(runs, func(r journalRun) bool { return r.attempt != 1 }); i >= 0 {
		t.Errorf("the run of %s was attempt %d, want 1", runs[i].key, runs[i].attempt)
	}
}

// Messages, alarms and their retries all share the limit. Each of 60 messages and 60 alarms fails
// once and then succeeds, which makes 4*keys runs of one second.
func TestMaxDeliveriesBoundsEveryPath(t *testing.T) {
	const hosts, limit, keys = 3, 4, 60
	withBanks(t, hosts, entity.Kind[account]{MaxDeliveries: limit}, func(t *testing.T, b *bank) {
		journals := map[string]*journal{"n1": {}, "n2": {}, "n3": {}}
		var all journal
		hook := new(func(tx *accountTx) error {
			(*all.hook(0, nil))(tx)
			var err error
			if tx.Attempt() == 1 {
				err = errOverdrawn
			}
			return (*journals[tx.Node().ID()].hook(time.Second, err))(tx)
		})
		b.onDeposit.Store(hook)
		b.onAlarm.Store(hook)

		b.fanOut("m", keys)
		for i := range keys {
			b.remind("a"+strconv.Itoa(i), 0)
		}
		all.await(t, 4*keys, 2*(4*keys/limit/hosts)*time.Second)
		elapse(time.Minute)

		for id, j := range journals {
			if most := j.mostWithin(time.Second); most != limit {
				t.Errorf("%s ran %d handlers at once, want %d", id, most, limit)
			}
		}
		if got := len(all.all()); got != 4*keys {
			t.Errorf("got %d runs, want %d", got, 4*keys)
		}
	})
}

// The last message waits for twenty minutes, and its handler has one.
func TestWaitingForATurnIsNeitherAnAttemptNorHandlerTime(t *testing.T) {
	const keys = 25
	withBanks(t, 1, entity.Kind[account]{MaxDeliveries: 1}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(50*time.Second, nil))
		b.fanOut("k", keys)
		elapse(keys*50*time.Second + 5*time.Second)
		j.wantFirstAttempts(t, keys)
		for i := range keys {
			b.wantBalance("k"+strconv.Itoa(i), 1)
		}
	})
}

func TestWaitingForATurnDelaysNoCallAndNoDrain(t *testing.T) {
	const keys = 20
	withBanks(t, 2, entity.Kind[account]{MaxRate: 0.1, MaxActive: 2}, func(t *testing.T, b *bank) {
		// At one run in 10 seconds, almost all of these messages wait for a turn.
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		b.fanOut("k", keys)
		elapse(5 * time.Second)

		began := time.Now()
		for i := range keys {
			if _, err := balance.Call(t.Context(), b.Node("n1"), "k"+strconv.Itoa(i), struct{}{}); err != nil {
				t.Fatal(err)
			}
		}
		b.drain(b.Node("n1").Owner("src"))
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the calls and the drain took %v, want at most 3s", took)
		}

		elapse(keys * 10 * time.Second)
		j.wantFirstAttempts(t, keys)
	})
}

// Calls that keep an entity busy must not make its message miss every turn.
func TestTurnOutlastsSlowCalls(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{MaxDeliveries: 1}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(time.Second, nil))
		b.fanOut("k", 300)
		elapse(3 * time.Second)
		ctx, stop := context.WithCancel(t.Context())
		var callers sync.WaitGroup
		b.scripts.Store(script("slow"), func(context.Context, *accountTx) ([]byte, error) {
			elapse(12 * time.Second)
			return nil, nil
		})
		for range 2 {
			callers.Go(func() {
				for ctx.Err() == nil {
					runScript.Call(b.within(time.Hour), b.Node("n1"), "k20", "slow")
				}
			})
		}
		elapse(400 * time.Second)
		j.wantFirstAttempts(t, 300)
		stop()
		callers.Wait()
	})
}

func TestKilledHandlerKeepsItsTurnForAWhile(t *testing.T) {
	withBanks(t, 1, entity.Kind[account]{MaxDeliveries: 1}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(new(func(tx *accountTx) error {
			if tx.Key() != "stuck" {
				return (*j.hook(0, nil))(tx)
			}
			if tx.Attempt() == 1 {
				<-t.Context().Done()
			}
			return nil
		}))

		// A handler takes the only turn, and never returns, even after it is killed.
		b.flood("src", "stuck", 1)
		elapse(time.Second)
		b.fanOut("k", 3)

		// It may still be using the limited service, so the other messages wait, but not
		// permanently.
		elapse(4 * time.Minute)
		j.wantFirstAttempts(t, 0)
		elapse(6 * time.Minute)
		j.wantFirstAttempts(t, 3)
	})
}

func TestMaxRateHoldsForTheCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const rate, count = 20, 600
	withBanks(t, 3, entity.Kind[account]{MaxRate: rate}, func(t *testing.T, b *bank) {
		var j journal
		const handlerTime = 300 * time.Millisecond
		b.onDeposit.Store(j.hook(handlerTime, nil))
		b.fanOut("k", count)
		elapse(10 * time.Second)
		b.drain("n2")
		b.restart("n2", b.kind.Store)

		const (
			ideal = count / rate * time.Second
			slack = ideal / 5
			spent = 11 * time.Second // the wait above, and a second in restart
		)
		j.await(t, count, ideal+slack-spent)
		elapse(10 * time.Second)

		j.wantFirstAttempts(t, count)
		// Each of the three hosts rounds up, and the restarted one has a turn at once: 4 extra runs.
		if most := j.mostWithin(5 * time.Second); most > 5*rate+4 {
			t.Errorf("%d handlers began in 5s, want at most %d", most, 5*rate+4)
		}
	})
}

func TestBacklogBehindARateStaysInTheStore(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const count = 2000
	withPaths(t, 1, entity.Kind[account]{MaxRate: 10}, func(t *testing.T, b *bank, s *faultyStore) {
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		b.fanOut("k", count)
		elapse(30 * time.Second)
		leases := s.changedRows.Load()
		if !s.adapted { // each row gets its position once
			leases -= count
		}
		if runs := len(j.all()); runs < 290 || leases > 400 {
			t.Errorf("got %d runs and %d changes of leases in 30s, want about 300 of each", runs, leases)
		}
	})
}

func TestLimitsHoldWithoutLeases(t *testing.T) {
	withQueues(t, func(t *testing.T, b *bank, s *faultyStore) {
		b.kind.MaxRate = 10
		b.restart("n1", b.kind.Store)
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		b.fanOut("k", 200)
		elapse(25 * time.Second)
		if runs, most := len(j.all()), j.mostWithin(time.Second); runs != 200 || most > 11 {
			t.Errorf("got %d runs, and %d in one second; want 200, and at most 11", runs, most)
		}
	})
}

func TestInvalidMaxRateIsRefused(t *testing.T) {
	withBank(t, 1, memoryMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		for _, rate := range []float64{-1, math.NaN(), math.Inf(1)} {
			b.kind.MaxRate = rate
			_, err := entity.Start(t.Context(), b.Node("n1"), b.kind)
			if !errors.Is(err, entity.ErrConfig) || !strings.Contains(err.Error(), "MaxRate") {
				t.Errorf("Start with a MaxRate of %v = %v, want ErrConfig", rate, err)
			}
		}
	})
}

// There are more keys with a backlog than turns, and in the larger case more than a host takes rows for.
func TestKeysWithBacklogsTakeTurns(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	const limit, total = 4, 2000
	for _, keys := range []int{8, 50}[:testenv.Size(1, 2, 2)] {
		t.Run(strconv.Itoa(keys), func(t *testing.T) {
			withBanks(t, 1, entity.Kind[account]{MaxDeliveries: limit}, func(t *testing.T, b *bank) {
				var messages, alarms journal
				b.onDeposit.Store(messages.hook(time.Second, nil))
				b.onAlarm.Store(alarms.hook(0, nil))
				for i := range keys {
					b.flood("src", "k"+strconv.Itoa(i), total/keys)
					elapse(time.Millisecond)
				}
				b.remind("small", 10*time.Second)
				elapse(3 * time.Minute)

				if runs := alarms.all(); len(runs) != 1 || runs[0].age > time.Minute {
					t.Errorf("got the runs %v of the alarm, want one that is at most 1m late", runs)
				}
				served := make(map[string]int)
				for _, r := range messages.all() {
					served[r.key]++
				}
				fair := 180 * limit / keys
				for i := range keys {
					if got := served["k"+strconv.Itoa(i)]; got < fair/2 {
						t.Errorf("key %d had %d runs, want about %d", i, got, fair)
					}
				}
				b.Kill("n1")
				elapse(2 * time.Second) // the running handlers end
			})
		})
	}
}

func TestRetryAfterIsNoAttempt(t *testing.T) {
	const asked = 5 * time.Minute
	withBanks(t, 2, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var messages, alarms journal
		err := fmt.Errorf("status 429: %w", entity.RetryAfter(asked))
		b.onDeposit.Store(messages.hook(0, err))
		b.onAlarm.Store(alarms.hook(0, err))
		key := b.keyOf("n2")
		b.flood(key, "dst", 1)
		b.remind(key, 0)
		elapse(time.Minute)
		b.drain("n2") // the delays move with the sender and the key
		elapse(2 * asked)

		for _, j := range []*journal{&messages, &alarms} {
			j.wantFirstAttempts(t, 3)
			runs := j.all()
			for i := 1; i < len(runs); i++ {
				if gap := runs[i].at.Sub(runs[i-1].at); gap < asked || gap > asked+31*time.Second {
					t.Errorf("%s ran again after %v, want %v and at most 30s more", runs[i].key, gap, asked)
				}
			}
		}
		b.wantBalance("dst", 0)
		b.onDeposit.Store(nil)
		elapse(2 * asked)
		b.wantBalance("dst", 1)
	})
}

// A hundred messages fail at the same instant. Jitter must spread their later attempts.
func TestRowsThatFailTogetherReturnApart(t *testing.T) {
	const keys = 100
	for name, err := range map[string]error{"failure": errOverdrawn, "RetryAfter": entity.RetryAfter(10 * time.Second)} {
		t.Run(name, func(t *testing.T) {
			withBanks(t, 1, entity.Kind[account]{}, func(t *testing.T, b *bank) {
				var first, later journal
				b.onDeposit.Store(first.hook(0, err))
				b.fanOut("k", keys)
				elapse(40 * time.Second)

				b.onDeposit.Store(later.hook(0, nil))
				later.await(t, keys, time.Minute)
				if most := later.mostWithin(time.Second); most > keys*6/10 {
					t.Errorf("%d of %d messages returned in one second", most, keys)
				}
			})
		})
	}
}

func TestFaultsOfTheHostAreNoAttempts(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	type order struct{ Amount, Fee int }
	sent := entity.Method[order, int]{Kind: "account", Name: "order"}
	outdated := entity.Handle(entity.Method[struct{ Amount int }, int]{Kind: "account", Name: "order"},
		func(context.Context, *accountTx, struct{ Amount int }) (int, error) { return 0, nil })
	tests := []struct {
		name, cause string
		handlers    []entity.Handler[account]
		init        error
	}{
		{name: "missing method", cause: "no handler"},
		{name: "undecodable message", cause: "could not be decoded", handlers: []entity.Handler[account]{outdated}},
		{name: "failing Init", cause: "no license", init: errors.New("no license")},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			faulty := entity.Kind[account]{Handlers: tt.handlers, Init: func(_ context.Context, e *entity.Entity[account]) error {
				if e.Key() == "dst" {
					return tt.init
				}
				return nil
			}}
			withBanks(t, 2, faulty, func(t *testing.T, b *bank) {
				// For ten minutes no host can start the message's handler.
				b.run("src", func(_ context.Context, tx *accountTx) ([]byte, error) {
					sent.Send(tx, "dst", order{1, 1})
					return nil, nil
				})
				elapse(10 * time.Minute)
				rows, err := b.admin().Pending(t.Context(), "account", 10)
				if err != nil || len(rows) != 1 || !strings.Contains(rows[0].Error, tt.cause) {
					t.Errorf("Pending = %+v, %v, want one row with the error %q", rows, err, tt.cause)
				}

				// A repaired host takes over, and its handler sees the first attempt.
				var j journal
				b.kind.Init = nil
				b.kind.Handlers = append(b.handlers(), entity.Handle(sent, func(_ context.Context, tx *accountTx, _ order) (int, error) {
					return 0, (*j.hook(0, nil))(tx)
				}))
				repaired := b.Add("n3")
				if err := repaired.Meet(t.Context(), b.Node("n1").Addr()); err != nil {
					t.Fatal(err)
				}
				b.start(repaired)
				b.drain("n1")
				b.drain("n2")
				elapse(30 * time.Second)
				j.wantFirstAttempts(t, 1)
			})
		})
	}
}

func TestRefusedCommitsAreNoAttempts(t *testing.T) {
	withBank(t, 1, storeMode, entity.Kind[account]{}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(0, nil))
		b.onAlarm.Store(j.hook(0, nil))

		// For ten minutes, the handlers of an alarm and a message succeed, but the store refuses
		// their commits.
		b.remind("dst", time.Second)
		b.store.rejectsKey.Store(new("dst"))
		b.flood("src", "dst", 1)
		elapse(10 * time.Minute)
		b.store.rejectsKey.Store(nil)
		elapse(30 * time.Second)

		// Each has now committed once. They have backed off, and yet every run was a first attempt.
		b.wantBalance("dst", 1+alarmCredit)
		if runs := len(j.all()); runs > 80 {
			t.Errorf("got %d runs in 10 minutes, want at most 80", runs)
		}
		j.wantFirstAttempts(t, len(j.all()))
	})
}

func TestDefaultLimitsMakeNoFanOutWait(t *testing.T) {
	const keys = 1000 // more than the default of MaxDeliveries for this MaxActive
	withBanks(t, 1, entity.Kind[account]{MaxActive: 1024}, func(t *testing.T, b *bank) {
		var j journal
		b.onDeposit.Store(j.hook(time.Second, nil))
		b.fanOut("k", keys)
		elapse(time.Second / 2)
		j.wantFirstAttempts(t, keys)
		elapse(time.Second)
	})
}

// Messages to new keys arrive a little faster than they run, so the search never reaches the end of the queue.
func TestBacklogGetsTurnsDuringAnOverload(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	withBank(t, 1, storeMode, entity.Kind[account]{MaxRate: 10}, func(t *testing.T, b *bank) {
		var hot journal
		b.onDeposit.Store(new(func(tx *accountTx) error {
			if tx.Key() == "hot" {
				return (*hot.hook(0, nil))(tx)
			}
			return nil
		}))
		b.flood("src", "hot", 500)
		b.fanOut("first", 100)
		for second := range 90 {
			b.fanOut(fmt.Sprint(second, "-"), 11)
			elapse(time.Second)
		}
		if runs := hot.all(); len(runs) == 0 || time.Since(runs[len(runs)-1].at) > 45*time.Second {
			t.Errorf("the backlog has had %d runs, and none in the last 45s", len(runs))
		}
	})
}

// Neither a pause, nor a wait, nor a postponement uses up the only attempt.
func TestTurnsWorkWithAPauseAndMaxAttempts(t *testing.T) {
	const keys = 100
	withBanks(t, 2, entity.Kind[account]{MaxRate: 10, MaxDeliveries: 1, MaxAttempts: 1}, func(t *testing.T, b *bank) {
		var postponed, done journal
		b.onDeposit.Store(postponed.hook(0, entity.RetryAfter(time.Second)))
		b.fanOut("k", keys)
		elapse(5 * time.Second)
		if err := b.admin().Pause(t.Context(), "account"); err != nil {
			t.Fatal(err)
		}
		b.onDeposit.Store(done.hook(0, nil))
		elapse(10 * time.Second)
		done.wantFirstAttempts(t, 0)
		if err := b.admin().Resume(t.Context(), "account"); err != nil {
			t.Fatal(err)
		}
		elapse(time.Minute)
		done.wantFirstAttempts(t, keys)
		if most := done.mostWithin(time.Second); most > 12 {
			t.Errorf("%d handlers began in a second after the pause, want at most 12", most)
		}
	})
}
