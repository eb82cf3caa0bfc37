package main

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

func TestHoldExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := entitytest.Config{Strict: true}.Start(t, seats)
		entitytest.Call(env, hold, "A1", Hold{By: "ada", For: time.Hour})

		env.Advance(59 * time.Minute)
		_, err := hold.Call(t.Context(), env.Node(), "A1", Hold{By: "bob", For: time.Hour})
		if !errors.Is(err, ErrHeld) {
			t.Errorf("second hold: got error %v, want ErrHeld", err)
		}
		if got := entitytest.Call(env, holder, "A1", struct{}{}); got != "ada" {
			t.Errorf("after 59 minutes: got holder %q, want ada", got)
		}

		env.Advance(2 * time.Minute)
		if got := entitytest.Call(env, holder, "A1", struct{}{}); got != "" {
			t.Errorf("after 61 minutes: got holder %q, want none", got)
		}
	})
}
