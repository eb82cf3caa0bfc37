package membership_test

import (
	"net"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

var cookie = transport.NewCookie()

// start starts a node with the given seed addresses, if any.
func start(t *testing.T, n *transporttest.Network, id string, join ...string) *membership.Cluster {
	t.Helper()
	c, err := membership.Start(t.Context(), membership.Config{
		ID: id, Addr: id + ":7022", Cookie: cookie, Network: n.Host(id), Join: join,
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A machine is a host whose listeners report the wildcard address.
type machine struct{ *transporttest.Host }

func (m machine) Listen(string) (net.Listener, error) {
	l, err := m.Host.Listen("a:7022")
	return everywhere{l}, err
}

type everywhere struct{ net.Listener }

func (everywhere) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv6unspecified, Port: 7022} }

// Members dial the address that a node advertises. With a wildcard address, each would
// dial its own host.
func TestWildcardListenerAdvertisesConcreteAddress(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		c, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: ":7022", Cookie: cookie, Network: machine{network.Host("a")}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		self, _ := c.Member("a")
		if host, port, err := net.SplitHostPort(self.Addr); err != nil || net.ParseIP(host).IsUnspecified() || port != "7022" || self.Addr != c.Addr() {
			t.Errorf("the node is at %q, and as a member at %q", c.Addr(), self.Addr)
		}
	})
}
