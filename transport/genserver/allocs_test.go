//go:build !race

package genserver_test

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Interceptors must cost a node that has none no allocation. The race detector makes
// sync.Pool drop items, so this file is not built with it.
func TestAllocationsWithoutInterceptors(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		ctx, a, b := context.Background(), w.nodes["a"], w.nodes["b"]
		handled := make(chan struct{}, 1)
		start(w, b, "s", func(_ context.Context, s *genserver.Server) error {
			genserver.Handle(s, "call", func(_ context.Context, _ genserver.From, n int) (int, error) { return n, nil })
			genserver.Handle(s, "async", func(ctx context.Context, from genserver.From, n int) (int, error) {
				return genserver.Async(ctx, from, func(context.Context) (int, error) { return n, nil })
			})
			genserver.Handle(s, "cast", func(context.Context, genserver.From, int) (int, error) {
				handled <- struct{}{}
				return 0, nil
			})
			return nil
		})
		for _, tt := range []struct {
			k          genserver.Kernel
			ref, event string
			want       float64
		}{
			{b, "s", "call", 0}, {b, "s@b", "call", 0}, {a, "s@b", "call", 4},
			{b, "s", "cast", 0}, {b, "s@b", "cast", 0}, {a, "s@b", "cast", 2},
			{b, "s", "async", 3},
		} {
			got := testing.AllocsPerRun(500, func() {
				if tt.event == "cast" {
					want(t, genserver.Cast(ctx, tt.k, tt.ref, tt.event, 1), nil)
					<-handled
					return
				}
				_, err := genserver.Call[int](ctx, tt.k, tt.ref, tt.event, 1)
				want(t, err, nil)
			})
			if got > tt.want {
				t.Errorf("%s from %s to %s: %v allocations, want at most %v", tt.event, tt.k.ID(), tt.ref, got, tt.want)
			}

			m := intMethod{Server: "s", Name: tt.event}
			got = testing.AllocsPerRun(500, func() {
				if tt.event == "cast" {
					want(t, m.Cast(ctx, tt.k, "b", 1), nil)
					<-handled
					return
				}
				_, err := m.Call(ctx, tt.k, "b", 1)
				want(t, err, nil)
			})
			if got > tt.want {
				t.Errorf("%s of a Method from %s: %v allocations, want at most %v", tt.event, tt.k.ID(), got, tt.want)
			}
		}
	})
}

// The kernel copies a cast of medium length out of its read buffer, and the handler gets that
// copy, also if the cast has waited in the backlog.
func TestMediumCastIsAllocatedOnce(t *testing.T) {
	const n, size = 500, 8000
	// A collection empties the pools, and refilling them would count toward the casts.
	percent := debug.SetGCPercent(-1)
	defer debug.SetGCPercent(percent)
	for _, mailbox := range []int{n, 1} {
		inWorld(t, nil, func(w *world) {
			p := &place{w, w.nodes["a"], w.nodes["b"]}
			p.start("s", func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "take", func(context.Context, genserver.From, []byte) (bool, error) { return true, nil })
				return s.SetMailbox(genserver.Mailbox{Len: mailbox})
			})
			var body any = make([]byte, size)
			least := uint64(math.MaxUint64)
			for range 5 { // the first round grows the buffers
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				for range n {
					want(t, cast(p, "s", "take", body), nil)
				}
				_, err := call[bool](p, "s", "take", body)
				want(t, err, nil)
				runtime.ReadMemStats(&after)
				least = min(least, (after.TotalAlloc-before.TotalAlloc)/n)
			}
			if least > size*3/2 {
				t.Errorf("mailbox of %d: a cast of %d bytes allocates %d", mailbox, size, least)
			}
		})
	}
}
