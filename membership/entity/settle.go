package entity

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A host creates a missing state only after it has established that no other host holds
// one. It does so for all the keys that it has gained at once, which is called settling.

// maxUnsettledRings bounds Host.settled. After so many changes without a settlement, all new
// keys wait for the next one.
const maxUnsettledRings = 32

// A host lists up to maxBusy keys in status.Busy, once they have been stopping for busyAfter.
// While only such keys are unsettled, their owner asks again at least every busyPollMax.
const (
	maxBusy     = 1024
	busyAfter   = 100 * time.Millisecond
	busyPollMax = 500 * time.Millisecond
)

// mayCreate reports whether no other host can hold key, which this one owns: it has owned
// the key ever since it last settled. h.mu must be held.
func (h *Host) mayCreate(key string) bool {
	if h.unsettled != nil && !h.unsettled[key] {
		return true
	}
	for _, ring := range h.settled {
		if owner, _ := ring.Owner(key); owner != h.self {
			return false
		}
	}
	return len(h.settled) > 0
}

// shrinkSettled restricts the settled keys to those that the host owns in its new view.
// h.mu must be held.
func (h *Host) shrinkSettled(old *view) {
	h.unsettled = nil
	switch ring := h.view.ring; {
	case len(h.settled) == 0:
	case old.alone && !h.view.alone || !ring.Has(h.self) || len(h.settled) == maxUnsettledRings:
		h.settled = nil
	case len(h.settled) == 1 && !gains(h.self, h.settled[0], ring):
		h.settled[0] = ring
	case ring != old.ring:
		h.settled = append(h.settled, ring)
	}
}

// gains reports whether node id may own a key in after that it does not own in before. It
// cannot unless it gains points or another node loses some.
func gains(id string, before, after *hashring.Snapshot) bool {
	for was := range before.Nodes() {
		now, _ := after.Get(was.ID)
		if was.ID == id && now.Weight > was.Weight || was.ID != id && now.Weight < was.Weight {
			return true
		}
	}
	return before.Options() != after.Options()
}

// keepSettled settles whenever the host has gained keys, until it closes.
func (h *Host) keepSettled() {
	for b := backoff(0); h.life.Err() == nil; {
		h.lock()
		v, generation, ctx, changed := h.view, h.generation, h.viewCtx, h.changed
		due := len(h.settled) != 1 && v.ring.Has(h.self)
		limit := pollMax
		if h.unsettled != nil {
			limit = busyPollMax
		}
		for _, o := range h.outboxes {
			due = due && !o.returning // its receiver may take the key after it has answered
		}
		h.unlock()
		if !due {
			b = 0
			select {
			case <-changed:
			case <-h.life.Done():
			}
		} else if !h.settle(ctx, v, generation) {
			b.wait(ctx, limit, nil)
		}
	}
}

// settle makes one attempt to settle view v, and reports whether it settled all keys. One
// round of questions is not enough: a state could move from a member that has not answered
// yet to one that has. It cannot without a change of view, which the second round detects.
//
// The argument holds for each key separately. So settle accepts busy keys and settles all
// others, because a busy handler may be waiting for one of them. That includes a key that
// was busy in an earlier attempt, and had no state to send.
func (h *Host) settle(ctx context.Context, v *view, generation uint64) bool {
	holdsNothing := func(s status) bool { return !s.Holds || len(s.Busy) > 0 }
	first, ok := h.survey(ctx, v, question{}, holdsNothing)
	if !ok {
		return false
	}
	second, ok := h.survey(ctx, v, question{}, holdsNothing)
	if !ok || !maps.EqualFunc(first, second, func(a, b status) bool { return a.Instance == b.Instance && a.Generation == b.Generation }) {
		return false
	}
	busy := make(map[string]bool)
	for id := range first {
		for _, key := range slices.Concat(first[id].Busy, second[id].Busy) {
			busy[string(key)] = true
		}
	}
	h.lock()
	defer h.unlock()
	switch {
	case h.generation != generation:
		return false
	case len(busy) > 0:
		h.unsettled = busy
	default:
		h.settled, h.unsettled = []*hashring.Snapshot{v.ring}, nil
	}
	h.broadcast()
	return len(busy) == 0
}

// released reports whether all other hosts have view v and no batch open to this one. It
// gives up when either context is done.
func (h *Host) released(ctx, viewCtx context.Context, v *view) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(viewCtx, cancel)()
	_, ok := h.survey(ctx, v, question{Drained: h.instance}, func(s status) bool { return !s.Sending })
	return ok
}

// survey asks every peer in v for its status, concurrently, and returns those of the hosts.
// It repeats the question to a host until that has view v and its status is accepted. It
// reports false if ctx is done first.
func (h *Host) survey(ctx context.Context, v *view, q question, accept func(status) bool) (map[string]status, bool) {
	var (
		wg       sync.WaitGroup
		mu       sync.Mutex
		statuses = make(map[string]status)
		pending  []string
	)
	ask := func(id string) bool {
		s, err := genserver.Call[status](ctx, h.cluster.Kernel(), hostName(h.name)+"@"+id, statusEvent, q)
		if err != nil {
			h.warnFailure(id, err)
			unheard := h.client.current().peers[id] == membership.StatusUnheard
			return errors.Is(err, transport.ErrNoServer) ||
				unheard && transport.NotDelivered(err) && ctx.Err() == nil && !errors.Is(err, transport.ErrDenied)
		}
		if s.View != v.id || !accept(s) {
			return false
		}
		mu.Lock()
		defer mu.Unlock()
		statuses[id] = s
		return true
	}
	for id := range v.peers {
		wg.Go(func() {
			if !ask(id) {
				mu.Lock()
				defer mu.Unlock()
				pending = append(pending, id)
			}
		})
	}
	wg.Wait()
	// Polling one peer at a time keeps a long handoff from costing O(n^2) calls per interval.
	slices.Sort(pending)
	b := backoff(0)
	for _, id := range pending {
		for !ask(id) {
			if !b.wait(ctx, pollMax, nil) {
				return nil, false
			}
		}
	}
	return statuses, true
}

func (h *Host) handleStatus(_ context.Context, from genserver.From, q question) (status, error) {
	if from.Role() != transport.RoleNode {
		return status{}, transport.ErrDenied
	}
	h.lock()
	defer h.unlock()
	if q.Drained != "" && q.Drained != h.drained[from.Node()] {
		// A host that starts after one round of questions and stops before the next would
		// go unnoticed, although states may have passed through it.
		h.drained[from.Node()] = q.Drained
		h.generation++
	}
	o := h.outboxes[from.Node()]
	return status{
		View: h.view.id, Instance: h.instance, Generation: h.generation,
		Holds: h.held[from.Node()] > 0, Sending: o != nil && len(o.open) > 0, Busy: h.busyKeys(from.Node()),
	}, nil
}

// busyKeys returns the keys that the host holds for owner, if all of them are busy. h.mu must
// be held.
func (h *Host) busyKeys(owner string) (keys [][]byte) {
	held, now := h.held[owner], h.now()
	if held == 0 || held > min(maxBusy, len(h.evacuating)) {
		return nil
	}
	for a, since := range h.evacuating {
		if now-since >= busyAfter && h.view.owner(a.record.key) == owner {
			keys = append(keys, []byte(a.record.key))
		}
	}
	if len(keys) != held {
		return nil
	}
	return keys
}
