package outbox

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/dispatch"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/scheduler"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// Store is the outbox of a host in store mode. The store's queue holds every message and alarm until it has
// taken effect, and the scheduler at the owner of its key runs it.
type Store struct {
	dispatch.Config
	*dispatch.Reporter
	*scheduler.Scheduler

	router   *route.Router // of the host's kind
	queue    *queue.Queue
	client   *store.QueueClient
	storeID  string
	warnings flow.Throttle

	// unhosted holds the kinds without a host whose rows this host counts, each with the time of the
	// last warning.
	mu       sync.Mutex
	unhosted map[string]time.Time
}

// NewStore returns the outbox for a store's queue. It supplies the Reporter of c.
func NewStore(c scheduler.Config, client *store.QueueClient) *Store {
	c.Reporter = dispatch.NewReporter(c.Config)
	return &Store{
		Config: c.Config, Reporter: c.Reporter, Scheduler: scheduler.New(c),
		router: c.Routes.Router(c.Kind), queue: c.Queue, client: client, storeID: c.StoreID, unhosted: make(map[string]time.Time),
	}
}

// Run implements [Outbox].
func (o *Store) Run() {
	go o.MeasureBacklog(o.measure)
	o.Scheduler.Run()
}

// Sent passes messages that are committed to the store to the owners of their keys.
func (o *Store) Sent(messages []store.Message) {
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
		o.noteUnhosted(m.Kind)
		if errors.Is(cause, protocol.ErrNoHost) && o.router.Cluster().State().Registered {
			continue // its replicas may be separated or restarting, and a row that waits for long is reported
		}
		if o.warnings.Allow(time.Second) {
			o.Log.Warn("entity message waits for a host that has this Store",
				"to", m.Kind, "key", m.Key, "method", m.Method, "id", m.ID, "cause", cause)
		}
	}
}

// measure also counts the rows that no other host would.
func (o *Store) measure() (store.Backlog, error) {
	ctx, cancel := context.WithTimeout(o.Life, o.StoreTimeout)
	defer cancel()
	b, err := o.queue.Measure(ctx)
	if err == nil {
		o.AddWaits(&b)
		o.addUnhosted(ctx, &b)
	}
	return b, err
}
