package flow

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Backoff
		for range 2 {
			for _, want := range []time.Duration{ms, 2 * ms, 4 * ms, 8 * ms, 8 * ms} {
				began := time.Now()
				ok := b.Wait(t.Context(), 8*ms, nil)
				if took := time.Since(began); !ok || took < want/2 || took >= want {
					t.Errorf("Wait = %t after %v, want true after %v to %v", ok, took, want/2, want)
				}
			}
			b.Reset()
		}
	})
}

func TestBackoffEndsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		var b Backoff
		began := time.Now()
		if !b.Wait(t.Context(), time.Second, canceled.Done()) {
			t.Error("Wait = false after a wakeup")
		}
		if b.Wait(canceled, time.Second, nil) {
			t.Error("Wait = true with a canceled context")
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("the waits took %v, want 0", took)
		}
	})
}

func TestDefaultTimeoutKeepsALaterDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outer, cancel := DefaultTimeout(t.Context(), time.Hour)
		defer cancel()
		inner, cancel := DefaultTimeout(outer, time.Second)
		defer cancel()
		if deadline, _ := inner.Deadline(); time.Until(deadline) != time.Hour {
			t.Errorf("the deadline is in %v, want 1h", time.Until(deadline))
		}
	})
}

func TestEstimateAdd(t *testing.T) {
	for _, tt := range []struct {
		name              string
		old, sample, want time.Duration
	}{
		{"first sample", 0, 8 * ms, 2 * ms},
		{"faster", 100 * ms, 20 * ms, 80 * ms},
		{"slower", 100 * ms, 300 * ms, 150 * ms},
		{"a stall about doubles it", 100 * ms, time.Hour, 202*ms + ms/2},
	} {
		e := Estimate(tt.old)
		e.Add(tt.sample)
		if got := time.Duration(e); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestEstimateMisses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if Estimate(time.Hour).Misses(t.Context()) {
			t.Error("Misses = true without a deadline")
		}
		for _, tt := range []struct {
			estimate, left time.Duration
			want           bool
		}{
			{10 * ms, 19 * ms, true},
			{10 * ms, 20 * ms, false},
			{time.Second, 1249 * ms, true},
			{time.Second, 1250 * ms, false}, // the margin has reached its limit
		} {
			ctx, cancel := context.WithTimeout(t.Context(), tt.left)
			if got := Estimate(tt.estimate).Misses(ctx); got != tt.want {
				t.Errorf("estimate %v with %v left: Misses = %t, want %t", tt.estimate, tt.left, got, tt.want)
			}
			cancel()
		}
	})
}

func TestGreedyKeysLeaveAShare(t *testing.T) {
	const capacity = 120
	for _, keys := range [][]string{{"a"}, {"a", "b"}, {"a", "b", "c"}} {
		var s Shares
		var granted []string
		for range capacity {
			for _, key := range keys {
				if s.Add(key, capacity) {
					granted = append(granted, key)
				}
			}
		}
		if free, want := capacity-s.Total(), capacity/(len(keys)+1); free != want || s.Keys() != len(keys) {
			t.Errorf("%d keys leave %d units, want %d keys and %d units", s.Keys(), free, len(keys), want)
		}
		for _, key := range granted {
			s.Remove(key)
		}
		if s.Total() != 0 || s.Keys() != 0 {
			t.Errorf("%d keys hold %d units after all were returned", s.Keys(), s.Total())
		}
	}
}

func TestThrottleAllowsOneMessagePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var throttle Throttle
		for second := range 7 {
			if got, want := throttle.Allow(3*time.Second), second%3 == 0; got != want {
				t.Errorf("after %ds: Allow = %t, want %t", second, got, want)
			}
			<-time.After(time.Second)
		}
	})
}
