package replicated

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// limitUplink gives the messages from a client to each member a delay, and a bandwidth in bytes per second.
func (c *cluster) limitUplink(client string, delay time.Duration, rate int) {
	c.Network().Change(client, transporttest.Any, func(f *transporttest.Faults) {
		f.DelayMin, f.DelayMax, f.Rate = delay, delay, rate
	})
}

// A write that outlasts its lease is sent again, which lengthens the queue on a busy link.
func TestOverwritesOnASlowLinkAreSentOnce(t *testing.T) {
	tests := []struct {
		name                      string
		keys, callers, size, rate int
		resent                    int // the bytes of the first small writes, which are sent without a reading
	}{
		{"a client's first write", 1, 1, 1_000_000, 350_000, 0},
		{"one value at 1 Mbit/s", 1, 1, 450_000, 125_000, 0},
		{"a few large values", 32, 16, 200_000, 500_000, 0},
		{"many values", 96, 48, 50_000, 600_000, 0},
		{"many small values", 192, 192, 3000, 125_000, 90_000},
		{"values just below the size of a large write", 150, 150, largeWrite - 96, 125_000, 90_000},
	}
	for _, tt := range tests {
		scenario(t, 3, func(c *cluster) {
			for i := range tt.keys {
				c.ok(c.store("n1").Set(c.Context(), fmt.Sprint("k", i), nil))
			}
			client := c.addClient("client")
			c.WaitAgree()
			c.limitUplink("client", 15*ms, tt.rate)

			var callers sync.WaitGroup
			for first := range tt.callers {
				callers.Go(func() {
					elapse(time.Duration(first) * time.Microsecond) // a write is sent before the next one chooses its lease
					for i := first; i < tt.keys; i += tt.callers {
						if err := client.Set(c.Context(), fmt.Sprint("k", i), make([]byte, tt.size)); err != nil {
							c.Errorf("%s: %v", tt.name, err)
						}
					}
				})
			}
			callers.Wait()

			sent := 0
			for _, member := range []string{"n1", "n2", "n3"} {
				sent += c.Network().Stats("client", member).Bytes
			}
			if values := tt.keys * tt.size; sent > values*11/10+tt.resent {
				c.Errorf("%s: the client has sent %d bytes for %d bytes of values", tt.name, sent, values)
			}
		})
	}
}

// A small write is cheap to send again, so the large ones beside it must not lengthen its lease.
func TestSmallWriteBesideAnUploadKeepsItsShortLease(t *testing.T) {
	scenario(t, 3, func(c *cluster) {
		client, member := c.addClient("client"), c.ownerOf("k")
		c.ok(client.Set(c.Context(), "k", nil))
		c.delayLink("client", member, time.Minute)
		var upload sync.WaitGroup
		defer upload.Wait()
		upload.Go(func() { _, _ = client.Import(c.Context(), Entry{"k", []Value{{Data: make([]byte, 800_000)}}}, false) })
		elapse(ms)

		start := time.Now()
		err := client.Clear(c.canceledAfter(10*ms), "k")
		if took := time.Since(start); err == nil || took != usualLease {
			c.Errorf("got %v after %v, want a failure after %v", err, took, usualLease)
		}
	})
}

// The other values in flight must not lengthen a small write's lease so far that its caller cannot repeat it.
func TestSmallWriteOfABusyClientLeavesTimeForARetry(t *testing.T) {
	const writes, size = 200, 3000
	for _, timeout := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
		scenario(t, 3, func(c *cluster) {
			client := c.addClient("client")
			for i := range writes {
				c.ok(client.Set(c.Context(), fmt.Sprint("k", i), nil))
			}
			c.limitUplink("client", 10*ms, 0)

			start := time.Now()
			var callers sync.WaitGroup
			for i := range writes {
				callers.Go(func() { _ = client.Set(c.within(timeout), fmt.Sprint("k", i), make([]byte, size)) })
			}
			elapse(ms)
			c.kill("n2")
			callers.Wait()
			if took := time.Since(start); took > timeout/2+100*ms {
				c.Errorf("the last Set has returned after %v, with a timeout of %v", took, timeout)
			}
		})
	}
}

// Sets that wait in the client can replace each other, but those in the connection cannot.
func TestPopularKeyDoesNotFillASlowLink(t *testing.T) {
	tests := []struct {
		size, rate int
		timeout    time.Duration
	}{
		{1000, 125_000, time.Second},
		{16 << 10, 1_250_000, 700 * ms},
		{64 << 10, 1_250_000, 2 * time.Second},
	}
	for _, tt := range tests {
		scenario(t, 3, func(c *cluster) {
			client := c.addClient("client")
			c.ok(client.Set(c.Context(), "k", nil))
			c.limitUplink("client", 60*ms, tt.rate)

			var slow atomic.Int32
			var callers sync.WaitGroup
			for range 100 {
				callers.Go(func() {
					for range 3 {
						if err := client.Set(c.within(tt.timeout), "k", make([]byte, tt.size)); err != nil {
							slow.Add(1)
						}
					}
				})
			}
			callers.Wait()
			if n := slow.Load(); n > 0 {
				c.Errorf("%d Sets of %d bytes have failed, or taken over %v", n, tt.size, tt.timeout)
			}
		})
	}
}

// A full page would not arrive in time, and would keep the other requests waiting.
func TestExportAdaptsItsPagesToASlowLink(t *testing.T) {
	const keys, size, rate = 400, 15_000, 125_000
	scenario(t, 4, func(c *cluster) {
		s := c.store("n1")
		for i := range keys {
			c.ok(s.Set(c.Context(), fmt.Sprint("k", i), make([]byte, size)))
		}
		for _, member := range []string{"n2", "n3", "n4"} {
			c.limitUplink(member, 10*ms, rate)
		}

		exported := 0
		for _, err := range s.Export(c.Context()) {
			c.ok(err)
			if exported++; exported%20 == 0 {
				_, _, err := s.Get(c.within(2*time.Second), fmt.Sprint("absent", exported))
				c.ok(err)
			}
		}
		if exported != keys {
			c.Errorf("got %d keys, want %d", exported, keys)
		}
	})
}
