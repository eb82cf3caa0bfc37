package policy_test

import (
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
)

func TestSuspectsAtOnce(t *testing.T) {
	tests := []struct {
		crashes int
		waited  time.Duration
		want    int
	}{
		{2, 10 * time.Second, 0},
		{2, 50 * time.Second, 1},
		{2, 10 * time.Minute, 11},
		{2, 40 * time.Minute, 256},
		{3, 1000 * time.Hour, 1},
	}
	for _, tt := range tests {
		if got := policy.SuspectsAtOnce(tt.crashes, tt.waited); got != tt.want {
			t.Errorf("SuspectsAtOnce(%d, %v) = %d, want %d", tt.crashes, tt.waited, got, tt.want)
		}
	}
}

func TestHalvesSuspects(t *testing.T) {
	tests := []struct {
		count  int
		waited time.Duration
		want   bool
	}{
		{1000, 14 * time.Minute, false},
		{3, 15 * time.Minute, true},
		{2, time.Hour, false},
	}
	for _, tt := range tests {
		if got := policy.HalvesSuspects(tt.count, tt.waited); got != tt.want {
			t.Errorf("HalvesSuspects(%d, %v) = %t, want %t", tt.count, tt.waited, got, tt.want)
		}
	}
}
