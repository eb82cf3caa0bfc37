package service_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/service"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/transporttest"
)

// A member leaves with casts in flight and in its mailbox. Their handlers call an entity.
func TestRunDrainsPoolsBeforeEntities(t *testing.T) {
	add := entity.Method[int, int]{Kind: "sum", Name: "add"}
	sums := entity.Kind[int]{Name: "sum", Handlers: []entity.Handler[int]{
		entity.Handle(add, func(_ context.Context, tx *entity.Tx[int], n int) (int, error) {
			*tx.State += n
			return *tx.State, nil
		}),
	}}
	synctest.Test(t, func(t *testing.T) {
		network, cookie := transporttest.New(1), transport.NewCookie()
		defer network.Close()
		network.Set(transporttest.Any, transporttest.Any, transporttest.Faults{DelayMin: time.Millisecond, DelayMax: 5 * time.Millisecond})
		run := func(id string) (*membership.Cluster, func() error) {
			var node atomic.Pointer[membership.Cluster]
			config := service.Config{
				Node: membership.Config{
					ID: id, Addr: id + ":7022", Join: []string{"a:7022"}, Cookie: cookie, Network: network.Host(id), Logger: slog.New(slog.DiscardHandler),
				},
				HTTP: "off", Leave: true, Kinds: []service.Kind{service.Host(sums)}, OnReady: node.Store,
			}
			config.Servers = map[string]func(context.Context, *genserver.Server) error{"adder": func(_ context.Context, s *genserver.Server) error {
				genserver.Handle(s, "add", func(ctx context.Context, _ genserver.From, n int) (int, error) {
					time.Sleep(100 * time.Millisecond)
					return add.Call(ctx, node.Load(), "total", n)
				})
				return nil
			}}
			ctx, cancel := context.WithCancel(t.Context())
			result := make(chan error, 1)
			go func() { result <- service.Run(ctx, config) }()
			time.Sleep(20 * time.Second)
			return node.Load(), func() error {
				cancel()
				return <-result
			}
		}
		a, stopA := run("a")
		defer stopA()
		b, stopB := run("b")

		err := b.Pool("adders").Register(t.Context())
		for range 50 {
			err = errors.Join(err, a.Pool("adders").Cast(t.Context(), membership.KeyCall{Server: "adder", Event: "add", Value: 1}))
		}
		if err = errors.Join(err, stopB()); err != nil {
			t.Error(err)
		}
		if total, err := add.Call(t.Context(), a, "total", 0); total != 50 {
			t.Errorf("the total is %d, %v, want 50", total, err)
		}
	})
}
