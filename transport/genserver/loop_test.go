package genserver_test

import (
	"context"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func sleeper(_ context.Context, s *genserver.Server) error {
	genserver.Handle(s, "sleep", func(_ context.Context, _ genserver.From, d time.Duration) (bool, error) {
		pass(d)
		return true, nil
	})
	genserver.Handle(s, "never", neverReplies)
	return nil
}

// The replies of one run share a write, which a slow handler delays by at most 1 ms.
func TestRepliesAreWrittenWhenTheRunEnds(t *testing.T) {
	for next, delay := range map[time.Duration]time.Duration{0: 0, 300 * time.Microsecond: 300 * time.Microsecond, time.Second: time.Millisecond} {
		bubble(t, func(w *world) {
			p := &place{w, w.nodes["a"], w.nodes["b"]}
			s := p.start("s", sleeper)
			go call[bool](p, "s", "never", nil) // the last open call's reply is not buffered
			settle()
			s.Pause()
			done := make(chan error)
			go func() {
				_, err := call[bool](p, "s", "sleep", 0)
				done <- err
			}()
			settle()
			want(w.t, cast(p, "s", "sleep", next), nil)
			settle()
			start := time.Now()
			s.Resume()
			want(w.t, <-done, nil)
			took(w.t, start, delay)
			pass(next)
		})
	}
}

// A cancellation finds its call whether that arrived before or after the first
// cancellation, and again after the server has been idle.
func TestCancelFindsEveryRemoteCall(t *testing.T) {
	bubble(t, func(w *world) {
		contexts := make(chan context.Context)
		start(w, w.nodes["b"], "s", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "keep", func(ctx context.Context, _ genserver.From, _ int) (int, error) {
				contexts <- ctx
				return 0, genserver.Later
			})
			return nil
		})
		begin := func() (cancelAndCheck func()) {
			ctx, cancel := context.WithCancel(w.t.Context())
			done := make(chan error)
			go func() {
				_, err := genserver.Call[int](ctx, w.nodes["a"], "s@b", "keep", 0)
				done <- err
			}()
			remote := <-contexts
			return func() {
				want(w.t, remote.Err(), nil)
				cancel()
				want(w.t, <-done, transport.ErrCanceled)
				settle()
				want(w.t, remote.Err(), context.Canceled)
			}
		}
		for range 2 {
			first, second := begin(), begin()
			first()
			third := begin()
			third()
			second()
			want(w.t, genserver.Cast(w.t.Context(), w.nodes["b"], "s", "wake", 0), nil)
			settle()
		}
	})
}
