package outbox

import (
	"context"
	"errors"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/delivery"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/scheduler"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/membership/internal/sibling"
)

// InStore is the outbox of a host in store mode. The store's queue holds every message and alarm until it has
// taken effect, and the scheduler at the owner of its key runs it.
type InStore struct {
	delivery.Config
	*delivery.Reporter
	*scheduler.Scheduler

	router   *route.Router // of the host's kind
	queue    *queue.Queue
	client   *store.QueueClient
	records  store.Backend // of store.OwnKind
	storeID  string
	warnings flow.Throttle
	unhosted unhostedKinds
}

// NewInStore returns the outbox for a store's queue. It supplies the Reporter of c.
func NewInStore(c scheduler.Config, client *store.QueueClient, records store.Backend) *InStore {
	c.Reporter = delivery.NewReporter(c.Config)
	return &InStore{
		Config: c.Config, Reporter: c.Reporter, Scheduler: scheduler.New(c),
		router: c.Routes.Router(c.Kind), queue: c.Queue, client: client, records: records, storeID: c.StoreID,
	}
}

// Run implements [Outbox].
func (o *InStore) Run() {
	go func() {
		o.MeasureBacklog(o.measure)
		sibling.Of(o.router.Cluster()).ReportUnhosted(o.Kind, nil)
	}()
	o.Scheduler.Run()
}

// Sent passes messages that are committed to the store to the owners of their keys.
func (o *InStore) Sent(messages []store.Message) {
	now := time.Now()
	for _, m := range messages {
		if m.Due.After(now) { // the owner takes a delayed message from the queue
			continue
		}
		p := o.Routes.Router(m.Kind).Placement()
		cause := p.CheckStore(o.storeID)
		if cause == nil {
			o.Scheduler.Sent(p, m)
			continue
		}
		if !o.queue.HasLeases() { // the store cannot list its kinds
			o.unhosted.add(m.Kind)
		}
		// A host may be restarting, or separated. Rows that keep waiting are logged when they are measured.
		if !errors.Is(cause, protocol.ErrNoHost) && o.warnings.Allow(time.Second) {
			o.Log.Warn("entity message waits for a host that has this Store",
				"to", m.Kind, "key", m.Key, "method", m.Method, "id", m.ID, "cause", cause)
		}
	}
}

// MeasureKind returns the statistics that a store has of any kind, without a host of it. Records is the
// backend of store.OwnKind.
func MeasureKind(ctx context.Context, q *queue.Queue, records store.Backend, kind string) (membership.EntityStats, error) {
	b, err := q.MeasureKind(ctx, kind)
	if err == nil && b.Messages > 0 {
		b.Undeliverable, err = q.CountUndeliverable(ctx, kind)
	}
	if err != nil {
		return membership.EntityStats{}, store.ReadError(err)
	}
	decision, err := store.ReadPause(ctx, records, kind)
	return membership.EntityStats{
		Kind: kind, Store: true, Paused: decision.Paused,
		Messages: b.Messages, OldestMessage: b.OldestMessage,
		LateAlarms: b.LateAlarms, OldestAlarm: b.OldestAlarm,
		Parked: b.Parked, Undeliverable: b.Undeliverable,
	}, err
}

// measure returns the backlog of the host's kind, and reports those of the kinds without a host.
func (o *InStore) measure() (store.Backlog, error) {
	ctx, cancel := context.WithTimeout(o.Life, o.StoreTimeout)
	defer cancel()
	b, err := o.queue.Measure(ctx)
	if err != nil {
		sibling.Of(o.router.Cluster()).ReportUnhosted(o.Kind, nil) // the last counts would be mistaken for current ones
		return b, err
	}
	o.AddWaits(&b)
	sibling.Of(o.router.Cluster()).ReportUnhosted(o.Kind, o.measureUnhosted(ctx))
	return b, nil
}
