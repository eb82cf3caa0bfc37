package clusterhttp

import (
	"testing"
	"time"
)

func TestGracePeriod(t *testing.T) {
	var p gracePeriod
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, step := range []struct {
		name  string
		after time.Duration
		agree bool
		want  bool
	}{
		{"never agreed", 0, false, false},
		{"agree", time.Second, true, true},
		{"one hangs", 30 * time.Second, false, true},
		{"for almost too long", 59 * time.Second, false, true},
		{"for too long", 60 * time.Second, false, false},
		{"agree again", 70 * time.Second, true, true},
	} {
		if got := p.record(start.Add(step.after), step.agree); got != step.want {
			t.Errorf("%s: ready %v, want %v", step.name, got, step.want)
		}
	}
	if p.end(); p.record(start.Add(71*time.Second), false) {
		t.Error("a node that was out of the ring is ready before it agrees with others")
	}
}
