package genserver_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestStopLeavesTimeForOnStopAtAnyDepth(t *testing.T) {
	tests := []struct {
		name, event  string
		length       time.Duration
		count        int
		wantFinished int32
		want         time.Duration // without the OnStop function
		minDepth     int
	}{
		{"a function that outlasts the children's limits", "async", 30 * time.Second, 1, 1, 30 * time.Second, 0},
		{"a function that outlasts the deadline", "async", time.Hour, 1, 0, 40 * time.Second, 0},
		{"a queue that outlasts the child's limit", "plain", 300 * time.Millisecond, 100, 16, 5 * time.Second, 1},
		{"a handler that runs until it is canceled", "plain", time.Hour, 1, 0, 5 * time.Second, 1},
	}
	for _, tt := range tests {
		for depth := tt.minDepth; depth < 4; depth++ {
			bubble(t, func(w *world) {
				k := w.node("c", func(c *transport.Config) { c.CallTimeout = time.Minute })
				var finished, cleaned atomic.Int32
				work := func(ctx context.Context, d time.Duration) (bool, error) {
					if pause(ctx, d) == nil {
						finished.Add(1)
					}
					return true, nil
				}
				tree := genserver.Child{Name: "s", Init: func(_ context.Context, s *genserver.Server) error {
					s.OnStop(func(error) {
						elapse(time.Second)
						cleaned.Add(1)
					})
					genserver.Handle(s, "plain", func(ctx context.Context, _ genserver.From, d time.Duration) (bool, error) { return work(ctx, d) })
					genserver.Handle(s, "async", func(ctx context.Context, from genserver.From, d time.Duration) (bool, error) {
						return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) { return work(ctx, d) })
					})
					return nil
				}}
				for range depth {
					tree = subtree(tree.Name+"+", tree)
				}
				root := start(w, k, tree.Name, tree.Init)
				for range tt.count {
					want(w.t, genserver.Cast(w.t.Context(), k, "s", tt.event, tt.length), nil)
				}

				ctx, cancel := context.WithTimeout(w.t.Context(), 50*time.Second)
				defer cancel()
				began := time.Now()
				err := root.Stop(ctx)
				if took := time.Since(began); err != nil || took != tt.want+time.Second || cleaned.Load() != 1 || finished.Load() != tt.wantFinished {
					w.t.Errorf("%s, at depth %d: Stop = %v after %v, with %d casts and %d OnStop functions", tt.name, depth, err, took, finished.Load(), cleaned.Load())
				}
			})
		}
	}
}

func TestStopAcceptsTheReportsThatWereBlocked(t *testing.T) {
	bubble(t, func(w *world) {
		k := w.nodes["b"]
		var done log[int]
		hold := make(chan struct{})
		s := start(w, k, "s", func(ctx context.Context, s *genserver.Server) error {
			genserver.Handle(s, "report", func(ctx context.Context, from genserver.From, n int) (bool, error) {
				return genserver.Async(ctx, from, func(ctx context.Context) (bool, error) {
					elapse(time.Duration(n) * time.Second)
					if n == 1 {
						return true, genserver.Cast(ctx, k, "s", "put", n)
					}
					_, err := genserver.Call[int](ctx, k, "s", "put", n)
					return true, err
				})
			})
			_ = recorder(&done, hold)(ctx, s)
			return s.SetMailbox(genserver.Mailbox{Len: 1})
		})
		for n, event := range []string{"put", "report", "report", "hold", "put"} {
			want(w.t, genserver.Cast(w.t.Context(), k, "s", event, n), nil)
			settle()
		}
		elapse(3 * time.Second)

		time.AfterFunc(time.Millisecond, func() { close(hold) })
		want(w.t, s.Stop(w.t.Context()), nil)
		if got := done.list(); len(got) != 4 {
			w.t.Errorf("the server has handled %v, want 0, 4 and the reports 1 and 2", got)
		}
	})
}
