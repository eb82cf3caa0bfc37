package outbox

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

const (
	// pollInterval is the time between polls of a store that has nothing due.
	pollInterval = 500 * time.Millisecond

	// returnPatience limits the wait of a drain for the return of leases.
	returnPatience = 2 * time.Second
)

// Store is the outbox of a host in store mode. The store's queue holds every message and alarm until
// it has taken effect. The sender of a message attempts it once, and after that any host of the
// receiving kind takes it from the queue.
type Store struct {
	dispatcher
	queue   store.Queue
	source  source
	storeID string
	router  *route.Router

	// unhosted holds the kinds without a host whose rows this host counts, each with the time of the
	// last warning. It is guarded by dispatcher.mu.
	unhosted map[string]time.Time
}

// A source takes rows from the store's queue: a [leaser] if the store allows it, or a [claimer].
type source interface {
	// takeDue starts the delivery of rows that are due, and takeScheduled that of the due alarms in the
	// Schedule. Both return when to call them again, or the zero time.
	takeDue() time.Time
	takeScheduled() time.Time

	// sent reports that the outbox has accepted new messages from its own entities.
	sent()

	// returnLocked gives up the row of a delivery that has ended, whether or not it has started.
	returnLocked(d *delivery)

	// droppedLocked reports that an operator is dropping a row, which this host may be delivering.
	droppedLocked(id string)

	// maintain keeps other hosts from taking the rows that this one holds, until it closes.
	maintain()

	// holdsRows reports whether the source has rows that it should return before the host closes.
	holdsRows() bool

	// kinds returns the kinds that have rows, if the store can tell.
	kinds(ctx context.Context) ([]string, error)
}

// NewStore returns the outbox for a store's queue. If the store offers no leases, they are nil.
func NewStore(c Config, q *store.QueueClient, leases store.Leases, p *Poller, storeID string) *Store {
	o := &Store{queue: q, storeID: storeID, router: c.Routes.Router(c.Kind), unhosted: make(map[string]time.Time)}
	o.init(c, o)
	if leases != nil {
		o.source = newLeaser(o, q, leases, p)
	} else {
		o.source = &claimer{Store: o}
	}
	return o
}

// Run implements [Outbox].
func (o *Store) Run() {
	go o.source.maintain()
	o.dispatcher.Run()
}

// Sent makes the first attempt to deliver messages that are committed to the store.
func (o *Store) Sent(messages []store.Message) {
	for _, m := range messages {
		if o.hasHost(m.Kind) {
			o.accept(&delivery{Message: m, pool: &o.outgoing})
			continue
		}
		o.noteUnhosted(m.Kind)
		if o.warnings.Allow(time.Second) {
			o.Log.Warn("entity message waits for a host that has this Store", "to", m.Kind, "key", m.Key, "method", m.Method, "id", m.ID)
		}
	}
	o.source.sent()
}

// Delivering implements [Outbox].
func (o *Store) Delivering() bool { return o.dispatcher.Delivering() || o.source.holdsRows() }

// AwaitReturns implements [Outbox]. The leases that remain expire by themselves.
func (o *Store) AwaitReturns(ctx context.Context) {
	o.awaitAttempts(ctx)
	ctx, cancel := context.WithTimeout(ctx, returnPatience)
	defer cancel()
	var backoff flow.Backoff
	for o.source.holdsRows() && backoff.Wait(ctx, flow.PollMax, nil) {
	}
}

// awaitAttempts waits for the deliveries in flight, because closing the node would cancel their handlers
// on other hosts. It leaves the rest of the drain's time for returning the leases.
func (o *Store) awaitAttempts(ctx context.Context) {
	limit := protocol.InvokeTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)-2*returnPatience)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var backoff flow.Backoff
	// Without a host, as when a whole cluster stops, a delivery only waits.
	for slices.ContainsFunc(o.kindsInFlight(), o.hasHost) && backoff.Wait(ctx, flow.PollMax, nil) {
	}
}

// kindsInFlight returns the kinds to which a delivery has started.
func (o *Store) kindsInFlight() (kinds []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, d := range o.accepted {
		if d.started() && !slices.Contains(kinds, d.Kind) {
			kinds = append(kinds, d.Kind)
		}
	}
	return kinds
}

// ready reports whether the host should take rows, which one that drains or is cut off should not.
func (o *Store) ready() bool {
	p := o.router.Placement()
	return p.Ring.Has(o.router.Cluster().ID()) && !p.Minority
}

// logQueueFailure logs the error of a statement on the queue, which may be nil. It is only a
// detail, because the host's monitor counts and reports these failures.
func (o *Store) logQueueFailure(err error) {
	if err != nil && o.Life.Err() == nil && o.warnings.Allow(backlogInterval) {
		o.Log.Debug("failed to claim messages and alarms", "err", err)
	}
}

func (o *Store) fireAlarms() time.Time { return o.source.takeScheduled() }

func (o *Store) poll() time.Time { return o.source.takeDue() }

func (o *Store) removedLocked(d *delivery) { o.source.returnLocked(d) }

// measure also counts the rows that no other host would.
func (o *Store) measure() (store.Backlog, error) {
	ctx, cancel := context.WithTimeout(o.Life, store.Timeout)
	defer cancel()
	b, err := o.queue.Backlog(ctx, o.Kind)
	if err == nil {
		o.addUnhosted(ctx, &b)
	}
	return b, err
}

// deliverMessage leaves it to the queue to repeat a message that has run: after a conflict it may be
// consumed already, and would fail every group that it joins.
func (o *Store) deliverMessage(ctx context.Context, d *delivery) error {
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	return o.invokeRow(ctx, &d.Message)
}

func (o *Store) messageFailed(d *delivery, took time.Duration, err error) {
	o.logFailure(d, err)
	o.mu.Lock()
	defer o.mu.Unlock()
	if errors.Is(err, protocol.ErrConflict) {
		// After a move, the receiver does not recognize copies of the messages that it has consumed,
		// and each fails a commit. Those that still exist are taken again. A leased row is no copy.
		mayBeCopy := func(other *delivery) bool { return !other.IsAlarm() && !other.lease.held() }
		for _, queued := range d.pool.take(d, mayBeCopy) {
			o.removeLocked(queued)
		}
	}
	o.finishLocked(d, took, err)
	o.removeLocked(d)
}

func (o *Store) alarmEnded(a *alarm) { o.Schedule.forget(a) }
