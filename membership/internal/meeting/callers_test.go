package meeting

import (
	"testing"
	"time"
)

func TestCallersReferToAnother(t *testing.T) {
	tests := []struct {
		name, callers, asks string
		after               time.Duration
		want                string
	}{
		{"no caller", "", "a", 0, ""},
		{"only itself", "aa", "a", 0, ""},
		{"a newcomer gets the last", "ab", "c", 0, "b:1"},
		{"repeated calls keep the other", "abbb", "b", 0, "a:1"},
		{"at the limit", "a", "b", callerTTL, "a:1"},
		{"expired", "a", "b", callerTTL + 1, ""},
	}
	for _, tt := range tests {
		var c Callers
		now := time.Unix(1e9, 0)
		for _, id := range tt.callers {
			c.Add(now, string(id), string(id)+":1")
		}
		if got := c.Referral(now.Add(tt.after), tt.asks); got != tt.want {
			t.Errorf("%s: Referral = %q, want %q", tt.name, got, tt.want)
		}
	}
}
