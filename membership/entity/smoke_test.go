package entity_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

func TestStatesSurviveADrain(t *testing.T) {
	for _, store := range []entity.Store{nil, storetest.NewMemory()} {
		synctest.Test(t, func(t *testing.T) {
			kind := entity.Kind[int]{Name: "n", Store: store, Init: func(_ context.Context, e *entity.Entity[int]) error {
				entity.Update(e, "add", func(_ context.Context, n *int, by int) (int, error) { *n += by; return *n, nil })
				return nil
			}}
			hosts := map[string]*entity.Host{}
			c := clustertest.New(t, 3, func(c *membership.Cluster) (*genserver.Server, error) {
				h, err := entity.Start(t.Context(), c, kind)
				if err != nil {
					return nil, err
				}
				hosts[c.ID()] = h
				return h.Server(), nil
			})
			for round, id := range []string{"n2", "n3", "n2"} {
				for i := range 50 {
					if got, err := entity.Call[int](t.Context(), hosts["n1"].Client(), strconv.Itoa(i), "add", 1); got != round+1 || err != nil {
						t.Fatalf("key %d = %d, %v, want %d", i, got, err, round+1)
					}
				}
				if err := hosts[id].Drain(t.Context()); err != nil {
					t.Fatal(err)
				}
				c.Node(id).Close()
				c.Restart(id)
			}
		})
	}
}
