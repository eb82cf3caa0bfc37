package membership_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A campus is a network on which several rings share a cookie.
type campus struct {
	*testing.T
	net *transporttest.Network
}

func onCampus(t *testing.T, name string, test func(campus)) {
	t.Run(name, func(t *testing.T) {
		testenv.Bubble(t, func(t *testing.T) {
			s := campus{t, transporttest.New(1)}
			t.Cleanup(func() { s.net.Close() })
			test(s)
		})
	})
}

// A pod is a node that counts the requests to its server "svc".
type pod struct {
	*membership.Cluster
	handled atomic.Int64
}

// pod starts a node on a host, and has it meet the given nodes.
func (s campus) pod(ring, id, host string, meet ...*pod) *pod {
	s.Helper()
	c, err := membership.Start(s.Context(), membership.Config{ID: id, Ring: ring, Addr: host + ":7022", Cookie: cookie, Network: s.net.Host(host)})
	s.must(err)
	s.Cleanup(func() { c.Close() })
	p := &pod{Cluster: c}
	svc, err := genserver.Start(c.Kernel(), "svc", func(_ context.Context, srv *genserver.Server) error {
		genserver.Handle(srv, "do", func(context.Context, genserver.From, string) (string, error) {
			p.handled.Add(1)
			return host, nil
		})
		return nil
	})
	s.must(err)
	s.Cleanup(svc.Kill)
	for _, o := range meet {
		s.must(c.Meet(s.Context(), o.Addr()))
	}
	return p
}

func (s campus) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s campus) call(from *pod, id string) (string, error) {
	return genserver.Call[string](s.Context(), from.Kernel(), "svc@"+id, "do", "")
}

func (s campus) wantRefused(from *pod, id string) {
	s.Helper()
	if by, err := s.call(from, id); !transport.NotDelivered(err) {
		s.Fatalf("call returns %q, %v; want an error that is not delivered", by, err)
	}
}

func (s campus) wantAnswer(from *pod, id, host string) {
	s.Helper()
	if by, err := s.call(from, id); by != host {
		s.Errorf("call returns %q, %v; want an answer from %s", by, err, host)
	}
}

func TestAddressOfAMemberGoesToAnotherRing(t *testing.T) {
	tests := []struct {
		name, ours, theirs string
		others             []string // members of the other ring
		pad                int      // IDs this long leave no space for the ring's identity in the handshake
	}{
		{name: "standalone", ours: "prod", theirs: "staging"},
		{name: "with a member", ours: "prod", theirs: "staging", others: []string{"db-2"}},
		{name: "with equal IDs", ours: "prod", theirs: "staging", others: []string{"db-0"}},
		{name: "theirs unnamed", ours: "prod", others: []string{"db-2"}},
		{name: "both unnamed", others: []string{"db-2"}},
		{name: "both unnamed with equal IDs", others: []string{"db-0", "db-2"}},
		{name: "identified by HELLO", ours: "prod", theirs: "staging", pad: 224},
	}
	for _, tt := range tests {
		onCampus(t, tt.name, func(s campus) {
			db0, db1 := "db-0"+strings.Repeat("x", tt.pad), "db-1"+strings.Repeat("x", tt.pad)
			a0 := s.pod(tt.ours, db0, "a0")
			a1 := s.pod(tt.ours, db1, "reused", a0)
			var others []*pod
			for i, id := range tt.others {
				others = append(others, s.pod(tt.theirs, id, fmt.Sprint("b", i), others...))
			}
			elapse(5 * time.Second)
			s.net.Cut("a0", "reused") // until the other ring has formed
			a1.Kernel().Abort()
			a1.Close()
			b1 := s.pod(tt.theirs, db1, "reused", others...)
			s.must(genserver.Cast(s.Context(), a0.Kernel(), "svc@"+db1, "do", ""))
			s.net.Heal("a0", "reused")
			elapse(time.Second)
			for range 300 {
				if _, err := s.call(a0, db1); err == nil {
					s.Fatal("a call reached the other ring")
				}
				_ = genserver.Cast(s.Context(), a0.Kernel(), "svc@"+db1, "do", "")
				_ = a0.Broadcast(s.Context(), "news", nil)
				elapse(100 * time.Millisecond)
			}
			s.wantRefused(a0, db1)
			if _, err := (membership.Operator{Kernel: a0.Kernel(), Node: db1}).State(s.Context()); !transport.NotDelivered(err) {
				s.Errorf("a command for the member returns %v", err)
			}
			if m, _ := a0.Member(db1); m.Status != membership.StatusDown {
				s.Errorf("the member is %s, want down", m.Status)
			}
			if len(events(a0.Cluster, membership.Foreign)) == 0 {
				s.Error("no event reports the other ring")
			}
			a1 = s.pod(tt.ours, db1, "a1", a0)
			elapse(5 * time.Second)
			s.wantAnswer(a0, db1, "a1")
			if n := int(b1.handled.Load()) + len(events(b1.Cluster, membership.Message)); n > 0 {
				s.Errorf("the other ring got %d requests and broadcasts", n)
			}
			for _, p := range append(others, a0, a1, b1) {
				if clashes := events(p.Cluster, membership.Clash); len(clashes) > 0 {
					s.Errorf("node at %s reports a duplicate ID: %v", p.Addr(), clashes)
				}
			}
		})
	}
}

func TestLinkBetweenRingsCarriesOnlyCommandsAndMeetings(t *testing.T) {
	for _, rings := range [][2]string{{"prod", "staging"}, {"", ""}} {
		onCampus(t, fmt.Sprintf("%q", rings), func(s campus) {
			a, b := s.pod(rings[0], "a", "a"), s.pod(rings[1], "b", "b")
			s.pod(rings[0], "a2", "a2", a)
			s.pod(rings[1], "b2", "b2", b)
			_, err := a.Kernel().Connect(s.Context(), b.Addr())
			s.must(err)
			s.wantRefused(a, "b")
			s.wantRefused(b, "a")
			if state, err := (membership.Operator{Kernel: a.Kernel(), Node: "b"}).State(s.Context()); state.ID != "b" {
				s.Errorf("a command returns %+v, %v", state, err)
			}
			err = a.Meet(s.Context(), b.Addr())
			if rings[0] != rings[1] {
				if !errors.Is(err, membership.ErrOtherRing) {
					s.Errorf("Meet returns %v, want ErrOtherRing", err)
				}
				return
			}
			s.must(err)
			s.wantAnswer(a, "b", "b")
			s.wantAnswer(b, "a", "a")
		})
	}
}

func TestSameIDInAnotherRingIsNotDuplicate(t *testing.T) {
	for _, rings := range [][2]string{{"prod", "staging"}, {"", ""}} {
		onCampus(t, fmt.Sprintf("%q", rings), func(s campus) {
			a0 := s.pod(rings[0], "db-0", "a0")
			a1 := s.pod(rings[0], "db-1", "a1", a0)
			b1 := s.pod(rings[1], "db-1", "b1", s.pod(rings[1], "db-2", "b2"))
			for _, pair := range [][2]*pod{{b1, a0}, {b1, a1}, {a0, b1}} {
				if err := pair[0].Meet(s.Context(), pair[1].Addr()); !errors.Is(err, membership.ErrOtherRing) {
					s.Errorf("%s meets %s: %v, want ErrOtherRing", pair[0].Addr(), pair[1].Addr(), err)
				}
				if clashes := events(pair[0].Cluster, membership.Clash); len(clashes) > 0 {
					s.Errorf("%s reports a duplicate ID: %v", pair[0].Addr(), clashes)
				}
			}
			s.wantAnswer(a0, "db-1", "a1")
		})
	}
}

func TestRingChangesWhileLinked(t *testing.T) {
	onCampus(t, "a standalone node takes another name", func(s campus) {
		a, x := s.pod("prod", "a", "a"), s.pod("", "x", "x")
		s.pod("prod", "b", "b", a)
		_, err := a.Kernel().Connect(s.Context(), x.Addr())
		s.must(err)
		s.wantAnswer(a, "x", "x")
		s.must(x.Join(s.Context(), "staging"))
		s.wantRefused(a, "x")
		s.wantRefused(x, "a")
	})
	onCampus(t, "a member leaves and joins another ring", func(s campus) {
		a, b := s.pod("", "a", "a"), s.pod("", "b", "b")
		x := s.pod("", "x", "x", a)
		_, err := x.Leave(s.Context())
		s.must(err)
		elapse(time.Second)
		_, err = x.Kernel().Connect(s.Context(), a.Addr())
		s.must(err)
		s.wantAnswer(x, "a", "a") // as in a handoff
		s.must(x.Meet(s.Context(), b.Addr()))
		s.wantRefused(x, "a")
		s.wantRefused(a, "x")
	})
}

func TestPlainKernelAndMemberCallEachOther(t *testing.T) {
	onCampus(t, "named ring", func(s campus) {
		a := s.pod("prod", "a", "a")
		s.pod("prod", "b", "b", a)
		k, err := transport.Start(s.Context(), transport.Config{ID: "client", Cookie: cookie, Network: s.net.Host("client")})
		s.must(err)
		defer k.Close()
		s.must(k.Know("a", a.Addr()))
		if by, err := genserver.Call[string](s.Context(), k, "svc@a", "do", ""); by != "a" {
			s.Errorf("the kernel's call returns %q, %v", by, err)
		}
		if _, err := s.call(a, "client"); !errors.Is(err, transport.ErrNoServer) {
			s.Errorf("the member's call returns %v, want the kernel's ErrNoServer", err)
		}
	})
}

// A node of the initial version states its ring only in HELLO, which a probe can overtake.
func TestProbeBeforeHelloIsIgnored(t *testing.T) {
	onCampus(t, "peer without a claim", func(s campus) {
		const ping, ack, hello = "\x01\xa1\x01\x01", 2, "\x05\xa0"
		a := s.pod("prod", "a", "a")
		s.pod("prod", "b", "b", a)
		k, err := transport.Start(s.Context(), transport.Config{ID: "old", Cookie: cookie, Network: s.net.Host("old")})
		s.must(err)
		defer k.Close()
		var acks atomic.Int64
		srv, err := genserver.Start(k, "gossip", func(_ context.Context, srv *genserver.Server) error {
			genserver.Handle(srv, "said", func(_ context.Context, _ genserver.From, m []byte) (struct{}, error) {
				if m[0] == ack {
					acks.Add(1)
				}
				return struct{}{}, nil
			})
			return nil
		})
		s.must(err)
		defer srv.Kill()
		s.must(k.Know("a", a.Addr()))
		for _, m := range []string{ping, hello, ping} {
			s.must(genserver.Cast(s.Context(), k, "gossip@a", "said", []byte(m)))
		}
		elapse(time.Second)
		if n := acks.Load(); n != 1 {
			s.Errorf("got %d ACKs, want 1, for the PING after HELLO", n)
		}
	})
}
