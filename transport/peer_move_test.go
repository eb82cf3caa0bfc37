package transport_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

func TestRequestsDoNotWaitForAnOldAddress(t *testing.T) {
	ways := map[string]func(w *world, a, b *transport.Kernel){
		"Know":              func(_ *world, a, _ *transport.Kernel) { a.Know("b", "b:1") },
		"Keep":              func(_ *world, a, _ *transport.Kernel) { a.Keep("b", "b:1") },
		"Release":           func(_ *world, a, _ *transport.Kernel) { a.Release("b") },
		"Find":              func(w *world, a, _ *transport.Kernel) { castMany(w, a, 1) },
		"the node connects": func(_ *world, _, b *transport.Kernel) { b.Keep("a", "a:1") },
	}
	phases := map[string]time.Duration{"dial": time.Second, "backoff": 5100 * time.Millisecond}
	for way, learn := range ways {
		for phase, delay := range phases {
			t.Run(way+"/"+phase, func(t *testing.T) {
				bubble(t, func(w *world) {
					var addr atomic.Value
					addr.Store("old:1")
					a := w.start("a", func(c *transport.Config) {
						c.Find = func(string) string { return addr.Load().(string) }
						c.Backoff.Min = 2 * time.Second
					})
					w.net.Host("old")
					w.net.Cut("a", "old")
					castMany(w, a, 1)
					<-time.After(delay)

					b := w.start("b", nil)
					record(w, b, "box", -1)
					addr.Store("b:1")
					learn(w, a, b)
					<-time.After(200 * time.Millisecond)
					if p, _ := a.Peer("b"); !p.Connected || p.Queued > 0 || reported(w, "a", "box") > 0 {
						w.t.Errorf("the cast was not sent: %+v", p)
					}
				})
			})
		}
	}
}

func TestSilentNodeStallsItsSenderOnceWithMaxRetries(t *testing.T) {
	bubble(t, func(w *world) {
		a := w.start("a", func(c *transport.Config) { c.QueueLen, c.MaxRetries = 10, 1 })
		record(w, w.start("b", nil), "box", -1)
		w.net.Cut("a", "b")
		a.Know("b", "b:1")
		var stalled time.Duration
		for range 30 {
			stalled += castMany(w, a, 20)
			<-time.After(time.Second)
		}
		if stalled != 5*time.Second {
			w.t.Errorf("the sender was stalled for %v, want one dial of 5s", stalled)
		}

		// The node is presumed healthy again once the last failure is old.
		<-time.After(time.Minute)
		if took := castMany(w, a, 20); took != 5*time.Second {
			w.t.Errorf("a minute later the sender waited for %v, want one dial of 5s", took)
		}
	})
}
