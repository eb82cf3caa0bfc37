package meeting

import (
	"testing"
	"time"
)

func TestSeparationMustLastAndContinue(t *testing.T) {
	tests := []struct {
		name       string
		gap, after time.Duration // between two contacts, and since the second
		want       string
	}{
		{"brief", separationGrace - 1, time.Minute, ""},
		{"lasting", separationGrace, separationTTL, "b"},
		{"ended", separationGrace, separationTTL + 1, ""},
		{"two incidents", separationTTL + 1, 0, ""},
	}
	for _, tt := range tests {
		var s Separation
		start := time.Unix(1e9, 0)
		s.Add(start, "a")
		s.Add(start.Add(tt.gap), "b")
		if got := s.Node(start.Add(tt.gap + tt.after)); got != tt.want {
			t.Errorf("%s: Node = %q, want %q", tt.name, got, tt.want)
		}
	}
}
