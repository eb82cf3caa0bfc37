package transport_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/testenv"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// withUnlinkedPair runs a test on the node a, which knows b and has not dialed it.
func withUnlinkedPair(t *testing.T, wrap func(transport.Network) transport.Network, test func(*testing.T, *transporttest.Network, *transport.Kernel)) {
	testenv.Bubble(t, func(t *testing.T) {
		network, cookie := transporttest.New(1), transport.NewCookie()
		defer network.Close()
		start := func(id string) *transport.Kernel {
			k, err := transport.Start(t.Context(), transport.Config{ID: id, Addr: id + ":1", Cookie: cookie, Network: wrap(network.Host(id))})
			if err != nil {
				t.Fatal(err)
			}
			return k
		}
		a, b := start("a"), start("b")
		defer a.Close()
		defer b.Close()
		if err := a.Know("b", b.Addr()); err != nil {
			t.Fatal(err)
		}
		test(t, network, a)
	})
}

// A request shares the dial in flight, which must therefore notice that the path has healed.
func TestDialInFlightNoticesAHeal(t *testing.T) {
	plain := func(n transport.Network) transport.Network { return n }
	for outage := 500 * time.Millisecond; outage < 5*time.Second; outage += time.Second {
		t.Run(fmt.Sprint(outage), func(t *testing.T) {
			withUnlinkedPair(t, plain, func(t *testing.T, network *transporttest.Network, a *transport.Kernel) {
				network.Cut("a", "b")
				a.DialNow("b")
				elapse(outage)
				network.Heal("a", "b")
				if _, err := a.Ping(t.Context(), "b"); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// A slowDialer returns each connection at a fixed time, even if the dial was canceled.
type slowDialer struct {
	transport.Network
	ready time.Time
	open  *atomic.Int32
}

func (n slowDialer) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	n.open.Add(1)
	elapse(time.Until(n.ready))
	return slowDialerConn{c, n.open}, nil
}

type slowDialerConn struct {
	net.Conn
	open *atomic.Int32
}

func (c slowDialerConn) Close() error {
	c.open.Add(-1)
	return c.Conn.Close()
}

func TestSlowDialLeavesOneConnection(t *testing.T) {
	var open atomic.Int32
	slow := func(n transport.Network) transport.Network {
		return slowDialer{n, time.Now().Add(4 * time.Second), &open}
	}
	withUnlinkedPair(t, slow, func(t *testing.T, _ *transporttest.Network, a *transport.Kernel) {
		if _, err := a.Ping(t.Context(), "b"); err != nil || open.Load() != 1 {
			t.Errorf("got %v and %d open connections, want one", err, open.Load())
		}
	})
}
