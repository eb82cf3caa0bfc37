package entitytest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

// t stands for the argument of the test function whose body each example shows.
var t *testing.T

// An example has no *testing.T, so this test runs them.
func TestExamples(test *testing.T) {
	t = test
	Example()
	ExampleSeed()
	ExampleSent()
	ExampleConfig_strict()
	ExampleEnv_Cluster()
}

// This test waits 30 days for an alarm.
func Example() {
	type Trial struct {
		Ends    time.Time
		Expired bool
	}
	begin := entity.Method[time.Duration, struct{}]{Kind: "trial", Name: "begin"}
	trials := entity.Kind[Trial]{Name: "trial", Handlers: []entity.Handler[Trial]{
		entity.Handle(begin, func(_ context.Context, tx *entity.Tx[Trial], length time.Duration) (struct{}, error) {
			tx.State.Ends = time.Now().Add(length)
			return struct{}{}, nil
		}),
		entity.Alarm(func(s *Trial) time.Time { return s.Ends }, func(_ context.Context, tx *entity.Tx[Trial]) error {
			*tx.State = Trial{Expired: true}
			return nil
		}),
	}}

	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Start(t, trials)
		entitytest.Call(env, begin, "user:42", 30*24*time.Hour)

		env.Advance(29 * 24 * time.Hour)
		if entitytest.State(env, trials, "user:42").Expired {
			t.Error("the trial expired early")
		}
		env.AdvanceToAlarm()
		if !entitytest.State(env, trials, "user:42").Expired {
			t.Error("the trial did not expire")
		}
	})
}

// A seeded state gets its alarms, like one that a method has written.
func ExampleSeed() {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Start(t, accounts)
		entitytest.Seed(env, accounts, "user:42", Account{Plan: "pro", TrialEnds: time.Now().Add(time.Hour)})

		env.Advance(time.Hour)
		if got := entitytest.Call(env, plan, "user:42", struct{}{}); got != "free" {
			t.Errorf("the plan is %q after the trial, want free", got)
		}
	})
}

// The receiver of a message need not run.
func ExampleSent() {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Start(t, accounts)
		entitytest.Call(env, signUp, "user:42", "pro")

		sent := entitytest.Sent(env, deliver)
		if len(sent) != 1 || sent[0].Key != "user:42" || sent[0].Request.Subject != "welcome" {
			t.Errorf("sent %+v, want one welcome to user:42", sent)
		}
	})
}

// Each handler runs twice, but only one run takes effect.
func ExampleConfig_strict() {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Config{Strict: true}.Start(t, accounts, inboxes)
		entitytest.Call(env, signUp, "user:42", "pro")

		if got := entitytest.State(env, inboxes, "user:42"); len(got) != 1 {
			t.Errorf("the inbox is %q, want one mail", got)
		}
	})
}

// An alarm survives the crash of two nodes.
func ExampleEnv_Cluster() {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Config{Nodes: 3}.Start(t, accounts, inboxes)
		entitytest.Call(env, signUp, "user:42", "pro")

		env.Cluster().Kill("n1", "n2")
		env.AdvanceToAlarm()
		if got := entitytest.Call(env, plan, "user:42", struct{}{}); got != "free" {
			t.Errorf("the plan is %q after the trial, want free", got)
		}
	})
}
