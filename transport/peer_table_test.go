package transport_test

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// Casts that are blocked when their link breaks may find that the peer has been evicted meanwhile. Every cast that returned nil
// must still arrive or be reported.
func TestCastsAreNotForgottenWithTheirNode(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that the link has ended before its senders wake
	bubble(t, func(w *world) {
		a := w.start("a", nil)
		a.RememberAtMost(0)
		b := w.start("b", func(c *transport.Config) { c.Window = 256 << 10 })
		box := record(w, b, "box", 0)
		w.connect(b, "a")
		var taken atomic.Int64
		var wait sync.WaitGroup
		for range 50 {
			wait.Go(func() {
				if a.Cast(w.t.Context(), "b", "box", transport.Message{Body: make([]byte, 20_000)}) == nil {
					taken.Add(1)
				}
			})
		}
		settle()
		w.net.Reset("a", "b")
		settle()
		box.take(-1)
		elapse(10 * time.Second)
		wait.Wait()
		got, told := len(box.bodies()), int(reported(w, "a", "box"))
		if got == 0 || got+told < int(taken.Load()) {
			w.t.Errorf("of %d casts that were taken %d arrived and %d were reported", taken.Load(), got, told)
		}
	})
}
