package entitytest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// eachConfig runs a test in parallel with the main configurations.
func eachConfig(t *testing.T, test func(*testing.T, entitytest.Config)) {
	for _, c := range []entitytest.Config{{}, {Strict: true}, {Nodes: 3}, {Nodes: 3, Strict: true}} {
		t.Run(fmt.Sprintf("nodes=%d,strict=%v", c.Nodes, c.Strict), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { test(t, c) })
		})
	}
}

func TestCallDeliversMessages(t *testing.T) {
	eachConfig(t, func(t *testing.T, c entitytest.Config) {
		env := c.Start(t, accounts, inboxes)
		entitytest.Call(env, signUp, "a", "pro")
		if _, err := signUp.Call(t.Context(), env.Node(), "b", ""); err == nil {
			t.Error("a call without a plan succeeded")
		}

		if got := entitytest.Call(env, plan, "a", none{}); got != "pro" {
			t.Errorf("the plan is %q, want pro", got)
		}
		if got := entitytest.State(env, inboxes, "a"); !slices.Equal(got, []string{"welcome"}) {
			t.Errorf("the inbox is %q, want one welcome", got)
		}
		want := []entitytest.Message[Mail]{{FromKind: "account", FromKey: "a", Key: "a", Request: Mail{"welcome"}}}
		if got := entitytest.Sent(env, deliver); !slices.Equal(got, want) {
			t.Errorf("sent %v, want only the message that committed, %v", got, want)
		}
	})
}

// A store rounds the time of an alarm up to a microsecond, and the latencies of a cluster leave the clock between two.
func TestAdvanceRunsAnAlarmAtItsEnd(t *testing.T) {
	eachConfig(t, func(t *testing.T, c entitytest.Config) {
		env := c.Start(t, accounts, inboxes)
		env.Advance(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
		env.Advance(time.Nanosecond)
		entitytest.Seed(env, accounts, "a", Account{Plan: "pro", TrialEnds: time.Now().Add(30 * day)})
		env.Advance(time.Until(entitytest.State(env, accounts, "a").TrialEnds))
		if got := entitytest.State(env, accounts, "a").Plan; got != "free" {
			t.Errorf("the plan is %q at the end of the trial, want free", got)
		}
	})
}

func TestSentNeedsNoReceiver(t *testing.T) {
	eachConfig(t, func(t *testing.T, c entitytest.Config) {
		env := c.Start(t, accounts)
		entitytest.Call(env, signUp, "a", "pro")
		if got := entitytest.Sent(env, deliver); len(got) != 1 {
			t.Errorf("sent %v, want one message", got)
		}
	})
}

func TestSeedReplacesStateAndAlarm(t *testing.T) {
	eachConfig(t, func(t *testing.T, c entitytest.Config) {
		env := c.Start(t, accounts, inboxes)
		entitytest.Call(env, signUp, "a", "pro")
		ends := time.Now().Add(time.Minute).Truncate(time.Second)
		entitytest.Seed(env, accounts, "a", Account{Plan: "team", TrialEnds: ends})
		if got := entitytest.Call(env, plan, "a", none{}); got != "team" {
			t.Errorf("the plan is %q, want the seeded one", got)
		}
		if got := env.NextAlarm(); !got.Equal(ends) {
			t.Errorf("the next alarm is at %v, want %v", got, ends)
		}
		env.AdvanceToAlarm()
		entitytest.Seed(env, accounts, "overdue", Account{Plan: "pro", TrialEnds: ends.Add(-day)})
		for _, key := range []string{"a", "overdue"} {
			if got := entitytest.State(env, accounts, key).Plan; got != "free" {
				t.Errorf("the plan of %s is %q after its alarm, want free", key, got)
			}
		}
	})
}

func TestSeedOldRunsUpgrade(t *testing.T) {
	type oldAccount struct{ Tier string }
	upgrading := accounts
	upgrading.Upgrade = func(_ string, decode func(any) error) (Account, error) {
		var old oldAccount
		err := decode(&old)
		return Account{Plan: old.Tier}, err
	}
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Start(t, upgrading)
		entitytest.SeedOld(env, upgrading, "a", oldAccount{"pro"})
		if got := entitytest.Call(env, plan, "a", none{}); got != "pro" {
			t.Errorf("the plan is %q, want pro", got)
		}
	})
}

func TestAdvanceRunsEachAlarmOnTime(t *testing.T) {
	for _, strict := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			env := entitytest.Config{Strict: strict}.Start(t, accounts, inboxes)
			node, start := env.Node(), time.Now()
			entitytest.Seed(env, accounts, "a", Account{Plan: "pro", TrialEnds: start.Add(30 * day), NextBill: start.Add(day)})

			env.Advance(30*day - time.Second)
			if got := time.Since(start); got != 30*day-time.Second {
				t.Errorf("the clock advanced by %v", got)
			}
			if a := entitytest.State(env, accounts, "a"); a.Plan != "pro" || len(a.Billed) != 29 {
				t.Errorf("the plan is %q after %d bills, want pro after 29", a.Plan, len(a.Billed))
			}
			env.Advance(time.Second)
			if got, err := plan.Call(t.Context(), node, "a", none{}); got != "free" || err != nil {
				t.Errorf("the plan is %q, %v, want free from the same node", got, err)
			}
			billed := entitytest.State(env, accounts, "a").Billed
			if len(billed) != 30 {
				t.Errorf("got %d bills, want 30", len(billed))
			}
			for i, at := range billed[:29] { // the last one waits for the other alarm
				if want := start.Add(time.Duration(i+1) * day); !at.Equal(want) {
					t.Errorf("bill %d ran at %v, want %v", i, at, want)
				}
			}
		})
	}
}

func TestNextAlarmIgnoresDeletedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Start(t, accounts, inboxes)
		entitytest.Call(env, signUp, "a", "pro")
		entitytest.Call(env, cancel, "a", none{})
		if got := env.NextAlarm(); !got.IsZero() {
			t.Errorf("the next alarm is at %v, want none", got)
		}
	})
}

func TestRunUntilIdleWaitsForASlowChain(t *testing.T) {
	countdown := jobs(func(tx *entity.Tx[int], n int) (int, error) {
		<-time.After(20 * time.Second)
		*tx.State++
		if n > 1 {
			run.Send(tx, tx.Key(), n-1)
		}
		return 0, nil
	})
	eachConfig(t, func(t *testing.T, c entitytest.Config) {
		env := c.Start(t, countdown)
		entitytest.Call(env, post, "a", 3)
		if got := entitytest.State(env, countdown, "a"); got != 3 {
			t.Errorf("%d messages took effect, want 3", got)
		}
	})
}

func TestAllowFailuresRepeatsAfterTheBackoff(t *testing.T) {
	flaky := jobs(func(tx *entity.Tx[int], succeeds int) (int, error) {
		if tx.Attempt() < succeeds {
			return 0, errors.New("not yet")
		}
		*tx.State = tx.Attempt()
		return 0, nil
	})
	eachConfig(t, func(t *testing.T, c entitytest.Config) {
		c.AllowFailures = true
		env := c.Start(t, flaky)
		entitytest.Call(env, post, "a", 7)
		env.Advance(time.Minute) // six backoffs take 63 seconds
		if got := entitytest.State(env, flaky, "a"); got != 0 {
			t.Errorf("attempt %d succeeded during the backoff", got)
		}
		env.Advance(10 * time.Second)
		if got := entitytest.State(env, flaky, "a"); got != 7 {
			t.Errorf("attempt %d succeeded, want 7", got)
		}
	})
}

func TestSeededAlarmBacksOff(t *testing.T) {
	var attempts []int
	kind := entity.Kind[time.Time]{Name: "job", Handlers: []entity.Handler[time.Time]{
		entity.Alarm(func(at *time.Time) time.Time { return *at }, func(_ context.Context, tx *entity.Tx[time.Time]) error {
			attempts = append(attempts, tx.Attempt())
			return errors.New("not yet")
		}),
	}}
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Config{AllowFailures: true}.Start(t, kind)
		entitytest.Seed(env, kind, "a", time.Now().Add(day))
		for range 3 {
			env.AdvanceToAlarm()
		}
		if !slices.Equal(attempts, []int{1, 2, 3}) {
			t.Errorf("got the attempts %v, want 1, 2 and 3", attempts)
		}
	})
}

func TestScanListsSeededStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Start(t, accounts)
		entitytest.Seed(env, accounts, "a", Account{Plan: "pro"})
		for _, store := range []entity.Store{nil, env.Store(), storetest.NewMemory()} {
			kind := accounts
			kind.Store = store
			var got []string
			for item, err := range kind.Scan(t.Context(), env.Node()) {
				got = append(got, fmt.Sprint(item.Key, " ", item.State.Plan, " ", err))
			}
			if !slices.Equal(got, []string{"a pro <nil>"}) {
				t.Errorf("with a Store of type %T, the scan yielded %q", store, got)
			}
		}
	})
}

func TestGetReadsTheStoreOfTheEnv(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Start(t, accounts)
		entitytest.Seed(env, accounts, "a", Account{Plan: "pro"})
		for _, store := range []entity.Store{nil, env.Store(), storetest.NewMemory()} {
			kind := accounts
			kind.Store = store
			if got, err := kind.Get(t.Context(), env.Node(), "a"); got.Plan != "pro" || err != nil {
				t.Errorf("with a Store of type %T, got %+v, %v, want the seeded state", store, got, err)
			}
		}
	})
}

func TestWatchOutlastsAdvance(t *testing.T) {
	eachConfig(t, func(t *testing.T, c entitytest.Config) {
		env := c.Start(t, accounts, inboxes)
		entitytest.Seed(env, accounts, "a", Account{Plan: "pro", TrialEnds: time.Now().Add(3 * time.Minute)})
		watch, seen := plan.Watch(t.Context(), env.Node(), "a", none{}), make(chan string, 10)
		go func() {
			defer close(seen)
			for got, err := range watch {
				seen <- fmt.Sprint(got, " ", err)
				if got == "free" {
					return
				}
			}
		}()
		env.AdvanceToAlarm()
		if first, second := <-seen, <-seen; first != "pro <nil>" || second != "free <nil>" {
			t.Errorf("the watch yielded %q and %q, want pro and free", first, second)
		}
	})
}

func TestTimersOfInitRunDuringAdvance(t *testing.T) {
	ticker := entity.Kind[int]{Name: "ticker", Pinned: []string{"main"}, Init: func(_ context.Context, e *entity.Entity[int]) error {
		e.Every(time.Minute, func(_ context.Context, ticks *int) error {
			*ticks++
			return nil
		})
		return nil
	}}
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Start(t, ticker)
		env.Advance(5 * time.Minute)
		if got := entitytest.State(env, ticker, "main"); got != 5 {
			t.Errorf("got %d ticks, want 5", got)
		}
	})
}

func TestSingletonRunsWithoutACall(t *testing.T) {
	type Janitor struct {
		Last time.Time
		Runs int
	}
	janitor := entity.Kind[Janitor]{Name: "janitor", Pinned: []string{"main"}, Handlers: []entity.Handler[Janitor]{
		entity.Alarm(func(j *Janitor) time.Time { return j.Last.Add(day) }, func(_ context.Context, tx *entity.Tx[Janitor]) error {
			*tx.State = Janitor{time.Now(), tx.State.Runs + 1}
			return nil
		}),
	}}
	for _, strict := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			env := entitytest.Config{Strict: strict}.Start(t, janitor)
			env.Advance(7*day + time.Second)
			if got := entitytest.State(env, janitor, "main").Runs; got != 8 {
				t.Errorf("got %d runs, want one at the start and one per day", got)
			}
		})
	}
}

func TestAlarmsAndMessagesSurviveCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Config{Nodes: 3, Strict: true}.Start(t, accounts, inboxes)
		keys := []string{"a", "b", "c", "d", "e", "f"}
		for i, key := range keys {
			entitytest.Seed(env, accounts, key, Account{Plan: "pro", TrialEnds: time.Now().Add(time.Duration(i+1) * 5 * time.Second)})
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			env.Cluster().Kill(id)
			env.Advance(10 * time.Second)
			env.Cluster().Restart(id)
		}
		for _, key := range keys {
			if got := entitytest.State(env, inboxes, key); !slices.Equal(got, []string{"trial over"}) {
				t.Errorf("the inbox of %s is %q, want one mail", key, got)
			}
		}
	})
}

func TestClusterSkipsAMonthAndKeepsItsFaults(t *testing.T) {
	for name, fault := range map[string]func(*clustertest.Cluster){
		"none":      func(*clustertest.Cluster) {},
		"crash":     func(c *clustertest.Cluster) { c.Kill("n2") },
		"partition": func(c *clustertest.Cluster) { c.Partition("n2") },
	} {
		synctest.Test(t, func(t *testing.T) {
			env := entitytest.Config{Nodes: 3}.Start(t, accounts, inboxes)
			end := time.Now().Add(30 * day)
			keys := []string{"a", "b", "c", "d"}
			for _, key := range keys {
				entitytest.Seed(env, accounts, key, Account{NextBill: end})
			}
			fault(env.Cluster())
			running := len(env.Cluster().Nodes())

			env.AdvanceToAlarm()
			for _, key := range keys {
				billed := entitytest.State(env, accounts, key).Billed
				if len(billed) != 1 || billed[0].Before(end) || billed[0].After(end.Add(time.Second)) {
					t.Errorf("%s: %s was billed at %v, want once within a second of %v", name, key, billed, end)
				}
			}
			if got := len(env.Cluster().Nodes()); got != running {
				t.Errorf("%s: %d nodes run, want %d", name, got, running)
			}
		})
	}
}

func TestHostKeepsMemoryMode(t *testing.T) {
	counters := jobs(func(tx *entity.Tx[int], n int) (int, error) {
		*tx.State += n
		return *tx.State, nil
	})
	counters.Expire = 10 * time.Second
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 2, entitytest.Host(counters))
		for range 2 {
			if got, err := run.Call(t.Context(), c.Node("n1"), "a", 1); got != 1 || err != nil {
				t.Errorf("the count is %d, %v, want 1 after each expiry", got, err)
			}
			time.Sleep(time.Minute)
		}
	})
}
