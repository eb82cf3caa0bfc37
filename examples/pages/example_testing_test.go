package pages_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

// The tests of this file are shown in docs/entities/test-entities.md.

func TestReminderIsSentAfterAMonth(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Start(t, delayed)
		due := time.Now().Add(30 * 24 * time.Hour)
		entitytest.Call(env, notifyLater, "reminder:1", Delayed{At: due, To: "user:42", Text: "renew"})

		env.Advance(29 * 24 * time.Hour)
		if sent := entitytest.Sent(env, notify); len(sent) != 0 {
			t.Fatalf("sent %v a day early", sent)
		}
		env.AdvanceToAlarm()
		if sent := entitytest.Sent(env, notify); len(sent) != 1 || sent[0].Key != "user:42" {
			t.Errorf("sent %v, want one message to user:42", sent)
		}
	})
}

func TestReminderIsSeededAndRefusesAnInvalidKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Config{Strict: true}.Start(t, delayed)

		entitytest.Seed(env, delayed, "reminder:1", Delayed{At: time.Now().Add(time.Hour), To: "user:42"})
		_, err := notifyLater.Call(t.Context(), env.Node(), "reminder:1", Delayed{To: ""})
		if !errors.Is(err, entity.ErrKey) {
			t.Errorf("got %v, want %v", err, entity.ErrKey)
		}
		if got := entitytest.State(env, delayed, "reminder:1"); got.To != "user:42" {
			t.Errorf("the failed call left %+v", got)
		}
	})
}

func TestReminderSurvivesCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Config{Nodes: 3}.Start(t, delayed)
		entitytest.Call(env, notifyLater, "reminder:1", Delayed{At: time.Now().Add(time.Minute), To: "user:42"})

		env.Cluster().Kill("n1", "n2")
		env.AdvanceToAlarm()
		if sent := entitytest.Sent(env, notify); len(sent) != 1 {
			t.Errorf("sent %v, want one message", sent)
		}
	})
}
