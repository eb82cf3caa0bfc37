package entity

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/admin"
	"github.com/clusterluck/clusterluck/membership/entity/internal/commit"
	"github.com/clusterluck/clusterluck/membership/entity/internal/compat"
	"github.com/clusterluck/clusterluck/membership/entity/internal/handoff"
	"github.com/clusterluck/clusterluck/membership/entity/internal/health"
	"github.com/clusterluck/clusterluck/membership/entity/internal/keys"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/delivery"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/memory"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/queue"
	"github.com/clusterluck/clusterluck/membership/entity/internal/outbox/scheduler"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// A mode supplies the parts of a host in which memory mode and store mode differ.
type mode interface {
	// instance returns the identity that the host announces.
	instance(a *route.Announcer) protocol.Instance

	// storeID returns the ID of the store that holds the host's messages, or "" if there is none.
	storeID() string

	// format returns the format of that store, or nil.
	format() *store.Format

	// requests returns the table of request IDs of that store, or nil.
	requests() *store.Requests

	// parts creates the parts. It is called once.
	parts(t *keys.Table, p code, deliveries delivery.Config) modeParts

	// checker creates the part that checks the host's store. It is called once.
	checker(h health.Host) health.Checker

	// ownRecords returns the backend of store.OwnKind for a kind with handlers in store mode, or nil.
	ownRecords() store.Backend

	// addStats adds the statistics that only this mode has.
	addStats(s *Stats)
}

type modeParts struct {
	commits     commit.Mode
	outbox      outbox.Outbox
	scheduler   outbox.Scheduler
	messages    handoff.Messages
	destination handoff.Destination
	states      admin.States
}

// newMode chooses the mode of a kind.
func newMode(ctx context.Context, o options, n *node, log *slog.Logger) (mode, error) {
	if o.store.Store == nil {
		return memoryMode{}, nil
	}
	return newStoreMode(ctx, o, n, log)
}

// newStoreMode opens the store of a kind. It starts no background work.
func newStoreMode(ctx context.Context, o options, n *node, log *slog.Logger) (*storeMode, error) {
	m := &storeMode{value: o.store.Store, pollers: &n.pollers, keepRequests: o.keepRequests}
	m.pages = storePages{o.store, o.name}
	timed := func(b store.Backend) store.Backend { return store.WithTimeout(b, o.storeTimeout) }
	if !o.hasHandlers { // it needs no queue
		own := &store.OptionalRecords{Backend: timed(swapBackend{o.store, store.OwnKind})}
		m.client = newStoreClient(o.store, timed(swapBackend{o.store, o.name}))
		if o.store.bulk.err == nil { // another store may reject OwnKind
			if err := store.CheckUsable(ctx, own.Backend); err != nil {
				return nil, err
			}
			m.client.Fence.WatchID(own.Backend, "")
		}
		m.checked = health.StoreAccess{Client: m.client, Identity: own, Records: own, Optional: own}
		m.newOutbox = idleOutbox
		return m, nil
	}
	identity := timed(swapBackend{o.store, store.OwnKind})
	id, err := store.Identify(ctx, identity)
	if err != nil {
		return nil, err
	}
	m.storedFormat, err = store.LoadFormat(ctx, identity)
	if err != nil {
		return nil, err
	}
	if err := enableDocuments(ctx, o); err != nil {
		return nil, err
	}
	m.id = id
	m.client = newStoreClient(o.store, timed(txBackend{o.store, o.name}))
	m.client.Fence.WatchID(identity, id)
	var wrapper store.Locator
	if o.store.table == nil {
		wrapper = compat.Locator(o.store.tx.impl.Fetch)
	}
	m.requestTable = store.NewRequests(o.store.requests, wrapper, m.client, m.storedFormat)
	records := timed(txBackend{o.store, store.OwnKind})
	if err := o.store.checkLeases(ctx, records); err != nil {
		return nil, err
	}
	if o.store.leases.err != nil && o.maxAttempts > 0 {
		return nil, fmt.Errorf("%w: MaxAttempts needs a LeaseStore, but Store is a %T, which is none or has failed the check of its leases",
			ErrConfig, m.value)
	}
	q := newQueue(o.store)
	m.queue = store.NewQueueClient(q, m.client, o.name)
	m.checked = health.StoreAccess{Client: m.client, Identity: identity, Records: records, Queue: q}
	m.rows, err = m.openQueue(ctx, o, log)
	if err != nil {
		return nil, err
	}
	m.newOutbox = func(deliveries delivery.Config, p *queue.Poller) storeOutbox {
		c := scheduler.Config{Config: deliveries, Queue: m.rows, Poller: p, Turnstile: &n.suspects, Outcomes: m.client.Outcomes, StoreID: id}
		if o.store.admin.err == nil {
			c.Drop = m.queue.Drop
		}
		out := outbox.NewInStore(c, m.queue, records)
		store.Listen(c.Life, m.value, o.name, out.Wake)
		return storeOutbox{out, out, out.Sent}
	}
	return m, nil
}

// openQueue opens the stored queue of a kind with handlers.
func (m *storeMode) openQueue(ctx context.Context, o options, log *slog.Logger) (*queue.Queue, error) {
	c := queue.Config{Kind: o.name, Log: log, Timeout: o.storeTimeout, Client: m.queue, Table: o.store.table, Lacks: o.store.warning()}
	if o.store.leases.err == nil {
		c.Leases = leases{o.store.leases.impl}
	}
	return compat.OpenQueue(ctx, c, compat.ErrorLog{Records: m.checked.Records, Client: m.client})
}

// newStoreClient returns a client of b, which is a backend of s.
func newStoreClient(s *capabilities, b store.Backend) *store.Client {
	c := store.NewClient(b)
	if s.reconnector != nil {
		c.Fence.WatchReconnects(s.reconnector.Reconnects)
	}
	return c
}

type memoryMode struct{}

func (memoryMode) instance(a *route.Announcer) protocol.Instance {
	return a.NewInstance(protocol.Memory, "")
}

func (memoryMode) storeID() string { return "" }

func (memoryMode) format() *store.Format { return nil }

func (memoryMode) requests() *store.Requests { return nil }

func (memoryMode) parts(t *keys.Table, p code, deliveries delivery.Config) modeParts {
	out := memory.New(deliveries)
	return modeParts{
		commits:     &commit.InMemory{Alarms: deliveries.Schedule, Send: out.Send},
		outbox:      out,
		scheduler:   outbox.NoScheduler{},
		messages:    out,
		destination: handoff.InMemory{Table: t, Program: p, Log: deliveries.Log},
		states:      admin.InMemory{},
	}
}

func (memoryMode) checker(health.Host) health.Checker { return health.None{} }

func (memoryMode) ownRecords() store.Backend { return nil }

func (memoryMode) addStats(*Stats) {}

type storeMode struct {
	value     Store // as the kind has it
	pages     storePages
	pollers   *queue.Pollers
	client    *store.Client
	queue     *store.QueueClient // nil for a kind without handlers
	rows      *queue.Queue       // nil for a kind without handlers
	checked   health.StoreAccess
	id        string // of the store; empty for a kind without handlers
	newOutbox func(delivery.Config, *queue.Poller) storeOutbox
	commits   *commit.InStore
	monitor   *health.Monitor

	keepRequests time.Duration
	requestTable *store.Requests // nil for a kind without handlers
	storedFormat *store.Format   // nil for a kind without handlers
}

// A storeOutbox holds the roles of the outbox in store mode.
type storeOutbox struct {
	outbox    outbox.Outbox
	scheduler outbox.Scheduler
	sent      func([]store.Message)
}

// idleOutbox returns the outbox of a kind that has neither messages nor alarms.
func idleOutbox(c delivery.Config, _ *queue.Poller) storeOutbox {
	return storeOutbox{memory.New(c), outbox.NoScheduler{}, func([]store.Message) {}}
}

func (m *storeMode) instance(a *route.Announcer) protocol.Instance {
	return a.NewInstance(protocol.Stored, m.id)
}

func (m *storeMode) format() *store.Format { return m.storedFormat }

func (m *storeMode) requests() *store.Requests { return m.requestTable }

func (m *storeMode) storeID() string { return m.id }

func (m *storeMode) parts(t *keys.Table, p code, deliveries delivery.Config) modeParts {
	// A kind without handlers joins too, because the polls of other kinds save it its probes.
	poller := m.pollers.Join(deliveries.Life, m.value, m.client)
	own := m.newOutbox(deliveries, poller)
	out := outbox.NewAdopting(own.outbox, deliveries)
	sharing := &sharingDetector{cluster: deliveries.Routes.Router(deliveries.Kind).Cluster(), log: deliveries.Log}
	m.commits = &commit.InStore{
		Life: deliveries.Life, Kind: deliveries.Kind, Client: m.client, StoreID: m.id,
		KeepRequests: m.keepRequests, Requests: m.requestTable,
		Alarms: deliveries.Schedule, MaxHeld: deliveries.MaxQueue, MayCreate: t.MayCreate, Sent: own.sent,
		Conflicted: sharing.noteConflict,
		Epoch: func() context.Context {
			epoch, _ := t.Current()
			return epoch.Context
		},
	}
	return modeParts{
		commits:     m.commits,
		outbox:      out,
		scheduler:   own.scheduler,
		messages:    out.Adopted,
		destination: handoff.InStore{Life: deliveries.Life, Store: m.client, Table: t, Program: p, Log: deliveries.Log},
		states:      admin.InStore{Store: m.client, Table: t, Pages: m.pages, Requests: m.requestTable},
	}
}

func (m *storeMode) checker(h health.Host) health.Checker {
	m.monitor = health.NewMonitor(h, m.checked)
	return m.monitor
}

func (m *storeMode) ownRecords() store.Backend {
	if m.queue == nil {
		return nil
	}
	return m.checked.Records
}

func (m *storeMode) addStats(s *Stats) {
	s.Store = true
	s.StoreFormat = m.storedFormat.Name()
	s.NoRequestTable = m.requestTable.Missing()
	s.Commits = m.client.Commits()
	s.Conflicts = m.commits.Conflicts()

	status := m.monitor.Status()
	s.StoreFault = status.Fault
	s.Withdrawn = status.Withdrawn
	s.StoreErrors, _ = m.client.Outcomes.Failures()
	s.StoreClockOffset = m.client.Clock.Offset()
	s.BacklogUnknown = m.queue != nil && m.queue.BacklogStale()
	if s.BacklogUnknown {
		s.Messages, s.OldestMessage, s.LateAlarms, s.OldestAlarm, s.Parked = 0, 0, 0, 0, 0
	}
}
