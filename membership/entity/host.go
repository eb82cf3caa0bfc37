package entity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// Stats holds the counts of one host. They also appear in the node's metrics.
type Stats = membership.EntityStats

// A Host runs the entities of one kind that its node owns. Create one with [Start]. It is
// safe for concurrent use.
type Host struct {
	options
	cluster  *membership.Cluster
	client   *Client
	station  *station
	self     string
	instance string // distinguishes this host from earlier ones on the same node ID; see newInstance
	log      *slog.Logger
	server   *genserver.Server
	started  time.Time
	life     context.Context
	closed   chan struct{} // closed when the host has released its states
	code     code
	storeID  string      // of tx
	courier  *courier    // nil without handlers
	alarms   *alarmQueue // nil without alarms

	calls       atomic.Uint64 // a logical clock that orders activations by last use
	commits     atomic.Uint64 // for Stats
	nextWarning atomic.Int64  // the time before which warnFailure is silent
	waiting     waiters
	profile     profile
	stopping    atomic.Bool // the program has called Drain
	announcing  sync.Mutex  // held while the host's metadata key changes

	statsMu   sync.Mutex
	published Stats

	mu      sync.Mutex // see lock and unlock
	stats   Stats
	view    *view
	viewCtx context.Context // done when view.id changes
	endView context.CancelFunc
	changed chan struct{} // closed and replaced when a waiting activation may proceed
	resumes int           // counts the drains that were undone

	table
	mover     mover
	settler   settler
	surveyor  surveyor
	failover  failover
	migration migration
	losses    losses
}

// code is the part of a host that knows the state's type. Its methods run user code, so
// Host.mu must not be held.
type code interface {
	// init starts the entity of a.
	init(ctx context.Context, s *genserver.Server, a *activation) error

	// merge applies Kind.Merge to two encoded states. It returns nil without Kind.Merge.
	merge(key string, here, arrived []byte) ([]byte, error)

	// alarmOf returns the alarm of an encoded state; see alarmTime.
	alarmOf(key string, state []byte) int64
}

// A program implements code for a kind whose state has type S.
type program[S any] struct {
	host   *Host
	kind   Kind[S]
	alarms []Handler[S] // those of kind.Handlers
}

// Start makes the node a host of kind k. It waits for [membership.Cluster.WaitConverged]
// and then announces the host in the node's metadata, which uses about 40 bytes plus the
// kind's name. The other hosts then hand over the entities that this one owns. Once the metadata
// is full, the node packs its announcements into 12 bytes each, for at least 64 kinds. Nodes of the
// first release with entities cannot read that form.
//
// The context limits only Start itself. The host runs until the node closes or
// [Host.Close] is called. The error wraps [transport.ErrNameTaken] if the node already hosts
// the kind. It wraps [ErrConfig] if k is invalid, or lacks the Store that another host has. Hosts
// of a kind with Handlers check that they use the same one. On a client it wraps
// [membership.ErrClient].
func Start[S any](ctx context.Context, c *membership.Cluster, k Kind[S]) (*Host, error) {
	k.Handlers = slices.Clone(k.Handlers)
	p := &program[S]{kind: k}
	o, err := k.options()
	if err == nil {
		p.alarms, err = checkHandlers(k.Name, k.Handlers)
	}
	if err == nil && c.State().Client {
		err = membership.ErrClient
	}
	if err != nil {
		return nil, fmt.Errorf("entity: start %q: %w", k.Name, err)
	}
	h := &Host{
		options: o, cluster: c, client: NewClient(context.Background(), c, k.Name), self: c.ID(),
		log: c.Logger().With("kind", k.Name), started: time.Now(),
		closed: make(chan struct{}), changed: make(chan struct{}), table: newTable(),
	}
	h.stats = Stats{Kind: k.Name, Store: o.store != nil}
	h.published = h.stats
	h.code, p.host = p, h
	if len(k.Handlers) > 0 {
		h.courier = newCourier(h)
	}
	if len(p.alarms) > 0 {
		h.alarms = newAlarmQueue(h.courier.wake)
	}
	h.mover, h.settler, h.failover = newMover(h), newSettler(h), newFailover(h)
	h.surveyor.host = h
	h.migration, h.losses = migration{host: h, unmarked: make(map[string]bool)}, losses{host: h}
	if err := h.start(ctx); err != nil {
		return nil, fmt.Errorf("entity: start %q: %w", k.Name, err)
	}
	return h, nil
}

func (h *Host) start(ctx context.Context) (err error) {
	if h.tx != nil {
		if h.storeID, err = identify(ctx, h.tx); err != nil {
			return err
		}
	}
	if h.station, err = stationOf(h.cluster); err != nil {
		return err
	}
	h.instance = h.station.newInstance(h.store != nil, h.storeID)
	var end context.CancelFunc
	h.life, end = context.WithCancel(context.Background())
	h.view = h.client.current().view
	h.viewCtx, h.endView = context.WithCancel(h.life)
	h.server, err = genserver.Start(h.cluster.Kernel(), hostName(h.name), func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, activateEvent, h.handleActivate)
		genserver.Handle(s, handoffEvent, h.mover.handleHandoff)
		genserver.Handle(s, statusEvent, h.settler.handleStatus)
		genserver.HandleStream(s, scanEvent, h.handleScan)
		return nil
	})
	if err != nil {
		end()
		return err
	}
	h.station.setHost(h.name, h)
	go h.run(end, h.cluster.RegisterEntityHost(membership.EntityHost{Stats: h.Stats, Drain: h.drain, Resume: h.resume, Awaits: h.awaits}))
	if err := h.join(ctx); err != nil {
		h.Close()
		return err
	}
	for key := range h.pinned {
		go h.keepActive(key)
	}
	go h.settler.run()
	if h.courier != nil {
		go h.courier.run()
	}
	if h.store == nil && h.expire > 0 {
		go h.keepExpiring()
	}
	return nil
}

// join announces the host once the node knows the cluster.
func (h *Host) join(ctx context.Context) error {
	if err := h.cluster.WaitConverged(ctx); err != nil {
		return err
	}
	if err := h.announce(ctx); err != nil || h.tx == nil {
		return err
	}
	// A host with another store may have started at the same time.
	if err := h.cluster.WaitConverged(ctx); err != nil {
		return err
	}
	h.lock()
	defer h.unlock()
	return h.migration.checkPeers()
}

func (h *Host) announce(ctx context.Context) error {
	h.announcing.Lock()
	defer h.announcing.Unlock()
	h.lock()
	err := h.migration.checkPeers()
	h.failover.start()
	draining := h.stats.Draining // an operator was quicker
	h.unlock()
	if err != nil || draining {
		return err
	}
	return h.station.announce(ctx, h.name, h.instance)
}

// run follows the membership until the host server or the node ends, and then shuts the
// host down.
func (h *Host) run(end, unregister func()) {
	defer close(h.closed)
	defer unregister()
	for h.life.Err() == nil {
		h.lock()
		outdated := h.view.outdated
		h.unlock()
		select {
		case <-outdated:
		case <-h.server.Done():
			end()
		case <-h.cluster.Kernel().Done():
			end()
		}
	}
	h.discardAll()

	h.announcing.Lock()
	defer h.announcing.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), h.cluster.Kernel().CallTimeout())
	defer cancel()
	select {
	case <-h.cluster.Kernel().Done(): // after Kernel.Abort, the node must vanish as in a crash
	default:
		h.station.withdraw(ctx, h)
	}
	h.server.Kill()
}

// discardAll kills the entities of a closing host, and reports the states that are lost.
func (h *Host) discardAll() {
	if n := h.courier.pending(); n > 0 {
		h.log.Warn("discarded entity messages", "count", n, "cause", causeClosed)
	}
	h.lock()
	h.replan()
	running := h.activations()
	h.unlock()
	for _, a := range running {
		h.kill(a)
	}
	h.lock()
	for len(h.mover.outboxes) > 0 { // their calls are canceled
		changed := h.changed
		h.unlock()
		<-changed
		h.lock()
	}
	h.unlock()
	h.losses.report()
}

// Close stops the host without closing its node, which may then start the kind again. It
// discards the states that the host still holds, so call [Host.Drain] first. Closing the
// node makes Close unnecessary.
func (h *Host) Close() {
	h.server.Kill()
	<-h.closed
}

// Client returns a client for the host's kind, which works until the node closes.
func (h *Host) Client() *Client { return h.client }

// Server returns the server through which other nodes reach the host, for use as the
// result of a clustertest.StartFunc. The host closes when that server terminates.
func (h *Host) Server() *genserver.Server { return h.server }

// Stats returns the host's counts. It takes constant time.
func (h *Host) Stats() Stats {
	h.statsMu.Lock()
	s := h.published
	h.statsMu.Unlock()
	u := h.profile.totals()
	s.Commits, s.Calls, s.Busy, s.Slowest, s.Waiting = h.commits.Load(), u.calls, u.busy, u.slowest, u.waiting+h.waiting.len()
	s.Settling = s.Settling || s.Draining && h.courier.pending() > 0
	return s
}

// lock locks h.mu and brings the view up to date. Views that were current only between
// two calls are skipped, which is safe because the host never reported or used them.
func (h *Host) lock() {
	h.mu.Lock()
	old, v := h.view, h.client.current().view
	if v == old {
		return
	}
	h.view = v
	h.failover.follow(old)
	if v.minority && !old.minority {
		for _, a := range h.activations() {
			h.evacuate(a)
		}
	}
	if v.id == old.id && v.alone == old.alone && v.out == old.out {
		return
	}
	h.endView()
	h.viewCtx, h.endView = context.WithCancel(h.life)
	h.settler.follow(old)
	h.migration.follow(old)
	if !v.out {
		h.losses.abandoned = 0
	}
	if v.ring != old.ring || v.out {
		h.replan()
	}
	h.broadcast()
}

// unlock publishes the counts and unlocks h.mu.
func (h *Host) unlock() {
	h.stats.Dormant = len(h.records) - h.stats.Active - h.stats.Moving
	h.stats.Settling = len(h.records) != h.held[h.self] || h.failover.waiting() ||
		len(h.settler.settled) != 1 && !h.migration.complete && h.view.ring.Has(h.self)
	h.statsMu.Lock()
	h.published = h.stats
	h.statsMu.Unlock()
	h.mu.Unlock()
}

// count increments a counter of h.stats.
func (h *Host) count(counter *uint64) {
	h.lock()
	defer h.unlock()
	*counter++
}

// warnFailure logs the failure of a call to another host, at most once a minute. It omits
// the failures that are normal while members come and go.
func (h *Host) warnFailure(peer string, err error) {
	if retryable(err) || unreachable(err) || errors.Is(err, transport.ErrCanceled) || errors.Is(err, transport.ErrClosed) {
		return
	}
	if h.mayLog(&h.nextWarning, time.Minute) {
		h.log.Warn("call to another entity host failed; moves and new keys wait for it", "peer", peer, "err", err)
	}
}

// mayLog reports true at most once per interval. The time of the next such report is in next.
func (h *Host) mayLog(next *atomic.Int64, interval time.Duration) bool {
	now, at := h.now(), next.Load()
	return int64(now) >= at && next.CompareAndSwap(at, int64(now+interval))
}

// broadcast wakes the goroutines that wait for h.changed. h.mu must be held.
func (h *Host) broadcast() {
	close(h.changed)
	h.changed = make(chan struct{})
}

// now returns the host's monotonic time.
func (h *Host) now() time.Duration { return time.Since(h.started) }
