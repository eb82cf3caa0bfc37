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
		elapse(d)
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
			elapse(next)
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

// A crash ends the run, so the replies before it wait neither for the timer nor for OnStop.
func TestCrashWritesBufferedReplies(t *testing.T) {
	for _, crash := range []func() (any, error){panics, exits} {
		bubble(t, func(w *world) {
			p := &place{w, w.nodes["a"], w.nodes["b"]}
			p.start("other", sleeper)
			go call[bool](p, "other", "never", nil) // the last open call's reply is not buffered
			s := p.start("s", func(ctx context.Context, s *genserver.Server) error {
				genserver.Handle(s, "crash", func(context.Context, genserver.From, any) (any, error) { return crash() })
				return sleeper(ctx, s)
			})
			s.Pause()
			done := make(chan error)
			go func() {
				_, err := call[bool](p, "s", "sleep", 0)
				done <- err
			}()
			settle()
			want(w.t, cast(p, "s", "crash", nil), nil)
			settle()
			start := time.Now()
			s.Resume()
			want(w.t, <-done, nil)
			took(w.t, start, 0)
		})
	}
}

// A slowService stands for the time that the reader spends on the rest of a record.
type slowService struct{}

func (slowService) Deliver(*transport.Delivery) bool {
	elapse(time.Microsecond)
	return true
}
func (slowService) Cancel(transport.CallRef)  {}
func (slowService) LinkDown(transport.LinkID) {}

// If a server slept until the end of the record, it would lose every message beyond the
// capacity of its mailbox, however fast its handler is.
func TestLossyMailboxDrainsDuringARecord(t *testing.T) {
	for _, policy := range []genserver.Policy{genserver.Reject, genserver.DropOldest, genserver.DropNewest} {
		bubble(t, func(w *world) {
			a, b := w.nodes["a"], w.nodes["b"]
			s := start(w, b, "s", answering(1))
			want(w.t, s.SetMailbox(genserver.Mailbox{Len: 1, Policy: policy}), nil)
			want(w.t, b.Register("slow", slowService{}), nil)
			settle()
			m := transport.Message{Body: []byte("\x82\x63get\xf6")}
			want(w.t, a.CastMulti(w.t.Context(), "b", []string{"s", "slow", "s", "slow", "s"}, m), nil)
			elapse(time.Second)
			if got := s.Stats().Handled; got != 3 {
				w.t.Errorf("policy %d: handled %d casts, want 3", policy, got)
			}
		})
	}
}
