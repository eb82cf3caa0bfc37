package main

import (
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
)

const week = 7 * 24 * time.Hour

// start runs both kinds, and each of their handlers twice. The kit supplies the store.
func start(t *testing.T) *entitytest.Env {
	return entitytest.Config{Strict: true}.Start(t, lots(nil), wallets(nil))
}

func TestHighestBidderPaysWhenTheLotCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := start(t)
		entitytest.Call(env, open, "vase", time.Now().Add(week))
		entitytest.Call(env, bid, "vase", Bid{"a", 10})
		env.Advance(week - time.Second)
		entitytest.Call(env, bid, "vase", Bid{"b", 20})
		if entitytest.Call(env, bid, "vase", Bid{"a", 20}) {
			t.Error("a bid of the same price was accepted")
		}
		if charges := entitytest.Sent(env, charge); len(charges) > 0 {
			t.Errorf("the open lot has sent %v", charges)
		}

		env.AdvanceToAlarm()
		for user, want := range map[string]map[string]int{"a": nil, "b": {"vase": 20}} {
			if got := entitytest.State(env, wallets(nil), user).Paid; !maps.Equal(got, want) {
				t.Errorf("%s has paid %v, want %v", user, got, want)
			}
		}
	})
}

// The lot was closed by a host whose clock was ahead.
func TestClosedLotRefusesBidsBeforeItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := start(t)
		ends := time.Now().Add(time.Second)
		entitytest.Seed(env, lots(nil), "vase", Lot{Ends: ends, Closed: ends})
		if entitytest.Call(env, bid, "vase", Bid{"a", 10}) {
			t.Error("the bid was accepted")
		}
	})
}

func TestLotRefusesInvalidCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := start(t)
		offer := func(when string, b Bid, want error) {
			t.Helper()
			if accepted, err := bid.Call(t.Context(), env.Node(), "vase", b); accepted || !errors.Is(err, want) {
				t.Errorf("bid %s = %v, %v, want false, %v", when, accepted, err, want)
			}
		}
		offer("before the opening", Bid{"a", 1}, nil)
		for _, step := range []struct {
			ends time.Time
			want error
		}{{time.Time{}, errInvalid}, {time.Now().Add(week), nil}, {time.Now().Add(2 * week), errOpened}} {
			if _, err := open.Call(t.Context(), env.Node(), "vase", step.ends); !errors.Is(err, step.want) {
				t.Errorf("open until %v: %v, want %v", step.ends, err, step.want)
			}
		}
		offer("without a user", Bid{"", 1}, errInvalid)
		offer("of nothing", Bid{"a", 0}, nil)

		env.Advance(week)
		offer("after the end", Bid{"a", 1}, nil)
		if lot := entitytest.State(env, lots(nil), "vase"); lot.Closed.IsZero() {
			t.Errorf("the unsold lot is %v, want it to be closed", lot)
		}
		if charges := entitytest.Sent(env, charge); len(charges) > 0 {
			t.Errorf("the unsold lot has sent %v", charges)
		}
	})
}
