package policy_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
)

func TestWindow(t *testing.T) {
	const ms = time.Millisecond
	tests := []struct {
		name string
		took []time.Duration
		want int
	}{
		{"starts at one", nil, 1},
		{"grows while deliveries are quick", []time.Duration{ms, ms}, 7},
		{"halves when they queue", []time.Duration{ms, ms, ms, time.Second}, 5},
		{"grows on a slow store", []time.Duration{200 * ms, 400 * ms}, 7},
		{"never closes", []time.Duration{ms, time.Minute, time.Minute, time.Minute}, 1},
		{"has a limit", make([]time.Duration, 1000), 256},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var w policy.Window
			for _, took := range tt.took {
				w.Observe(took)
			}
			if got := w.Size(); got != tt.want {
				t.Errorf("the size is %d, want %d", got, tt.want)
			}
		})
	}
}

func TestFreeKeys(t *testing.T) {
	tests := []struct {
		name                string
		limits              policy.Limits
		held, waiting, want int
	}{
		{"default", policy.Limits{MaxDeliveries: 5000}, 1000, 0, 4000},
		{"one key beyond an enforced limit", policy.Limits{MaxDeliveries: 4, Enforced: true}, 4, 0, 1},
		{"keys that wait do not run", policy.Limits{MaxDeliveries: 4, Enforced: true}, 14, 10, 1},
		{"enough keys wait", policy.Limits{MaxDeliveries: 4, Enforced: true}, 32, 32, 0},
		{"two seconds of a host's rate", policy.Limits{MaxDeliveries: 5000, MaxRate: 300}, 0, 0, 200},
		{"slow handlers do not lower the rate", policy.Limits{MaxDeliveries: 5000, MaxRate: 1}, 1000, 0, 32},
		{"huge rate", policy.Limits{MaxDeliveries: 5000, MaxRate: 1e300}, 0, 0, 5000},
	}
	for _, tt := range tests {
		if got := tt.limits.FreeKeys(tt.held, tt.waiting, 3); got != tt.want {
			t.Errorf("%s: FreeKeys(%d, %d, 3) = %d, want %d", tt.name, tt.held, tt.waiting, got, tt.want)
		}
	}
}
