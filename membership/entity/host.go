package entity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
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
	self     string
	instance string // random; distinguishes this host from earlier ones on the same node ID
	log      *slog.Logger
	server   *genserver.Server
	started  time.Time
	life     context.Context
	closed   chan struct{} // closed when the host has released its states

	// These functions know the state's type, and run user code.
	initEntity  func(ctx context.Context, s *genserver.Server, a *activation) error
	mergeStates func(here, arrived []byte) ([]byte, error) // nil without Kind.Merge

	calls       atomic.Uint64 // a logical clock that orders activations by last use
	nextWarning atomic.Int64  // the time before which warnFailure is silent
	waiting     atomic.Int64  // calls in handleActivate

	statsMu   sync.Mutex
	published Stats

	mu         sync.Mutex // see lock and unlock
	stats      Stats
	view       *view
	generation uint64          // counts the changes of view.id and of drained
	viewCtx    context.Context // done when view.id changes
	endView    context.CancelFunc
	changed    chan struct{} // closed and replaced when a waiting activation may proceed

	records    map[string]*record
	held       map[string]int                // the number of records, by owner in view
	duplicates map[string][]string           // arrived states that are not merged yet, by key
	evacuating map[*activation]time.Duration // since when each has been told to stop
	abandoned  int                           // states discarded since the node has been out
	lru        lru
	servers    int // activations that count toward maxActive

	outboxes map[string]*outbox  // by owner
	receipts map[string]*receipt // by sender instance
	batches  uint64              // the number of the last batch

	// settled holds the ring at the last settlement and every ring since. The host may
	// create a key that it owns in all of them. See settle.go.
	settled []*hashring.Snapshot
	// unsettled, if not nil, holds the only keys that the host may not create in this view.
	unsettled map[string]bool
	drained   map[string]string // the last instance of each node that has drained
}

// Start makes the node a host of kind k. It waits for [membership.Cluster.WaitConverged]
// and then announces the host in the node's metadata, which uses about 40 bytes plus the
// kind's name. The other hosts then hand over the entities that this one owns.
//
// The context limits only Start itself. The host runs until the node closes or
// [Host.Close] is called. The error wraps [ErrConfig] if k is invalid, and
// [transport.ErrNameTaken] if the node already hosts the kind.
func Start[S any](ctx context.Context, c *membership.Cluster, k Kind[S]) (*Host, error) {
	o, err := k.options()
	if err != nil {
		return nil, fmt.Errorf("entity: start %q: %w", k.Name, err)
	}
	h := &Host{
		options: o, cluster: c, client: NewClient(context.Background(), c, k.Name), self: c.ID(),
		instance: strconv.FormatUint(rand.Uint64(), 36), log: c.Logger().With("kind", k.Name), started: time.Now(),
		closed: make(chan struct{}), changed: make(chan struct{}), stats: Stats{Kind: k.Name}, published: Stats{Kind: k.Name},
		records: make(map[string]*record), held: make(map[string]int), duplicates: make(map[string][]string),
		evacuating: make(map[*activation]time.Duration),
		outboxes:   make(map[string]*outbox), receipts: make(map[string]*receipt), drained: make(map[string]string),
	}
	h.initEntity = func(ctx context.Context, s *genserver.Server, a *activation) error {
		return initEntity(ctx, s, a, k.Init)
	}
	if k.Merge != nil {
		h.mergeStates = func(here, arrived []byte) ([]byte, error) { return mergeStates(h, k.Merge, here, arrived) }
	}
	if err := h.start(ctx); err != nil {
		return nil, fmt.Errorf("entity: start %q: %w", k.Name, err)
	}
	return h, nil
}

func (h *Host) start(ctx context.Context) (err error) {
	var end context.CancelFunc
	h.life, end = context.WithCancel(context.Background())
	h.view = h.client.current().view
	h.viewCtx, h.endView = context.WithCancel(h.life)
	h.server, err = genserver.Start(h.cluster.Kernel(), hostName(h.name), func(_ context.Context, s *genserver.Server) error {
		genserver.Handle(s, activateEvent, h.handleActivate)
		genserver.Handle(s, handoffEvent, h.handleHandoff)
		genserver.Handle(s, statusEvent, h.handleStatus)
		return nil
	})
	if err != nil {
		end()
		return err
	}
	go h.run(end, h.cluster.ReportEntities(h.Stats))
	if err = h.cluster.WaitConverged(ctx); err == nil {
		err = h.cluster.SetMetaKey(ctx, metaKey(h.name), h.instance)
	}
	if err != nil {
		h.Close()
		return err
	}
	for key := range h.pinned {
		go h.keepActive(key)
	}
	if h.store == nil {
		go h.keepSettled()
		if h.expire > 0 {
			go h.keepExpiring()
		}
	}
	return nil
}

// run follows the membership until the host server or the node ends, and then shuts the
// host down.
func (h *Host) run(end, unreport func()) {
	defer close(h.closed)
	defer unreport()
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
	var running []*activation
	h.lock()
	h.replan()
	for _, r := range h.records {
		if r.active != nil {
			running = append(running, r.active)
		}
	}
	h.unlock()
	for _, a := range running {
		h.kill(a)
	}
	// The announcement may still be on its way if Start was canceled.
	m, _ := h.cluster.Member(h.self)
	if announced := m.Meta[metaKey(h.name)]; announced == h.instance || announced == "" {
		ctx, cancel := context.WithTimeout(context.Background(), h.cluster.Kernel().CallTimeout())
		defer cancel()
		_ = h.cluster.SetMetaKey(ctx, metaKey(h.name), "") // fails only if the node is closing
	}
	h.server.Kill()
}

// Drain hands all entities over to the other hosts, and keeps this host from getting new
// ones. Call it before [membership.Cluster.Close] or [membership.Cluster.Leave]. It
// returns once the host holds nothing, and the other hosts have the same view and no
// handoff open to it. The node can still call entities afterward. A node that hosts several
// kinds should drain them concurrently.
//
// If ctx ends first, the error counts the remaining states, and the handoff continues in
// the background. If no other host is ready, as when all hosts drain at once, Drain waits
// for one to start, and its error also wraps [ErrNoHost]; a standalone node returns that
// error without waiting. If the node has left or was removed while it held states, they
// are lost and the error wraps [membership.ErrOut].
func (h *Host) Drain(ctx context.Context) error {
	err := transport.ErrClosed
	if h.life.Err() == nil {
		err = h.cluster.SetMetaKey(ctx, metaKey(h.name), "")
	}
	for b := backoff(0); err == nil; {
		h.lock()
		v, viewCtx, changed, empty, abandoned := h.view, h.viewCtx, h.changed, len(h.records) == 0, h.abandoned
		stranded := v.alone && !empty && h.stats.Active+h.stats.Moving == 0
		h.unlock()
		if h.life.Err() != nil {
			err = transport.ErrClosed
		} else if stranded {
			err = errors.New("the node is standalone")
		} else if empty && abandoned > 0 {
			return fmt.Errorf("entity: drain %q: %s discarded: %w", h.name, countStates(abandoned), membership.ErrOut)
		} else if empty && !v.ring.Has(h.self) && h.released(ctx, viewCtx, v) {
			return nil
		} else if !b.wait(ctx, pollMax, changed) {
			err = context.Cause(ctx)
		}
	}
	h.lock()
	defer h.unlock()
	if len(h.records) > 0 && h.view.ring.Len() == 0 {
		err = fmt.Errorf("%w: %w", ErrNoHost, err)
	}
	return fmt.Errorf("entity: drain %q: %s left: %w", h.name, countStates(len(h.records)), err)
}

func countStates(n int) string {
	if n == 1 {
		return "1 state"
	}
	return fmt.Sprintf("%d states", n)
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
	defer h.statsMu.Unlock()
	return h.published
}

// lock locks h.mu and brings the view up to date. Views that were current only between
// two calls are skipped, which is safe because the host never reported or used them.
func (h *Host) lock() {
	h.mu.Lock()
	old, v := h.view, h.client.current().view
	h.view = v
	if v.id == old.id && v.alone == old.alone && v.out == old.out {
		return
	}
	h.generation++
	h.endView()
	h.viewCtx, h.endView = context.WithCancel(h.life)
	h.shrinkSettled(old)
	if !v.out {
		h.abandoned = 0
	}
	if v.ring != old.ring || v.out {
		h.replan()
	}
	h.broadcast()
}

// unlock publishes the counts and unlocks h.mu.
func (h *Host) unlock() {
	h.stats.Dormant = len(h.records) - h.stats.Active - h.stats.Moving
	h.statsMu.Lock()
	discarded := h.stats.Discarded - h.published.Discarded
	h.published = h.stats
	h.statsMu.Unlock()
	out := h.view.out
	h.mu.Unlock()
	if discarded == 0 {
		return
	}
	cause := "Merge failed"
	if out {
		cause = "the node left or was removed without draining"
	} else if h.life.Err() != nil {
		cause = "the host closed without draining"
	}
	h.log.Warn("discarded entity states", "count", discarded, "cause", cause)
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
	now, next := h.now(), h.nextWarning.Load()
	if int64(now) >= next && h.nextWarning.CompareAndSwap(next, int64(now+time.Minute)) {
		h.log.Warn("call to another entity host failed; moves and new keys wait for it", "peer", peer, "err", err)
	}
}

// broadcast wakes the goroutines that wait for h.changed. h.mu must be held.
func (h *Host) broadcast() {
	close(h.changed)
	h.changed = make(chan struct{})
}

// now returns the host's monotonic time.
func (h *Host) now() time.Duration { return time.Since(h.started) }
