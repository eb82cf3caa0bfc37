package membership

import (
	"testing"

	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/transport"
)

func TestIsProcessOf(t *testing.T) {
	record := &liveness.Rec{Addr: "10.0.0.1:7022", Born: 5}
	tests := []struct {
		name         string
		addr, remote string
		born         uint64
		want         bool
	}{
		{"same address and birth", "10.0.0.1:7022", "10.0.0.9:1", 5, true},
		{"wildcard through a second interface", "[::]:7022", "10.0.0.9:1", 5, true},
		{"later process at the address", "10.0.0.1:7022", "10.0.0.1:1", 6, false},
		{"later process with a wildcard", ":7022", "10.0.0.1:1", 6, false},
		{"same millisecond at another host", "10.0.0.2:7022", "10.0.0.2:1", 5, false},
		{"same millisecond at another port", ":7023", "10.0.0.1:1", 5, false},
		{"no birth time, from the record's host", "0.0.0.0:7022", "10.0.0.1:1", 0, true},
		{"no birth time, from another host", "0.0.0.0:7022", "10.0.0.9:1", 0, false},
	}
	for _, tt := range tests {
		if got := isProcessOf(record, transport.Peer{Addr: tt.addr, Remote: tt.remote}, tt.born); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
