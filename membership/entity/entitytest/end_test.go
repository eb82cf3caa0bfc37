package entitytest_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/entitytest"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
)

// slowKind returns a kind, and a channel that reports when its slow work has begun. That work takes
// an hour, unless its context ends. The request of the method "begin" selects the handler that does
// it, and so do the keys "init" and "timer".
func slowKind() (entity.Kind[time.Time], <-chan struct{}) {
	started := make(chan struct{}, 1)
	work := func(ctx context.Context) error {
		select {
		case started <- struct{}{}:
		default:
		}
		select {
		case <-time.After(time.Hour):
		case <-ctx.Done():
		}
		return ctx.Err()
	}

	k := entity.Kind[time.Time]{Name: "slow"}
	k.Handlers = []entity.Handler[time.Time]{
		entity.Handle(beginSlow, func(ctx context.Context, tx *entity.Tx[time.Time], where string) (int, error) {
			switch where {
			case "method":
				return 0, work(ctx)
			case "view":
				return viewSlow.Call(ctx, tx.Node(), "other", 0)
			case "message":
				beginSlow.Send(tx, "other", "method")
			case "alarm":
				*tx.State = time.Now().Add(time.Second)
			}
			return 0, nil
		}),
		entity.HandleView(viewSlow, func(ctx context.Context, _ *time.Time, _ int) (int, error) { return 0, work(ctx) }),
		entity.Alarm(func(at *time.Time) time.Time { return *at }, func(ctx context.Context, _ *entity.Tx[time.Time]) error {
			return work(ctx)
		}),
	}
	k.Init = func(ctx context.Context, e *entity.Entity[time.Time]) error {
		switch e.Key() {
		case "init":
			return work(ctx)
		case "timer":
			e.Every(time.Second, func(ctx context.Context, _ *time.Time) error { return work(ctx) })
		}
		return nil
	}
	return k, started
}

var (
	beginSlow = entity.Method[string, int]{Kind: "slow", Name: "begin"}
	viewSlow  = entity.View[int, int]{Kind: "slow", Name: "view"}
)

// The clock stops with the test, so the bubble panics unless the cleanup cancels every handler, and
// leaves no goroutine that waits for a timer. The cancellation must not fail the test either.
func TestEndDuringAHandler(t *testing.T) {
	type kind = entity.Kind[time.Time]
	setups := map[string]func(*testing.T, kind) *membership.Cluster{
		"node": func(t *testing.T, k kind) *membership.Cluster { return entitytest.Start(t, k).Node() },
		"strict": func(t *testing.T, k kind) *membership.Cluster {
			return entitytest.Config{Strict: true}.Start(t, k).Node()
		},
		"nodes": func(t *testing.T, k kind) *membership.Cluster { return entitytest.Config{Nodes: 2}.Start(t, k).Node() },
		"Host in memory mode": func(t *testing.T, k kind) *membership.Cluster {
			return clustertest.New(t, 2, entitytest.Host(k)).Node("n1")
		},
		"Host in store mode": func(t *testing.T, k kind) *membership.Cluster {
			k.Store = storetest.NewMemory()
			return clustertest.New(t, 2, entitytest.Host(k)).Node("n1")
		},
		"started by the test": func(t *testing.T, k kind) *membership.Cluster {
			k.Store = storetest.NewMemory()
			c := clustertest.New(t, 2)
			if _, err := k.Start(context.Background(), c.Node("n2")); err != nil {
				t.Fatal(err)
			}
			c.WaitAgree()
			return c.Node("n1")
		},
	}
	for name, setup := range setups {
		for _, where := range []string{"method", "view", "message", "alarm", "init", "timer"} {
			if name == "strict" && where == "timer" {
				continue // the entity is dormant after the call, so its timer never fires
			}
			t.Run(fmt.Sprintf("%s/%s", name, where), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					// Unlike the test's context, this one outlasts the nodes, so it cannot cancel the handler for them.
					ctx, cancel := context.WithCancel(context.Background())
					t.Cleanup(cancel)

					k, started := slowKind()
					node := setup(t, k)
					go beginSlow.Call(ctx, node, where, where)
					select {
					case <-started:
					case <-time.After(time.Minute):
						t.Error("the slow work did not begin")
					}
				})
			})
		}
	}
}
