package membership

import (
	"testing"
	"time"
)

// A newcomer polls without a waiting caller, which must not make all members poll each other.
func TestPollIsRelayedOnlyForACaller(t *testing.T) {
	var h holders
	if got := h.relayTime(time.Second); got != 0 {
		t.Errorf("without a caller: got %v, want 0", got)
	}
	h.until = time.Now().Add(time.Hour)
	if got := h.relayTime(time.Second); got <= 0 || got >= time.Hour {
		t.Errorf("with a caller: got %v, want a little less than an hour", got)
	}
}
