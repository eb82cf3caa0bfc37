package genserver_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestAbandonedCallsGiveUpTheirPlaces(t *testing.T) {
	policies := map[string]genserver.Policy{
		"Block": genserver.Block, "Reject": genserver.Reject, "DropOldest": genserver.DropOldest, "DropNewest": genserver.DropNewest,
	}
	for name, policy := range policies {
		t.Run(name, func(t *testing.T) {
			everywhere(t, func(p *place) { testAbandonedCalls(p, policy) })
		})
	}
}

func testAbandonedCalls(p *place, policy genserver.Policy) {
	var handled log[int]
	hold := make(chan struct{})
	s := p.start("box", recorder(&handled, hold))
	want(p.t, s.SetMailbox(genserver.Mailbox{Len: 8, Policy: policy}), nil)

	// Half of the messages are in the run of the blocked handler, and half arrive behind it. In each
	// half, one call expires and one is canceled.
	expiring, stop := context.WithTimeout(p.t.Context(), time.Second)
	defer stop()
	canceled, cancel := context.WithCancel(p.t.Context())
	time.AfterFunc(time.Second, cancel)
	s.Pause()
	want(p.t, cast(p, "box", "hold", nil), nil)
	for i, ctx := range []context.Context{expiring, canceled, expiring, canceled} {
		want(p.t, cast(p, "box", "put", i), nil)
		go genserver.Call[int](ctx, p.here, p.ref("box"), "put", -1)
		settle()
		if i == 1 {
			s.Resume()
			settle()
		}
	}

	if policy != genserver.Block { // otherwise the next casts wait for the space
		elapse(2 * time.Second)
	}
	for i := 4; i < 8; i++ {
		want(p.t, cast(p, "box", "put", i), nil)
	}
	elapse(2 * time.Second)
	close(hold)
	if got := handled.list(); !slices.Equal(got, numbers(0, 8)) {
		p.t.Errorf("handled %v, want 0 to 7", got)
	}
	if got := s.Stats(); got != (genserver.Stats{Handled: 9, Expired: 4}) {
		p.t.Errorf("got %+v, want 9 handled and 4 expired", got)
	}
}

// The server would admit blocked senders only once a quarter of the mailbox is free.
func TestOneAbandonedCallAdmitsOneBlockedSender(t *testing.T) {
	bubble(t, func(w *world) {
		p := &place{w, w.nodes["a"], w.nodes["a"]}
		s := p.start("box", recorder(new(log[int]), nil))
		want(p.t, s.SetMailbox(genserver.Mailbox{Len: 8}), nil)
		s.Pause()
		ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
		defer cancel()
		go genserver.Call[int](ctx, p.here, "box", "put", -1)
		settle()
		for i := range 8 {
			want(p.t, cast(p, "box", "put", i), nil)
		}
	})
}
