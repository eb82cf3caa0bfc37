package genserver_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// answering returns an init function whose "get" handler returns n.
func answering(n int) func(context.Context, *genserver.Server) error {
	return func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, "get", func(context.Context, genserver.From, any) (int, error) { return n, nil })
		return nil
	}
}

// wantReply fails the test unless a call of event through to returns n.
func wantReply(t *testing.T, to *genserver.Target, event string, n int) {
	t.Helper()
	if got, err := genserver.CallTarget[int](t.Context(), to, event, nil); got != n || err != nil {
		t.Errorf("call of %q returned %d, %v, want %d", to.Ref(), got, err, n)
	}
}

// wantErrorsOfName fails the test unless a call through to fails with cause, and a call
// and a cast through it return the same errors as by name.
func wantErrorsOfName(ctx context.Context, p *place, to *genserver.Target, event string, cause error) {
	p.t.Helper()
	_, got := genserver.CallTarget[int](ctx, to, event, nil)
	_, byName := genserver.Call[int](ctx, p.here, to.Ref(), event, nil)
	if !errors.Is(got, cause) || fmt.Sprint(got) != fmt.Sprint(byName) {
		p.t.Errorf("call returned %v, want %v as in %v", got, cause, byName)
	}
	got, byName = to.Cast(ctx, event, nil), genserver.Cast(ctx, p.here, to.Ref(), event, nil)
	if fmt.Sprint(got) != fmt.Sprint(byName) {
		p.t.Errorf("cast returned %v, want %v", got, byName)
	}
}

func TestTargetFollowsName(t *testing.T) {
	everywhere(t, func(p *place) {
		ctx := p.t.Context()
		for _, ref := range []string{p.ref("s"), "s@" + p.there.ID()} {
			to := genserver.Resolve(p.here, ref)
			wantErrorsOfName(ctx, p, to, "get", transport.ErrNoServer)
			s := p.start("s", answering(1))
			wantReply(p.t, to, "get", 1)
			want(p.t, s.Stop(ctx), nil)
			s = p.start("s", answering(2)) // no request saw the name unused
			wantReply(p.t, to, "get", 2)
			s.Kill()
			wantErrorsOfName(ctx, p, to, "get", transport.ErrNoServer)
		}
	})
}

func TestTargetSurvivesRestart(t *testing.T) {
	everywhere(t, func(p *place) {
		supervised(p, genserver.Group{})
		to := genserver.Resolve(p.here, p.ref("x"))
		for _, event := range []string{"crash", "stop"} {
			wantReply(p.t, to, "count", 1)
			wantReply(p.t, to, "count", 2)
			want(p.t, to.Cast(p.t.Context(), event, nil), nil)
			elapse(time.Second)
		}
		wantReply(p.t, to, "count", 1)
	})
}

// Once Start has returned, no concurrent lookup may leave the previous server cached.
func TestTargetIsSharedWhileServersChange(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		k := w.nodes["a"]
		to := genserver.Resolve(k, "s")
		var wg sync.WaitGroup
		for n := range 200 {
			for range 3 {
				wg.Go(func() { to.Cast(t.Context(), "get", nil) })
			}
			s := start(w, k, "s", answering(n))
			wantReply(t, to, "get", n)
			s.Kill()
		}
		wg.Wait()
	})
}

func TestTargetFailsLikeName(t *testing.T) {
	everywhere(t, func(p *place) {
		ctx := p.t.Context()
		p.start("s", recorder(new(log[int]), nil))
		for _, ref := range []string{"", "@", "missing@" + p.there.ID()} {
			wantErrorsOfName(ctx, p, genserver.Resolve(p.here, ref), "put", transport.ErrNoServer)
		}
		to := genserver.Resolve(p.here, p.ref("s"))
		wantErrorsOfName(ctx, p, to, "unknown", transport.ErrNoHandler)
		canceled, cancel := context.WithCancel(ctx)
		cancel()
		wantErrorsOfName(canceled, p, to, "put", transport.ErrCanceled)

		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		begin := time.Now()
		_, err := genserver.CallTarget[bool](short, to, "hold", nil)
		want(p.t, err, transport.ErrTimeout)
		took(p.t, begin, time.Second)
	})
}

func TestTargetKeepsOrderWithName(t *testing.T) {
	everywhere(t, func(p *place) {
		var l log[int]
		p.start("s", recorder(&l, nil))
		ctx, to := p.t.Context(), genserver.Resolve(p.here, p.ref("s"))
		for n := 0; n < 300; n += 3 {
			want(p.t, to.Cast(ctx, "put", n), nil)
			want(p.t, cast(p, "s", "put", n+1), nil)
			_, err := genserver.CallTarget[int](ctx, to, "put", n+2)
			want(p.t, err, nil)
		}
		if got := l.list(); !slices.Equal(got, numbers(0, 300)) {
			p.t.Errorf("server handled %v, want 0 to 299 in order", got)
		}
	})
}

func TestTargetCountsMailboxBytes(t *testing.T) {
	bubble(t, func(w *world) {
		s := start(w, w.nodes["a"], "s", answering(1))
		want(w.t, s.SetMailbox(genserver.Mailbox{Bytes: 100, Policy: genserver.Reject}), nil)
		s.Pause()
		ctx, to := w.t.Context(), genserver.Resolve(w.nodes["a"], "s")
		want(w.t, to.Cast(ctx, "get", make([]byte, 60)), nil)
		want(w.t, to.Cast(ctx, "get", make([]byte, 60)), transport.ErrOverload)
		want(w.t, to.Cast(ctx, "get", make([]byte, 40)), nil)
	})
}

func TestTargetCarriesTraceAndDetectsCycle(t *testing.T) {
	everywhere(t, func(p *place) {
		var l log[string]
		self := genserver.Resolve(p.there, "s")
		p.start("s", serving(func(ctx context.Context, _ genserver.From, _ any) (any, error) {
			l.add(genserver.Trace(ctx)["id"])
			_, err := genserver.CallTarget[int](ctx, self, "do", nil)
			return errors.Is(err, transport.ErrCallCycle), nil
		}))
		ctx := genserver.WithTrace(p.t.Context(), map[string]string{"id": "7"})
		to := genserver.Resolve(p.here, p.ref("s"))
		want(p.t, to.Cast(ctx, "do", nil), nil)
		if cycle, err := genserver.CallTarget[bool](ctx, to, "do", nil); !cycle || err != nil {
			p.t.Errorf("cycle detected: %v, %v, want true", cycle, err)
		}
		if got := l.list(); !slices.Equal(got, []string{"7", "7"}) {
			p.t.Errorf("handlers saw the traces %q, want 7 twice", got)
		}
	})
}
