package entity_test

import (
	"context"
	"testing"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/transport"
)

// BenchmarkLocalCall compares the two styles of handler in memory mode.
func BenchmarkLocalCall(b *testing.B) {
	node, err := membership.Start(b.Context(), membership.Config{ID: "a", Addr: "127.0.0.1:0", Cookie: transport.NewCookie()})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Close()
	add := entity.Method[int, int]{Kind: "method", Name: "add"}
	events, err1 := entity.Start(b.Context(), node, entity.Kind[tally]{Name: "event", Init: func(_ context.Context, e *entity.Entity[tally]) error {
		entity.Update(e, "add", func(_ context.Context, s *tally, n int) (int, error) { s.N += n; return s.N, nil })
		return nil
	}})
	_, err2 := entity.Start(b.Context(), node, entity.Kind[tally]{Name: "method", Handlers: []entity.Handler[tally]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[tally], n int) (int, error) {
			tx.State.N += n
			return tx.State.N, nil
		}),
	}})
	if err1 != nil || err2 != nil {
		b.Fatal(err1, err2)
	}
	run := func(name string, call func(context.Context) (int, error)) {
		b.Run("style="+name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := call(context.Background()); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	run("event", func(ctx context.Context) (int, error) { return entity.Call[int](ctx, events.Client(), "key", "add", 1) })
	run("method", func(ctx context.Context) (int, error) { return add.Call(ctx, node, "key", 1) })
}
