package transporttest

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// relayID is the ID of the additional node of a relayed [Harness].
const relayID = "relay"

// startRelay starts that node. Nodes that start later connect through it.
func (s *suite) startRelay() {
	s.relay = s.start(relayID, func(c *transport.Config) { c.Relay = s.relayConfig(5 * time.Second) })
}

// useRelay lets a node dial only the relay.
func (s *suite) useRelay(c *transport.Config) {
	c.Network = onlyTo{c.Network, s.relay.Addr()}
	c.Relay = s.relayConfig(5*time.Second, relayID)
}

// relayConfig returns the settings of a node that uses the given relays, and relays to any
// node of the fabric.
func (s *suite) relayConfig(after time.Duration, relays ...string) *transport.Relay {
	return &transport.Relay{
		After: after,
		Via:   func(string) []string { return relays },
		Addr:  func(_, to string) string { return s.fabric.Addr(to) },
	}
}

// connectRelayed connects two nodes through the relay, which needs the target's ID.
func (s *suite) connectRelayed(ctx context.Context, from *node, to string) {
	s.Helper()
	if err := from.Know(to, s.fabric.Addr(to)); err != nil {
		s.Fatal(err)
	}
	if _, err := from.Ping(ctx, to); err != nil {
		s.Fatalf("connect to %s: %v", to, err)
	}
	if p, _ := from.Peer(to); p.Via != relayID {
		s.Fatalf("the connection to %s is via %q, want %q", to, p.Via, relayID)
	}
}

// onlyTo is a network on which only one address can be dialed.
type onlyTo struct {
	transport.Network
	addr string
}

var errNoRoute = errors.New("no route to host")

func (n onlyTo) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr != n.addr {
		return nil, opError("dial", nil, nil, errNoRoute)
	}
	return n.Network.Dial(ctx, addr)
}
