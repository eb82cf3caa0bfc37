package membership_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
)

// A round trip of 0 means that there was no reply. Like the clock of Windows, the fake clock
// does not advance during a quick ping.
func TestLinksReportAReplyWithinOneClockTick(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		life, stop := context.WithCancel(t.Context())
		network := instantNetwork{make(chan net.Conn), life.Done(), stop}
		a := testenv.Must(membership.Start(t.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:1", Insecure: true, Network: network}))
		defer a.Close()
		b := testenv.Must(transport.Start(t.Context(), transport.Config{ID: "b", Insecure: true, Network: network}))
		defer b.Close()
		testenv.Must(b.Connect(t.Context(), a.Addr()))
		synctest.Wait()

		links := a.Links(t.Context())
		if len(links) != 1 || links[0].RoundTrip <= 0 {
			t.Errorf("got the links %+v, want one with a positive round trip", links)
		}
	})
}

// An instantNetwork is a network and its only listener. Unlike that of transporttest, it has no delay.
type instantNetwork struct {
	dialed chan net.Conn
	closed <-chan struct{}
	stop   func()
}

func (n instantNetwork) Listen(string) (net.Listener, error) { return n, nil }

func (n instantNetwork) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func (n instantNetwork) Dial(ctx context.Context, _ string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case n.dialed <- far:
		return near, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (n instantNetwork) Accept() (net.Conn, error) {
	select {
	case c := <-n.dialed:
		return c, nil
	case <-n.closed:
		return nil, net.ErrClosed
	}
}

func (n instantNetwork) Close() error {
	n.stop()
	return nil
}
