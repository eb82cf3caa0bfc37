//go:build !race

package genserver_test

import (
	"context"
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
		}
	})
}
