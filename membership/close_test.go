package membership_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/transport"
)

// A synctest bubble panics if goroutines remain when its test returns, so this test also
// checks that Close leaks none.
func TestCloseEndsPendingCallsAndGoroutines(t *testing.T) {
	ringOnDisk(t, 4, func(w *world) {
		stuck := w.Add("stuck")
		w.Partition("stuck")
		c := w.Node("n1")
		ended := make(chan error)
		begin := func(f func(context.Context) error) { go func() { ended <- f(context.Background()) }() }
		begin(func(ctx context.Context) error { return stuck.Meet(ctx, "n1:7022") })
		begin(func(ctx context.Context) error { return c.Meet(ctx, "stuck:7022") })
		begin(func(ctx context.Context) error {
			for range c.Events(ctx) {
			}
			return transport.ErrClosed
		})
		begin(func(ctx context.Context) error {
			for {
				if err := c.Update(ctx, membership.Node{ID: "n2", Weight: 1 + time.Now().Nanosecond()%9}); err != nil {
					return err
				}
				elapse(time.Millisecond)
			}
		})
		elapse(100 * time.Millisecond)
		var closes []func()
		for _, c := range w.Nodes() {
			closes = append(closes, func() { w.ok("close "+c.ID(), c.Close()) }, func() { w.ok("close again", c.Close()) })
		}
		start := time.Now()
		together(closes...)
		if took := time.Since(start); took > 15*time.Second {
			t.Errorf("to close took %v", took)
		}
		for range 4 {
			if err := <-ended; !errors.Is(err, transport.ErrClosed) && !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("a call that was pending during Close returned %v", err)
			}
		}
		for _, err := range []error{c.Insert(w.Context(), node("x", 0)), c.SetMeta(w.Context(), nil)} {
			if !errors.Is(err, transport.ErrClosed) || !strings.HasPrefix(err.Error(), "membership: ") {
				t.Errorf("a closed node returned %v, want ErrClosed with the package prefix", err)
			}
		}
		if n := c.Waiting(); n > 0 {
			t.Errorf("a closed node keeps %d things to do", n)
		}
	})
}

// The address is unresponsive, and Close must not wait for the dial to time out.
func TestCloseInterruptsMeetAndConnect(t *testing.T) {
	ring(t, 2, func(w *world) {
		w.Add("far")
		w.Partition("far")
		c := w.Node("n1")
		ended := make(chan time.Time, 2)
		try := func(what string, f func() error) {
			if err := f(); !errors.Is(err, transport.ErrClosed) {
				t.Errorf("%s during Close returned %v", what, err)
			}
			ended <- time.Now()
		}
		go try("meet", func() error { return c.Meet(context.Background(), "far:7022") })
		go try("connect", func() error { _, err := c.Kernel().Connect(context.Background(), "far:7022"); return err })
		elapse(100 * time.Millisecond)
		start := time.Now()
		w.ok("close", c.Close())
		for range 2 {
			if took := (<-ended).Sub(start); took > 100*time.Millisecond {
				t.Errorf("the call returned %v after Close began", took)
			}
		}
	})
}

func TestCancelingContextClosesNode(t *testing.T) {
	ring(t, 2, func(w *world) {
		ctx, cancel := context.WithCancel(w.Context())
		c, err := membership.Start(ctx, membership.Config{ID: "x", Addr: "n1:1", Insecure: true, Network: w.Network().Host("n1")})
		w.ok("start", err)
		cancel()
		select {
		case <-c.Kernel().Done():
		case <-time.After(time.Second):
			t.Error("the end of its context does not close a node")
		}
		w.ok("close", c.Close())
	})
}

// A node behind NAT or in a container must be dialed at its advertised address.
func TestAdvertisedAddressesAreDialed(t *testing.T) {
	c := clustertest.Config{Node: func(c *membership.Config) {
		if c.ID == "n2" {
			c.Advertise = "outside:80"
		}
	}}
	bubble(t, c, 2, func(w *world) {
		if m, _ := w.Node("n1").Member("n2"); m.Addr != "outside:80" || w.Node("n2").Addr() != "outside:80" {
			t.Errorf("n2 advertises %s, and n1 lists it at %s", w.Node("n2").Addr(), m.Addr)
		}
	})
}
