package entitytest_test

import (
	"bytes"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// A warningTrap fails its test if a node logs a warning, other than that of a pause on the first day.
type warningTrap struct{ testing.TB }

func (w warningTrap) Output() io.Writer { return w }

func (w warningTrap) Write(line []byte) (int, error) {
	if !bytes.Contains(line, []byte("has paused")) || time.Now().YearDay() > 1 {
		w.Errorf("got the warning %s", line)
	}
	return len(line), nil
}

// onNodeAndCluster runs a test in which no node may log a warning.
func onNodeAndCluster(t *testing.T, kinds []entitytest.Kind, test func(*testing.T, *entitytest.Env)) {
	for _, nodes := range []int{0, 2} {
		t.Run(fmt.Sprint("nodes=", nodes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test(t, entitytest.Config{Nodes: nodes}.Start(warningTrap{t}, kinds...))
			})
		})
	}
}

func TestAdvanceThroughAPause(t *testing.T) {
	onNodeAndCluster(t, []entitytest.Kind{accounts, inboxes}, func(t *testing.T, env *entitytest.Env) {
		admin := func() entity.Admin { return entity.Admin{Kernel: env.Node().Kernel(), Node: env.Node().ID()} }
		if err := admin().Pause(t.Context(), "inbox"); err != nil {
			t.Fatal(err)
		}
		entitytest.Call(env, signUp, "ada", "pro")
		env.Advance(40 * day)
		if plan, mails := entitytest.State(env, accounts, "ada").Plan, entitytest.State(env, inboxes, "ada"); plan != "free" || len(mails) > 0 {
			t.Errorf("got the plan %q and the mails %q during the pause, want free and none", plan, mails)
		}
		if err := admin().Resume(t.Context(), "inbox"); err != nil {
			t.Fatal(err)
		}
		if mails := entitytest.State(env, inboxes, "ada"); len(mails) != 2 {
			t.Errorf("got the mails %q after the pause, want two", mails)
		}
	})
}

func TestAdvanceThroughALongThrottle(t *testing.T) {
	for _, tt := range []struct {
		name           string
		interval, work time.Duration
		messages       int
	}{
		{"many messages", time.Minute, 0, 30},
		{"handlers that overlap", 30 * time.Second, 45 * time.Second, 60},
		{"a long interval", 35 * time.Minute, 0, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var runs atomic.Int64
				kind := jobs(func(*entity.Tx[int], int) (int, error) {
					runs.Add(1)
					<-time.After(tt.work)
					return 0, nil
				})
				kind.MaxRate = 1 / tt.interval.Seconds()
				env := entitytest.Start(warningTrap{t}, kind)
				for i := range tt.messages {
					if err := run.Enqueue(t.Context(), env.Enqueuer(), strconv.Itoa(i), 0); err != nil {
						t.Fatal(err)
					}
				}
				began := time.Now()
				const step = 12*time.Minute + 10*time.Second
				env.Advance(step)
				if want := 1 + int64(step/tt.interval); runs.Load() != want || time.Since(began) != step {
					t.Errorf("got %d runs in %v, want %d in %v", runs.Load(), time.Since(began), want, step)
				}
				env.Advance(day)
				if got := int(runs.Load()); got != tt.messages {
					t.Errorf("got %d runs, want %d", got, tt.messages)
				}
			})
		})
	}
}

func TestSenderAloneLogsNoWarning(t *testing.T) {
	limited := accounts
	limited.MaxAttempts, limited.MaxRate, limited.MaxDeliveries = 3, 10, 2
	onNodeAndCluster(t, []entitytest.Kind{limited}, func(t *testing.T, env *entitytest.Env) {
		entitytest.Call(env, signUp, "ada", "pro")
		env.Advance(40 * day)
		if sent := entitytest.Sent(env, deliver); len(sent) != 2 {
			t.Errorf("got the messages %v, want two", sent)
		}
	})
}

func TestStoredKindCannotSendToOneInMemory(t *testing.T) {
	stored := accounts
	stored.Store = storetest.NewMemory()
	wantFailure(t, func(t testing.TB) {
		entitytest.Call(entitytest.Start(t, stored, inboxes), signUp, "ada", "pro")
	}, `"inbox"`, "memory mode")
}
