package claim_test

import (
	"context"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterluck/clusterluck/membership/clustertest"
	"github.com/clusterluck/clusterluck/membership/entity"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/claim"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/dispatch"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/policy"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A fakeQueue has a number of due messages, which it spreads over a number of keys.
type fakeQueue struct {
	store.Queue
	due, keys int
	claimed   int
}

func (q *fakeQueue) Claim(_ context.Context, kind string, limit int) (rows []store.Message, _ error) {
	for ; q.claimed < q.due && len(rows) < limit; q.claimed++ {
		key := strconv.Itoa(q.claimed % q.keys)
		rows = append(rows, store.Message{ID: strconv.Itoa(q.claimed), Kind: kind, Key: key, Method: "m", Attempts: 1})
	}
	return rows, nil
}

// stalled is a mode whose deliveries last until the test ends.
type stalled struct{ dispatch.Mode }

func (stalled) RemovedLocked(*dispatch.Delivery) {}

func (stalled) DeliverMessage(ctx context.Context, _ *dispatch.Delivery) error {
	<-ctx.Done()
	return nil
}

// newSource returns a source with capacity for 10 keys and 20 rows.
func newSource(t *testing.T, q *fakeQueue, paused bool) *claim.Source {
	// Only a node that hosts the kind claims its rows.
	node := clustertest.New(t, 1).Node("n1")
	kind := entity.Kind[int]{Name: "kind", Init: func(context.Context, *entity.Entity[int]) error { return nil }}
	host, err := entity.Start(t.Context(), node, kind)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { host.Close() })
	synctest.Wait()

	x := new(dispatch.Dispatcher)
	x.Init(dispatch.Config{
		Life: t.Context(), Kind: kind.Name, Log: slog.New(slog.DiscardHandler), Routes: route.NewRegistry(node),
		Schedule: dispatch.NewSchedule(), Limits: policy.Limits{MaxDeliveries: 10}, Paused: func() bool { return paused },
	}, stalled{})
	return claim.New(x, q)
}

func TestPaceOfClaims(t *testing.T) {
	const untilADeliveryEnds = -1
	for _, tt := range []struct {
		name    string
		queue   fakeQueue
		paused  bool
		claimed int
		wait    time.Duration
	}{
		{"empty queue", fakeQueue{}, false, 0, policy.PollInterval},
		{"paused kind", fakeQueue{due: 3, keys: 3}, true, 0, policy.PollInterval},
		{"rows are arriving", fakeQueue{due: 3, keys: 3}, false, 3, policy.PollInterval / 10},
		{"backlog of many keys", fakeQueue{due: 100, keys: 100}, false, 10, untilADeliveryEnds},
		{"backlog of one key exceeds its share in the second claim", fakeQueue{due: 100, keys: 1}, false, 10 + 9, 2 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			source := newSource(t, &tt.queue, tt.paused)
			var next time.Time
			for range 5 { // calls before the returned time must claim nothing
				next = source.TakeDue()
			}
			wait := time.Until(next)
			if next.IsZero() {
				wait = untilADeliveryEnds
			}
			if tt.queue.claimed != tt.claimed || wait != tt.wait {
				t.Errorf("%s: claimed %d rows and waits %v, want %d and %v", tt.name, tt.queue.claimed, wait, tt.claimed, tt.wait)
			}
		})
	}
}
