package flow

import (
	"testing"
	"time"
)

func TestHostWaitEndsAfterAGap(t *testing.T) {
	start := time.Unix(1_700_000_000, 0)
	for _, tt := range []struct {
		name          string
		second, asked time.Duration // after a first miss, which fails its call
		want          Miss
	}{
		{"a repeated call continues the wait", hostWaitGap, 2 * hostWaitGap, Miss{"k", hostWaitGap, true}},
		{"a later one begins another", hostWaitGap + 1, 2 * hostWaitGap, Miss{"k", 0, false}},
		{"the handler has moved on", 0, hostWaitGap + 1, Miss{}},
	} {
		var w HostWait
		w.miss(start, "k")
		TimeOut(WithHostWait(t.Context(), &w), "k")
		w.miss(start.Add(tt.second), "k")
		if got := w.Current(start.Add(tt.asked)); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

func TestOnlyAHostOfItsKindEndsAHostWait(t *testing.T) {
	start := time.Unix(1_700_000_000, 0)
	now := start.Add(time.Second)
	for found, want := range map[string]time.Duration{"k": 0, "other": time.Second} {
		var w HostWait
		w.miss(start, "k")
		w.miss(now, "k")
		FindHost(WithHostWait(t.Context(), &w), found)
		if got := w.Current(now).Lasted; got != want {
			t.Errorf("after a host of %q: got a wait of %v, want %v", found, got, want)
		}
	}
}
