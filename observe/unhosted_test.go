package observe_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/storetest"
	"github.com/clusterluck/clusterluck/observe"
)

func TestQueueOfAKindWithoutAHostHasItsOwnSeries(t *testing.T) {
	withCluster(t, func(t *testing.T, web, worker *membership.Cluster) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		store := storetest.NewMemory()
		start := func(n *membership.Cluster, m entity.Method[int, int]) *entity.Host {
			h, err := entity.Start(t.Context(), n, entity.Kind[int]{Name: m.Kind, Store: store, MaxAttempts: 1, Handlers: []entity.Handler[int]{
				entity.Handle(m, func(context.Context, *entity.Tx[int], int) (int, error) { return 0, errors.New("declined") }),
			}})
			must(err)
			return h
		}
		collect := entity.Method[int, int]{Kind: "payment", Name: "collect"}
		start(web, entity.Method[int, int]{Kind: "order", Name: "place"})
		payments := start(worker, collect)
		must(collect.Enqueue(t.Context(), store, "parked", 0))
		elapse(10 * time.Second)
		payments.Close()
		must(collect.Enqueue(t.Context(), store, "waiting", 0))
		must(entity.StoreAdmin{Store: store}.Pause(t.Context(), "payment"))
		remind := entity.Method[int, int]{Kind: "reminder", Name: "send"} // its only row is not due
		must(remind.EnqueueAt(t.Context(), store, "delayed", 0, time.Now().Add(time.Hour)))
		must(entity.StoreAdmin{Store: store}.Pause(t.Context(), "reminder"))

		elapse(30 * time.Second)
		scrape(t, observe.NewCollector(web)).check(t, samples{
			"entity_parked{kind=payment}": 1, "entity_messages{kind=payment}": 1, "entity_paused{kind=payment}": 1,
			"entity_parked{kind=order}": 0, "entity_messages{kind=order}": 0, "entity_paused{kind=order}": 0,
			"entity_messages{kind=reminder}": 0, "entity_paused{kind=reminder}": 1,
		})

		start(worker, collect)
		elapse(30 * time.Second)
		if _, stale := scrape(t, observe.NewCollector(web))["entity_parked{kind=payment}"]; stale {
			t.Error("the web node still reports the kind, although that has a host again")
		}
	})
}

// elapse advances the fake clock, and lets all goroutines react. It panics outside a bubble.
func elapse(d time.Duration) {
	synctest.Sleep(d)
}
