package proc_test

import (
	"net"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv/proc"
)

func TestReservedPortIsNotAssignedAgain(t *testing.T) {
	reserved := make(map[int]bool)
	for range 50 {
		port := proc.ReservePort(t)
		if reserved[port] {
			t.Fatalf("port %d was reserved twice", port)
		}
		reserved[port] = true
	}

	// Linux draws from about 7,000 ports, so 14 of these listeners would get one of 50 that are free.
	for range 2000 {
		l := listen(t, "127.0.0.1:0")
		l.Close()
		if port := l.Addr().(*net.TCPAddr).Port; reserved[port] {
			t.Fatalf("another listener got the reserved port %d", port)
		}
	}
}
