package policy_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
)

func TestOverdue(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		run, elapsed time.Duration
		want         bool
	}{
		{ms, 100 * ms, false},
		{ms, 101 * ms, true},
		{200 * ms, 400 * ms, false},
		{200 * ms, 401 * ms, true},
	} {
		if got := (policy.Room{}).Overdue(policy.Load{Run: tt.run}, tt.elapsed); got != tt.want {
			t.Errorf("Overdue after %v of an estimated %v = %t, want %t", tt.elapsed, tt.run, got, tt.want)
		}
	}
}

func TestRoom(t *testing.T) {
	const ms = time.Millisecond
	free := policy.Room{MaxDeliveries: 5000, Capacity: 16_000}
	eight := policy.Room{MaxDeliveries: 8, Enforced: true, Capacity: 16_000}
	distant, paced := eight, free
	distant.Latency = 100 * ms
	paced.Interval = 10 * ms
	for _, tt := range []struct {
		name   string
		room   policy.Room
		load   policy.Load
		keys   int
		refill bool
		depth  int
	}{
		{"nothing is known", eight, policy.Load{}, 8, true, 1},
		{"long jobs have no reserve", eight, policy.Load{Running: 8, Run: time.Minute}, 0, false, 1},
		{"and refill each slot", eight, policy.Load{Running: 7, Run: time.Minute}, 1, true, 1},
		{"short jobs have one", eight, policy.Load{Running: 8, Run: 50 * ms}, 16, true, 3},
		{"which is refilled by halves", eight, policy.Load{Running: 8, Waiting: 9, Run: 50 * ms}, 7, false, 1},
		{"and grows with the latency", distant, policy.Load{Running: 8, Run: 50 * ms}, 128, true, 17},
		{"an overdue slot has none", eight, policy.Load{Running: 8, Overdue: 6, Run: 50 * ms}, 4, true, 3},
		{"which can leave a surplus", eight, policy.Load{Running: 8, Overdue: 8, Waiting: 16, Run: 50 * ms}, -16, false, 1},
		{"commits need no slot", eight, policy.Load{Keys: 8}, 8, true, 1},
		{"unless they pile up", eight, policy.Load{Keys: 80}, 0, false, 1},
		{"slow handlers do not lower a rate", paced, policy.Load{Keys: 1000, Running: 1000, Run: time.Minute}, 21, true, 1},
		{"keys share a rate", paced, policy.Load{Keys: 5, Waiting: 5, Run: ms}, 16, true, 3},
		{"a lone quick key fills two windows", free, policy.Load{Keys: 1, Run: time.Microsecond}, 4999, true, 512},
		{"half of the memory is for first rows", free, policy.Load{Rows: 8000, Run: ms}, 5000, true, 1},
		{"large bodies", free, policy.Load{Bytes: policy.MaxPoolBytes, Run: ms}, 0, false, 1},
	} {
		keys, refill, depth := tt.room.FreeKeys(tt.load), tt.room.Refill(tt.load), tt.room.Depth(tt.load, 0, 256, 0)
		if keys != tt.keys || refill != tt.refill || depth != tt.depth {
			t.Errorf("%s: got %d keys, refill %t and depth %d, want %d, %t and %d", tt.name, keys, refill, depth, tt.keys, tt.refill, tt.depth)
		}
	}
}
