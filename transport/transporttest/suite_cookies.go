package transporttest

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// testWrongCookie checks that a node with another cookie gets no access.
func testWrongCookie(s *suite) {
	a, b := s.pair()
	box := b.serve("box", &service{answer: echo})
	unauthenticated := s.start("unauthenticated", func(c *transport.Config) { c.Cookie = cookie2 })

	// Every handshake fails, without revealing b's ID.
	for range 3 {
		id, err := unauthenticated.Connect(context.Background(), s.fabric.Addr("b"))
		if err == nil || id != "" {
			s.Fatalf("a node with the wrong cookie connected to %q", id)
		}
		if text := err.Error(); !strings.Contains(text, "cookie, role or version differs") {
			s.Errorf("a node with the wrong cookie got the error %q", text)
		}
	}

	// Neither a request's own dial nor a dial in the other direction succeeds.
	if err := unauthenticated.Know("b", s.fabric.Addr("b")); err != nil {
		s.Fatal(err)
	}
	unauthenticated.cast("b", "box", numbered(1, 8))
	if _, err := unauthenticated.Call(context.Background(), "b", "box", numbered(2, 8)); err == nil {
		s.Error("a node with the wrong cookie got a reply")
	}
	if _, err := a.Connect(context.Background(), s.fabric.Addr("unauthenticated")); err == nil {
		s.Error("node a connected to a node with the wrong cookie")
	}
	s.await("b has reported the rejected connections", func() bool { return len(b.seen(transport.Refused)) >= 3 })
	if n := box.count(); n != 0 {
		s.Errorf("%d messages arrived from a node with the wrong cookie", n)
	}

	// The attempts leave no peer behind. The only link is the one between a and b.
	for _, n := range []*node{a, b} {
		for _, p := range n.Peers() {
			if p.ID == "unauthenticated" {
				s.Errorf("%s lists a node with the wrong cookie as a peer", n.ID())
			}
		}
		s.await("LinkUp is reported", func() bool { return len(n.seen(transport.LinkUp)) > 0 })
		if ups := n.seen(transport.LinkUp); len(ups) != 1 {
			s.Errorf("%s reported %d LinkUp events, want 1", n.ID(), len(ups))
		}
	}
	for _, p := range unauthenticated.Peers() {
		if p.Connected || p.ID != "b" {
			s.Errorf("a node with the wrong cookie has the peer %+v", p)
		}
	}

	// That link still works.
	if _, err := a.Call(context.Background(), "b", "box", numbered(3, 8)); err != nil {
		s.Errorf("call from an authenticated node: %v", err)
	}
}

// testRotation rotates the cookie of three nodes in the documented steps while they call each other.
// After each step it checks which cookies are accepted.
func testRotation(s *suite) {
	names := []string{"a", "b", "c"}
	nodes := map[string]*node{}
	for _, name := range names {
		nodes[name] = s.start(name, nil)
		nodes[name].serve("box", &service{answer: echo})
	}
	var calls atomic.Int64
	stop := make(chan struct{})
	var load sync.WaitGroup
	end := sync.OnceFunc(func() {
		close(stop)
		load.Wait()
	})
	defer end() // if the test ends early
	for _, from := range names {
		for _, to := range names {
			if from == to {
				continue
			}
			if err := nodes[from].Keep(to, s.fabric.Addr(to)); err != nil {
				s.Fatal(err)
			}
			load.Go(func() { s.keepCalling(nodes[from], to, stop, &calls) })
		}
	}
	s.await("all are connected", func() bool {
		return nodes["a"].links() == 2 && nodes["b"].links() == 2 && nodes["c"].links() == 2
	})
	for _, step := range []struct {
		use      string
		accept   []string
		old, new bool // whether a node with only that cookie can connect
	}{
		{cookie1, []string{cookie2}, true, true},
		{cookie2, []string{cookie1}, true, true},
		{cookie2, nil, false, true},
	} {
		for _, name := range names {
			if err := nodes[name].SetCookies(step.use, step.accept); err != nil {
				s.Fatal(err)
			}
			s.visit(name, cookie1, step.old)
			s.visit(name, cookie2, step.new)
			was := calls.Load()
			s.await("more calls complete", func() bool { return calls.Load() > was+20 })
		}
	}
	end()
	if calls.Load() < 180 {
		s.Errorf("only %d calls were made", calls.Load())
	}
	for _, name := range names {
		for _, e := range nodes[name].seen(transport.LinkDown) {
			if e.Node != "visitor" {
				s.Errorf("%s lost its connection to %s: %v", name, e.Node, e.Err)
			}
		}
	}
}

// keepCalling makes calls, none of which may fail, and counts them.
func (s *suite) keepCalling(from *node, to string, stop <-chan struct{}, calls *atomic.Int64) {
	for i := uint64(0); ; i++ {
		select {
		case <-stop:
			return
		case <-time.After(time.Millisecond):
		}
		m := numbered(i, 8)
		m.Wait = true
		got, err := from.Call(context.Background(), to, "box", m)
		if calls.Add(1); err != nil || !bytes.Equal(got.Body, m.Body) {
			s.Errorf("%s calls %s: %v", from.ID(), to, err)
		}
	}
}

// visit starts a node that has only the given cookie, and checks that it can connect to and call the
// named node if and only if welcome is set.
func (s *suite) visit(name, cookie string, welcome bool) {
	s.Helper()
	v := s.start("visitor", func(c *transport.Config) { c.Addr, c.Cookie = "", cookie })
	defer v.Abort()
	_, err := v.Connect(context.Background(), s.fabric.Addr(name))
	switch {
	case !welcome && err == nil:
		s.Errorf("%s accepted a node that has only the old cookie", name)
	case welcome && err != nil:
		s.Errorf("%s rejected a node that has only the cookie %s...: %v", name, cookie[:10], err)
	case welcome:
		if _, err := v.Call(context.Background(), name, "box", transport.Message{}); err != nil {
			s.Errorf("call to %s from a node with an accepted cookie: %v", name, err)
		}
	}
}
