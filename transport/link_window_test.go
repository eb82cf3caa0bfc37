package transport_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// The probes of the failure detector are urgent casts that never wait. They must pass a stuck
// server for as long as it is stuck, so the test sends more of them than a window holds.
func TestUrgentRequestsPassAFullWindow(t *testing.T) {
	const probes, probeSize = 5000, 1000
	for _, size := range []int{5000, 100 << 10, 1 << 20} {
		t.Run(fmt.Sprint("body=", size), func(t *testing.T) {
			pair(t, func(w *world, a, b *transport.Kernel) {
				record(w, b, "stuck", 0)
				detector := record(w, b, "detector", -1)
				flood, stop := context.WithCancel(w.t.Context())
				defer stop()
				go func() {
					m := transport.Message{Body: make([]byte, size)}
					for a.Cast(flood, "b", "stuck", m) == nil {
					}
				}()
				elapse(time.Second)

				probe := transport.Message{Body: make([]byte, probeSize), Urgent: true}
				for i := range probes {
					ctx, cancel := contextFor(w, time.Millisecond)
					err := a.Cast(ctx, "b", "detector", probe)
					cancel()
					if err != nil {
						w.t.Fatalf("urgent cast %d: %v", i, err)
					}
					elapse(10 * time.Millisecond)
				}
				if got := len(detector.bodies()); got != probes {
					w.t.Errorf("%d urgent casts arrived, want %d", got, probes)
				}
			})
		})
	}
}
