package membership_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

func TestNodesWithSharedSeedsFormRing(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var nodes []*membership.Cluster
		for _, id := range []string{"a", "b", "c"} {
			n := start(t, network, id, "a:7022", "b:7022", "c:7022")
			defer n.Close()
			nodes = append(nodes, n)
		}
		for _, n := range nodes {
			if err := n.WaitConverged(ctx); err != nil {
				t.Error(err)
			}
		}
		time.Sleep(5 * time.Second)
		for _, n := range nodes {
			if len(n.Members()) != 3 {
				t.Errorf("%s has members %v", n.ID(), n.Members())
			}
		}
	})
}

// A removal must last, even if the removed node's configuration lists a member as a seed.
func TestRemovedNodeDoesNotRejoinByItself(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a := start(t, network, "a")
		defer a.Close()
		b := start(t, network, "b", "a:7022")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := b.WaitConverged(ctx); err != nil {
			t.Fatal(err)
		}
		if err := a.Remove(ctx, "b"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if !b.Alone() {
			t.Error("b is back without a restart")
		}
		b.Close()
		b = start(t, network, "b", "a:7022") // without saved state
		defer b.Close()
		time.Sleep(time.Minute)
		if !b.Alone() || len(a.Members()) != 1 {
			t.Errorf("b is back after a restart: %v", a.Members())
		}
		if !b.Out() {
			t.Error("Out is false after b learned of its removal")
		}
		if err := b.Meet(t.Context(), "a:7022"); err != nil || len(a.Members()) != 2 {
			t.Errorf("meeting again: %v; a has members %v", err, a.Members())
		}
	})
}

// A member whose seed is removed stays a member. It keeps dialing the seed's address, and
// meets a node that takes the address over.
func TestRemovingSeedKeepsOtherMembers(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a := start(t, network, "a")
		b := start(t, network, "b", "a:7022")
		defer b.Close()
		c := start(t, network, "c", "a:7022")
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		for len(c.Members()) < 3 {
			time.Sleep(time.Second)
		}
		if err := c.Remove(ctx, "a"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute) // b and c keep dialing a
		if !a.Alone() || len(b.Members()) != 2 || len(c.Members()) != 2 {
			t.Errorf("a has members %v, b %v, c %v", a.Members(), b.Members(), c.Members())
		}
		a.Close()
		d, err := membership.Start(t.Context(), membership.Config{ID: "d", Addr: "a:7022", Cookie: cookie, Network: network.Host("a")})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		time.Sleep(5 * time.Minute)
		if len(d.Members()) != 3 {
			t.Errorf("d has members %v", d.Members())
		}
	})
}

func TestSeedWithoutPortIsRejected(t *testing.T) {
	_, err := membership.Start(t.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: cookie, Join: []string{"nowhere"}})
	if !errors.Is(err, membership.ErrConfig) {
		t.Errorf("a seed without a port is taken: %v", err)
	}
}

// A node that leaves and then meets another resumes dialing its seeds. That is how
// clusters that started separately merge.
func TestSeedDialingResumesAfterLeaveAndMeet(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a := start(t, network, "a", "c:7022")
		defer a.Close()
		b := start(t, network, "b")
		defer b.Close()
		if err := a.Meet(t.Context(), "b:7022"); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if !a.Alone() {
			t.Error("a left, and is back")
		}
		if err := a.Meet(t.Context(), "b:7022"); err != nil {
			t.Fatal(err)
		}
		c := start(t, network, "c")
		defer c.Close()
		time.Sleep(5 * time.Minute)
		if len(c.Members()) != 3 {
			t.Errorf("c has members %v", c.Members())
		}
	})
}

// A routed is a host that can also reach a:7022 as outside:7022.
type routed struct{ *transporttest.Host }

func (r routed) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr == "outside:7022" {
		addr = "a:7022"
	}
	return r.Host.Dial(ctx, addr)
}

// The first node of a cluster may have a seed address that it does not know to be its own.
// It must not wait for another node there.
func TestFirstNodeRecognizesItselfAsSeed(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a, err := membership.Start(t.Context(), membership.Config{
			ID: "a", Addr: "a:7022", Cookie: cookie, Network: routed{network.Host("a")}, Join: []string{"outside:7022"},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := a.WaitConverged(ctx); err != nil {
			t.Error(err)
		}
	})
}

// A seed that is listed by IP address may advertise a host name. It must still be
// recognized as a member, since each repeated Meet costs a handshake and a disk write.
func TestSeedWithOtherAdvertisedAddressIsNotMetRepeatedly(t *testing.T) {
	noDNS(t)
	for _, join := range [][]string{
		{"a:7022", "b:7022"},
		{"a:7022", "b:7022", "srv:nowhere.example"}, // resolved separately, and never found
	} {
		testenv.Bubble(t, func(t *testing.T) {
			network := transporttest.New(1)
			defer network.Close()
			var said record
			a, b := named(t, network, "a", "a", &said, join...), named(t, network, "b", "b", &said, join...)
			defer a.Close()
			defer b.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := a.WaitConverged(ctx); err != nil {
				t.Error(err)
			}
			elapse(10 * time.Minute)
			said.mu.Lock()
			defer said.mu.Unlock()
			if met := strings.Count(said.text.String(), `msg="joined through seed"`); met > 4 || strings.Contains(said.text.String(), "seed rejected") {
				t.Errorf("with the seeds %q, the two met %d times; log:\n%.2000s", join, met, said.text.String())
			}
		})
	}
}

// named starts a node on host that advertises the address <id>.example:7022.
func named(t *testing.T, network *transporttest.Network, id, host string, log io.Writer, join ...string) *membership.Cluster {
	t.Helper()
	c, err := membership.Start(t.Context(), membership.Config{
		ID: id, Addr: host + ":7022", Advertise: id + ".example:7022", Cookie: cookie, Network: network.Host(host),
		Join: join, Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// noDNS makes all DNS lookups fail immediately until the test ends. It performs the first
// lookup itself, outside any synctest bubble: package net creates a channel then, which
// would be usable only in the bubble that created it.
func noDNS(t *testing.T) {
	was := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = was })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no DNS in this test")
	}}
	if _, err := net.LookupHost("a.example"); err == nil {
		t.Fatal("a name was found without DNS")
	}
}

// A member may move to another host and keep its advertised name. A new node at its old
// seed address must be met, since no other member may know of it.
func TestNewNodeAtOldSeedAddressIsMet(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		network := transporttest.New(1)
		defer network.Close()
		a := named(t, network, "a", "x", io.Discard)
		b := named(t, network, "b", "b", io.Discard, "x:7022")
		defer b.Close()
		elapse(time.Minute)
		a.Close()
		a = named(t, network, "a", "y", io.Discard, "b:7022")
		defer a.Close()
		elapse(time.Second)
		d := named(t, network, "d", "x", io.Discard)
		defer d.Close()
		elapse(5 * time.Minute)
		if len(d.Members()) != 3 {
			t.Errorf("d has members %v", d.Members())
		}
	})
}
