package transporttest

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// testOrder sends numbered messages of all lengths, casts and calls, in both
// lanes to two servers, each lane from a goroutine of its own.
func testOrder(s *suite) {
	const n = 300
	a, b := s.pair()
	var senders sync.WaitGroup
	servers := map[string]*service{}
	for _, name := range []string{"one", "two"} {
		servers[name] = b.serve(name, &service{answer: echo})
		for _, urgent := range []bool{false, true} {
			senders.Go(func() { sendNumbered(s, a, name, urgent, n) })
		}
	}
	senders.Wait()
	for name, server := range servers {
		s.await("all messages have arrived", func() bool { return server.count() >= 2*n })
		lanes := map[bool][]transport.Delivery{}
		for _, d := range server.messages() {
			lanes[d.Urgent] = append(lanes[d.Urgent], d)
		}
		for urgent, lane := range lanes {
			if err := inOrder(lane, 0, n); err != nil {
				s.Errorf("server %s, urgent %v: %v", name, urgent, err)
			}
		}
	}
}

// sendNumbered sends n messages: mostly short casts, some long ones, some calls.
func sendNumbered(s *suite, a *node, name string, urgent bool, n int) {
	for i := range uint64(n) {
		size := 8
		switch {
		case i%50 == 7:
			size = 3*wire.BodyMax + int(i)
		case i%10 == 3:
			size = 5000
		}
		m := numbered(i, size)
		m.Urgent = urgent
		if i%9 != 4 {
			if err := a.Cast(context.Background(), "b", name, m); err != nil {
				s.Errorf("cast %d: %v", i, err)
			}
			continue
		}
		got, err := a.Call(context.Background(), "b", name, m)
		if err != nil || !bytes.Equal(got.Body, m.Body) {
			s.Errorf("call %d: %d bytes, %v", i, len(got.Body), err)
		}
	}
}

// testOrderWhenFull checks that order is preserved if a server declines every third delivery.
func testOrderWhenFull(s *suite) {
	const n = 2000
	a, b := s.pair()
	var asked atomic.Int64
	server := b.serve("box", &service{full: func() bool { return asked.Add(1)%3 == 0 }})
	beside := b.serve("beside", &service{answer: echo})
	for i := range uint64(n) {
		size := 8
		if i%100 == 50 {
			size = 2 * wire.BodyMax
		}
		a.cast("b", "box", numbered(i, size))
		if i%100 == 0 { // other servers are not blocked
			if _, err := a.Call(context.Background(), "b", "beside", numbered(i, 8)); err != nil {
				s.Fatal(err)
			}
		}
		if i%7 == 0 {
			server.resume()
		}
	}
	s.await("all messages have arrived", func() bool {
		server.resume()
		return server.count() >= n
	})
	if err := inOrder(server.messages(), 0, n); err != nil {
		s.Error(err)
	}
	if beside.count() != n/100 {
		s.Errorf("the unblocked server got %d calls", beside.count())
	}
}

// testCalls makes concurrent calls that end in a reply, an error, a timeout or a cancellation, and
// checks that none is handled twice.
func testCalls(s *suite) {
	const callers, each = 16, 180 // enough calls that late replies arrive during later ones
	a, b := s.pair()
	var mu sync.Mutex
	handled := map[uint64]int{}
	var open sync.WaitGroup // late replies
	b.serve("box", &service{answer: func(d transport.Delivery) {
		mu.Lock()
		handled[numberOf(d.Body)]++
		mu.Unlock()
		switch numberOf(d.Body) % replyKinds {
		case replies, alsoReplies:
			_ = d.Call.Reply(d.Body)
		case fails:
			_ = d.Call.Fail("own-code", "text", []byte("data"))
		case repliesTwice:
			_ = d.Call.Reply(d.Body)
			_ = d.Call.Fail("late", "", nil)
		case repliesLate:
			open.Go(func() {
				time.Sleep(time.Second)
				_ = d.Call.Reply(d.Body)
			})
		case neverReplies:
		}
	}})
	var work sync.WaitGroup
	var ended atomic.Int64
	for c := range uint64(callers) {
		work.Go(func() {
			for i := range uint64(each) {
				s.call(a, c*each+i)
				ended.Add(1)
			}
		})
	}
	work.Wait()
	open.Wait()
	if got := ended.Load(); got != callers*each {
		s.Errorf("%d calls ended, want %d", got, callers*each)
	}
	// A handler may not have started yet, and a canceled call may never reach one.
	s.await("every call is handled", func() bool {
		mu.Lock()
		defer mu.Unlock()
		for i := range uint64(callers * each) {
			if handled[i] == 0 && !canceled(i) {
				return false
			}
		}
		return true
	})
	mu.Lock()
	defer mu.Unlock()
	for i, n := range handled {
		if n != 1 {
			s.Errorf("call %d was handled %d times", i, n)
		}
	}
	if st := a.Stats(); st.CallsInFlight != 0 {
		s.Errorf("%d calls are still in flight after all returned", st.CallsInFlight)
	}
}

// canceled reports whether testCalls cancels call i.
func canceled(i uint64) bool { return i%(2*replyKinds) == neverReplies }

// call makes one call of testCalls and checks how it ends.
func (s *suite) call(a *node, i uint64) {
	ctx, cancel := context.Background(), context.CancelFunc(func() {})
	kind := i % replyKinds
	switch {
	case canceled(i):
		ctx, cancel = context.WithCancel(ctx)
		time.AfterFunc(20*time.Millisecond, cancel)
	case kind == repliesLate || kind == neverReplies:
		ctx, cancel = context.WithTimeout(ctx, 20*time.Millisecond)
	}
	defer cancel()

	m := numbered(i, 8)
	got, err := a.Call(ctx, "b", "box", m)

	var remote *transport.RemoteError
	switch kind {
	case replies, alsoReplies, repliesTwice:
		if err != nil || !bytes.Equal(got.Body, m.Body) {
			s.Errorf("call %d: %x, %v", i, got.Body, err)
		}
	case fails:
		intact := errors.As(err, &remote) &&
			remote.Code == "own-code" && remote.Text == "text" && string(remote.Data) == "data"
		if !intact {
			s.Errorf("call %d: got %v, want the handler's error", i, err)
		}
	default:
		want := transport.ErrTimeout
		if ctx.Err() == context.Canceled {
			want = transport.ErrCanceled
		}

		// On a busy machine the call can end before it is sent, and retrying is then safe. On a
		// fake clock it cannot.
		switch unsent := transport.NotDelivered(err); {
		case !errors.Is(err, want) || unsent && s.harness.Bubble:
			s.Errorf("unanswered call %d: %v, NotDelivered %v, want %v and false", i, err, unsent, want)
		case unsent:
			s.call(a, i)
		}
	}
}

// The handler of testCalls treats call i according to i % replyKinds.
const (
	replies = iota
	alsoReplies
	fails
	repliesTwice
	repliesLate
	neverReplies
	replyKinds
)

// testMissingName checks that a call to an unregistered name fails about as fast as a successful call
// returns. It compares the fastest of 20 calls each, to tolerate scheduling delays.
func testMissingName(s *suite) {
	a, b := s.pair()
	b.serve("box", &service{answer: echo})
	fastest := func(server string, want func(error) bool) time.Duration {
		best := waitTimeout
		for range 20 {
			ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
			start := time.Now()
			_, err := a.Call(ctx, "b", server, transport.Message{})
			best = min(best, time.Since(start))
			cancel()
			if !want(err) {
				s.Fatalf("call to %s: %v", server, err)
			}
		}
		return best
	}
	answered := fastest("box", func(err error) bool { return err == nil })
	refused := fastest("nobody", func(err error) bool {
		return errors.Is(err, transport.ErrNoServer) && transport.NotDelivered(err)
	})
	if refused > answered+10*time.Millisecond {
		s.Errorf("a call to a missing server took %v, a successful call %v", refused, answered)
	}
}

// testBodies echoes bodies whose lengths are near each limit, and checks that those above
// Config.BodyMax fail with [transport.ErrTooLarge].
func testBodies(s *suite) {
	const bodyMax = 1 << 20
	limit := func(c *transport.Config) { c.BodyMax = bodyMax }
	a, b := s.start("a", limit), s.start("b", limit)
	s.connect(a, "b")
	box := b.serve("box", &service{answer: echo})
	long := b.serve("long", &service{answer: func(d transport.Delivery) { _ = d.Call.Reply(make([]byte, bodyMax+1)) }})
	for _, size := range []int{
		0, 1, wire.ChunkMax, wire.BodyMax - 1, wire.BodyMax, wire.BodyMax + 1, wire.BodyMax + wire.ChunkMax,
		wire.FrameMax, 256 << 10, 256<<10 + 1, bodyMax - 1, bodyMax,
	} {
		body := make([]byte, size)
		for i := range body {
			body[i] = byte(i * 31 >> 3)
		}
		before := box.count()
		got, err := a.Call(context.Background(), "b", "box", transport.Message{Body: body})
		if err != nil || !bytes.Equal(got.Body, body) {
			s.Errorf("echo call of %d bytes returned %d bytes and error %v", size, len(got.Body), err)
		}
		a.cast("b", "box", transport.Message{Body: body})
		s.await("the cast has arrived", func() bool { return box.count() == before+2 })
		if last := box.messages()[before+1]; !bytes.Equal(last.Body, body) || !last.Call.IsZero() {
			s.Errorf("a cast of %d bytes arrived with %d bytes", size, len(last.Body))
		}
	}
	before := box.count()
	_, err := a.Call(context.Background(), "b", "box", transport.Message{Body: make([]byte, bodyMax+1)})
	if !errors.Is(err, transport.ErrTooLarge) || !transport.NotDelivered(err) {
		s.Errorf("oversized call: got %v, want ErrTooLarge with NotDelivered true", err)
	}
	err = a.Cast(context.Background(), "b", "box", transport.Message{Body: make([]byte, bodyMax+1)})
	if !errors.Is(err, transport.ErrTooLarge) {
		s.Errorf("oversized cast: got %v, want ErrTooLarge", err)
	}
	_, err = a.Call(context.Background(), "b", "long", transport.Message{})
	if !errors.Is(err, transport.ErrTooLarge) {
		s.Errorf("oversized reply: got %v, want ErrTooLarge", err)
	}
	if long.count() != 1 || box.count() != before {
		s.Errorf("got %d calls for an oversized reply and %d oversized requests, want 1 and 0", long.count(), box.count()-before)
	}
}
