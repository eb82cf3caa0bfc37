package replicated

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A limited is a limiter whose requests take a time that the test chooses.
type limited struct {
	*testing.T
	*limiter
}

func withLimiter(t *testing.T, test func(limited)) {
	synctest.Test(t, func(t *testing.T) { test(limited{t, new(limiters).of(lane{}, nil)}) })
}

func (l limited) request(deadline, took time.Duration, result error) error {
	ctx, cancel := context.WithTimeout(l.Context(), deadline)
	defer cancel()
	p, err := l.enter(ctx)
	if err == nil {
		elapse(took)
		p.leave(result)
	}
	return err
}

// round runs n requests at once, and returns the number that are refused.
func (l limited) round(n int, deadline, took time.Duration, result error) (refused int) {
	errs := make([]error, n)
	var requests sync.WaitGroup
	for i := range n {
		requests.Go(func() { errs[i] = l.request(deadline, took, result) })
	}
	requests.Wait()
	for _, err := range errs {
		if errors.Is(err, ErrOverloaded) {
			refused++
		}
	}
	return refused
}

// overload makes the limiter refuse a request now.
func (l limited) overload() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refuseLocked(time.Now())
}

func (l limited) wantLimit(least, most int) {
	l.Helper()
	if l.limit < least || l.limit > most {
		l.Errorf("got the limit %d, want %d to %d", l.limit, least, most)
	}
}

const ms = time.Millisecond

func TestLimiterBoundsTheWait(t *testing.T) {
	for deadline, want := range map[time.Duration]time.Duration{time.Minute: maxWait, time.Second: 500 * ms} {
		withLimiter(t, func(l limited) {
			l.limit = 0
			l.wantRefusal(deadline, want)
		})
	}

	withLimiter(t, func(l limited) {
		l.limit, l.inProgress = 1, 1
		l.overload()
		l.wantRefusal(time.Second, 200*ms)

		l.overloadSince = time.Now().Add(calmTime - probeCycle) // a probe begins
		l.wantRefusal(time.Second, 200*ms)
	})
}

func (l limited) wantRefusal(deadline, after time.Duration) {
	l.Helper()
	start := time.Now()
	if err := l.request(deadline, 0, nil); !errors.Is(err, ErrOverloaded) || time.Since(start) != after {
		l.Errorf("got %v after %v, want a refusal after %v", err, time.Since(start), after)
	}
}

func TestLimiterBoundsTheQueue(t *testing.T) {
	withLimiter(t, func(l limited) {
		l.limit = 0
		waits := func() bool {
			start := time.Now()
			_ = l.request(time.Second, 0, nil)
			return time.Since(start) > 0
		}
		if !waits() || waits() {
			l.Error("the queue must be open for a burst, and short after a refusal")
		}

		elapse(2 * calmTime)
		if l.all.waiting.Store(maxWaiting); waits() {
			l.Error("a request has waited in a full queue")
		}
	})
}

func TestSomeRefusalsAreDelayed(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		s := c.store("n1")
		m := s.member.Load()
		m.limiters.waiting.Store(maxWaiting)
		m.limiters.of(lane{node: "n1"}, m.view().HasNode).limit = 0
		for _, want := range []time.Duration{maxWait, 0} {
			start := time.Now()
			if _, _, err := s.Get(c.Context(), "k"); !errors.Is(err, ErrOverloaded) || time.Since(start) != want {
				c.Errorf("got %v after %v, want a refusal after %v", err, time.Since(start), want)
			}
			s.refused.Store(maxHeld)
		}
	})
}

func TestLimiterFitsTheDelayToTheDeadline(t *testing.T) {
	withLimiter(t, func(l limited) {
		l.round(1, time.Second, ms, nil)
		l.round(100, 500*ms, 450*ms, nil)
		l.wantLimit(20, 80)
	})
}

func TestLimiterShortensTheDelayOnlyInAnOverload(t *testing.T) {
	withLimiter(t, func(l limited) {
		l.round(1, time.Minute, ms, nil)
		l.round(100, time.Minute, 900*ms, nil)
		l.wantLimit(60, firstLimit)
		l.overload()
		l.round(60, time.Minute, 900*ms, nil)
		l.wantLimit(5, 35)
	})
}

// A lone request that has no delay says nothing about the capacity of a slow store.
func TestLimiterGrowsWithTheThroughput(t *testing.T) {
	withLimiter(t, func(l limited) {
		l.round(1, time.Minute, 100*ms, nil)
		l.wantLimit(firstLimit, firstLimit)
		if refused := l.round(2000, time.Minute, 200*ms, nil); refused > 0 {
			l.Errorf("%d requests were refused without any delay", refused)
		}
	})
}

// No place becomes free within a fifth of the deadline.
func TestLimiterAdmitsABurstWithALongRoundTrip(t *testing.T) {
	withLimiter(t, func(l limited) {
		l.round(1, time.Minute, 60*ms, nil)
		if refused := l.round(2000, 250*ms, 60*ms, nil); refused > 0 {
			l.Errorf("%d requests were refused without any delay", refused)
		}
	})
}

func TestLimiterKeepsFewRequestsOfANearStoreInAnOverload(t *testing.T) {
	withLimiter(t, func(l limited) {
		l.round(1, time.Minute, ms/10, nil)
		l.overload()
		l.round(1000, time.Minute, 20*ms, nil)
		l.wantLimit(1, firstLimit)

		// The pause in each cycle must end an overload that only this limit keeps up.
		for time.Since(l.overloadSince) < probeCycle-calmTime {
			elapse(calmTime / 2)
			l.overload()
		}
		l.round(firstLimit, time.Minute, 20*ms, nil)
		l.wantLimit(2*firstLimit, nearLimit)
	})
}

func TestLimiterGrowsGentlyInAnOverload(t *testing.T) {
	withLimiter(t, func(l limited) {
		l.limit = 8
		l.overload()
		l.round(8, time.Minute, 10*ms, nil)
		l.wantLimit(9, 11)
	})
}

func TestLimiterLearnsThatTheBaseHasGrown(t *testing.T) {
	withLimiter(t, func(l limited) {
		l.round(1, time.Minute, ms, nil)
		l.round(1, time.Minute, 2200*ms, nil)
		l.wantLimit(firstLimit, firstLimit)
	})
}

func TestLimiterFallsAfterFailures(t *testing.T) {
	for _, result := range []error{context.DeadlineExceeded, errNoPlace} {
		withLimiter(t, func(l limited) {
			l.round(100, time.Second, time.Second, result)
			l.wantLimit(1, 50)
		})
	}
}

func TestLimiterIgnoresDeadlinesThatNoRequestCanMeet(t *testing.T) {
	withLimiter(t, func(l limited) {
		l.round(10, 50*ms, 50*ms, context.DeadlineExceeded)
		l.wantLimit(firstLimit, firstLimit)

		l.round(1, time.Second, 60*ms, nil)
		elapse(calmTime / 2)
		l.round(10, 100*ms, 100*ms, context.DeadlineExceeded)
		l.wantLimit(firstLimit, firstLimit)
	})
}

// The keys that time out have no quorum, or their member has said why they fail.
func TestLimiterIgnoresTheTimeoutsOfSomeKeys(t *testing.T) {
	withLimiter(t, func(l limited) {
		var others sync.WaitGroup
		others.Go(func() {
			for range 99 {
				l.round(1, time.Second, 10*ms, nil)
			}
		})
		l.round(100, time.Second, time.Second, context.DeadlineExceeded)
		others.Wait()
		l.wantLimit(firstLimit, maxLimit)

		l.round(100, 5*time.Second, 5*time.Second, decodeError(encodeError(context.DeadlineExceeded)))
		l.wantLimit(firstLimit, maxLimit)
	})
}
