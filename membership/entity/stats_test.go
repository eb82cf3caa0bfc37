package entity_test

import (
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

func TestStatsShowASlowKeyWhileItRuns(t *testing.T) {
	withFixture(t, 1, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		id := f.Nodes()[0].ID()
		for i := range 10 { // the meter stops timing every call
			f.want(id, "slow", "inc", i+1)
		}

		// Three calls of 4 seconds each follow those ten. The meter is swept once a second, and
		// times the first call only from the next sweep, so it may miss a second of it.
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() { f.callWithin(time.Minute, id, "slow", "sleep", 4000) })
		}
		elapse(3500 * time.Millisecond)
		if s := f.host(id).Stats(); s.Waiting != 2 || s.Slowest < 2*time.Second || s.Calls != 11 {
			t.Errorf("during the first slow call: %+v, want 11 calls, 2 waiting, and a run of 2s or more", s)
		}

		wg.Wait()
		elapse(1500 * time.Millisecond)
		if s := f.host(id).Stats(); s.Waiting != 0 || s.Slowest != 4*time.Second || s.Calls != 13 || s.Busy < 11*time.Second || s.Busy > 12*time.Second {
			t.Errorf("after the slow calls: %+v, want 13 calls, none waiting, a run of 4s, and 11s to 12s in all", s)
		}

		elapse(time.Minute)
		if s := f.host(id).Stats(); s.Slowest != 0 || s.Calls != 13 {
			t.Errorf("a minute later: %+v, want 13 calls and no recent run", s)
		}
	})
}

func TestStatsShowAFullMailboxAtOnce(t *testing.T) {
	withFixture(t, 1, entity.Kind[tally]{MaxQueue: 2, Idle: time.Hour}, func(t *testing.T, f *fixture) {
		f.want("n1", "slow", "inc", 1)

		// Of ten slow calls, one runs, two wait and seven are refused.
		var wg sync.WaitGroup
		defer wg.Wait()
		for range 10 {
			wg.Go(func() { f.callWithin(time.Minute, "n1", "slow", "sleep", 4000) })
			elapse(time.Millisecond)
		}
		elapse(2 * time.Second)
		if s := f.host("n1").Stats(); s.Refused != 7 {
			t.Errorf("got %+v, want 7 refused calls", s)
		}
	})
}

func TestStatsShowAnUnfinishedHandoff(t *testing.T) {
	withFixture(t, 2, entity.Kind[tally]{}, func(t *testing.T, f *fixture) {
		a, b := f.Nodes()[0].ID(), f.Nodes()[1].ID()
		wantSettling := func(when string, settling bool) {
			t.Helper()
			for _, id := range []string{a, b} {
				if got := f.host(id).Stats().Settling; got != settling {
					t.Errorf("%s: Settling of %s = %v, want %v", when, id, got, settling)
				}
			}
		}

		// A handler on b runs for 3 seconds, and b begins to drain after the first.
		var wg sync.WaitGroup
		wg.Go(func() { f.call(a, f.keysOf(b, 1)[0], "sleep", 3000) })
		elapse(time.Second)
		wantSettling("before the drain", false)

		wg.Go(func() { f.drain(b) })
		elapse(time.Second)
		wantSettling("while a handler delays the drain", true)

		wg.Wait()
		elapse(time.Second)
		wantSettling("after the drain", false)
	})
}
