package transport_test

import (
	"bytes"
	"context"
	"math"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// The segment sizes of networks with standard and with jumbo frames.
const standardSegment, jumboSegment = 1460, 8960

// A sizedNetwork is a network whose connections to b have the options of a real socket.
type sizedNetwork struct {
	transport.Network
	socket  syscall.Conn // nil if the connections are not sockets
	largest int          // a longer write stalls its connection
}

// withSegments returns a function that makes a sizedNetwork with the given segment size, or without sockets for 0.
func withSegments(t *testing.T, segment, largest int) func(transport.Network) transport.Network {
	var socket syscall.Conn
	if segment > 0 {
		socket = loopbackSocket(t, segment)
	}
	return func(n transport.Network) transport.Network { return sizedNetwork{n, socket, largest} }
}

// loopbackSocket returns a connected socket with the given segment size.
func loopbackSocket(t *testing.T, segment int) syscall.Conn {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })

	limit := func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) {
			if err := syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, segment); err != nil {
				t.Error(err)
			}
		})
	}
	c, err := (&net.Dialer{Control: limit}).Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c.(*net.TCPConn)
}

func (n sizedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	if err != nil || !strings.HasPrefix(addr, "b:") {
		return c, err
	}

	c = &narrowConn{Conn: c, largest: n.largest}
	if n.socket != nil {
		c = socketConn{c, n.socket}
	}
	return c, nil
}

type socketConn struct {
	net.Conn
	socket syscall.Conn
}

func (c socketConn) SyscallConn() (syscall.RawConn, error) { return c.socket.SyscallConn() }

type narrowConn struct {
	net.Conn
	largest int
	stuck   bool
}

func (c *narrowConn) Write(b []byte) (int, error) {
	c.stuck = c.stuck || len(b) > c.largest
	if c.stuck {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// lostRace runs a test in which the first dial from a to b has lost its SYN, so that a reaches b
// through c. The direct path is still cut. The function network wraps the network of a.
func lostRace(t *testing.T, network func(transport.Network) transport.Network, test func(w *world, a *transport.Kernel)) {
	t.Helper()
	bubble(t, func(w *world) {
		w.start("c", relayVia())
		a := w.start("a", func(c *transport.Config) {
			relayVia("c")(c)
			findByID(c)
			c.Network = network(c.Network)
		})
		b := w.start("b", relayVia("c"))
		if err := b.Register("echo", &echo{}); err != nil {
			w.t.Fatal(err)
		}
		w.connect(a, "c")
		w.connect(b, "c")

		w.net.Cut("a", "b")
		recovers(w, a, "b", time.Second)
		wantVia(w, a, "b", "c")
		test(w, a)
	})
}

// Under packet loss, many dials lose such a race. Only a path that stays broken deserves a full echo.
func TestOnlyTheFirstTestAfterALostRaceIsShort(t *testing.T) {
	const fullEcho = 16 << 10
	tests := []struct {
		name      string
		healAfter time.Duration
		wantFull  bool
	}{
		{"one SYN was lost", 0, false},
		{"the path failed a test", 16 * time.Second, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			lostRace(t, withSegments(t, standardSegment, math.MaxInt), func(w *world, a *transport.Kernel) {
				elapse(tt.healAfter)
				w.net.Heal("a", "b")
				elapse(11 * time.Second)

				wantVia(w, a, "b", "")
				if sent := w.net.Stats("a", "b").Bytes; (sent > fullEcho) != tt.wantFull {
					w.t.Errorf("a sent %d bytes on the direct path; want a full echo: %v", sent, tt.wantFull)
				}
			})
		})
	}
}

func TestFirstTestAfterALostRaceFindsAPathThatDropsLargePackets(t *testing.T) {
	tests := []struct {
		name             string
		segment, largest int
	}{
		{"a tunnel on Ethernet", standardSegment, 1400},
		{"a tunnel between hosts with jumbo frames", jumboSegment, 8450},
		{"an unknown segment size", 0, 8450},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			lostRace(t, withSegments(t, tt.segment, tt.largest), func(w *world, a *transport.Kernel) {
				w.net.Heal("a", "b")
				large := transport.Message{Body: bytes.Repeat([]byte("x"), 12_000)}
				for range 30 {
					if _, err := a.Call(w.t.Context(), "b", "echo", large); err != nil {
						w.t.Fatal(err)
					}
					elapse(time.Second)
				}
				wantVia(w, a, "b", "c")
			})
		})
	}
}
