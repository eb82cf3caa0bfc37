package entity

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// A settler establishes that no other host holds a state, which a host must do before it
// creates one. It does so for all the keys that the host has gained at once, which is called
// settling. Its fields require Host.mu.
type settler struct {
	host       *Host
	generation uint64            // counts the changes of view.id and of drained
	drained    map[string]string // the last drain of each peer

	// settled holds the ring at the last settlement and every ring since. The host may
	// create a key that it owns in all of them.
	settled []*hashring.Snapshot

	// unsettled, if not nil, holds the only keys that the host may not create in this view.
	unsettled map[string]bool
}

func newSettler(h *Host) settler { return settler{host: h, drained: make(map[string]string)} }

// maxUnsettledRings bounds settler.settled. After so many changes without a settlement, all new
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
// the key ever since it last settled. Host.mu must be held.
func (s *settler) mayCreate(key string) bool {
	if s.unsettled != nil && !s.unsettled[key] {
		return true
	}
	for _, ring := range s.settled {
		if owner, _ := ring.Owner(key); owner != s.host.self {
			return false
		}
	}
	return len(s.settled) > 0
}

// follow restricts the settled keys to those that the host owns in its new view.
// Host.mu must be held.
func (s *settler) follow(old *view) {
	h := s.host
	s.generation++
	s.unsettled = nil
	// A drain that is forgotten and then repeated only counts as another change.
	maps.DeleteFunc(s.drained, func(id, _ string) bool { return h.view.peers[id] == "" })
	switch ring := h.view.ring; {
	case len(s.settled) == 0:
	case old.alone && !h.view.alone || !ring.Has(h.self) || len(s.settled) == maxUnsettledRings:
		s.settled = nil
	case len(s.settled) == 1 && !gains(h.self, s.settled[0], ring):
		s.settled[0] = ring
	case ring != old.ring:
		s.settled = append(s.settled, ring)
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

// run settles whenever the host has gained keys, until it closes.
func (s *settler) run() {
	h := s.host
	for b := backoff(0); h.life.Err() == nil; {
		h.lock()
		v, generation, ctx, changed := h.view, s.generation, h.viewCtx, h.changed
		// The receiver of a returning key may take it after it has answered.
		due := len(s.settled) != 1 && v.ring.Has(h.self) && !h.mover.returning() && !h.failover.waiting() &&
			!h.migration.complete && (h.store != nil || !h.migration.exposed)
		limit := pollMax
		if s.unsettled != nil {
			limit = busyPollMax
		}
		h.unlock()
		if !due {
			b = 0
			select {
			case <-changed:
			case <-h.life.Done():
			}
		} else if !s.settle(ctx, v, generation) {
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
func (s *settler) settle(ctx context.Context, v *view, generation uint64) bool {
	h := s.host
	busy := make(map[string]bool)
	result, ok := s.askSurveyor(ctx, v)
	if !ok {
		q, peers := question{Store: h.store != nil}, slices.Collect(maps.Keys(v.peers))
		first, missing := s.survey(ctx, v, peers, q, holdsNothing)
		if missing != nil {
			return false
		}
		second, missing := s.survey(ctx, v, peers, q, holdsNothing)
		if missing != nil || !sameHosts(first, second) {
			return false
		}
		result.OnlyStores = true
		for id := range first {
			result.OnlyStores = result.OnlyStores && hasStore(first[id].Instance)
			for _, key := range slices.Concat(first[id].Busy, second[id].Busy) {
				busy[string(key)] = true
			}
		}
	}
	h.lock()
	defer h.unlock()
	switch {
	case s.generation != generation || h.failover.waiting():
		return false
	case len(busy) > 0:
		s.unsettled = busy
	default:
		s.settled, s.unsettled = []*hashring.Snapshot{v.ring}, nil
		if h.migration.complete = result.OnlyStores && h.store != nil; !v.alone {
			h.confirm()
		}
	}
	h.broadcast()
	return len(busy) == 0
}

// holdsNothing accepts the status of a host that holds no key of the asker, except busy ones.
func holdsNothing(s status) bool { return !s.Holds || len(s.Busy) > 0 }

// sameHosts reports whether no host started, stopped or changed its view between two rounds.
func sameHosts(first, second map[string]status) bool {
	return maps.EqualFunc(first, second, func(a, b status) bool { return a.Instance == b.Instance && a.Generation == b.Generation })
}

// released reports whether all other hosts have view v and no batch open to this one. It
// gives up when either context is done.
func (s *settler) released(ctx, viewCtx context.Context, v *view, resumes int) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(viewCtx, cancel)()
	q := question{Drained: s.host.instance + "/" + strconv.Itoa(resumes)}
	_, missing := s.survey(ctx, v, slices.Collect(maps.Keys(v.peers)), q, func(s status) bool { return !s.Sending })
	return missing == nil
}

// survey asks some peers of v for their status, concurrently, and returns those of the hosts.
// It repeats the question to a host until that has view v and its status is accepted. If ctx is
// done first, it also returns the peers that are missing.
func (s *settler) survey(ctx context.Context, v *view, peers []string, q question, accept func(status) bool) (_ map[string]status, missing []string) {
	h := s.host
	var (
		wg       sync.WaitGroup
		mu       sync.Mutex
		statuses = make(map[string]status)
		pending  []string
	)
	ask := func(id string) bool {
		answer, err := h.station.status(ctx, id, h.name, q)
		if err != nil {
			h.warnFailure(id, err)
			// A member that is unheard here may be known to the hosts that a surveyor asks for.
			unheard := h.client.current().peers[id] == membership.StatusUnheard && !q.List
			return errors.Is(err, transport.ErrNoServer) ||
				unheard && transport.NotDelivered(err) && ctx.Err() == nil && !errors.Is(err, transport.ErrDenied)
		}
		if len(answer.Silent) > 0 {
			h.lock()
			h.failover.inherit(answer.Silent)
			h.unlock()
		}
		if answer.View != v.id || !accept(answer) {
			return false
		}
		mu.Lock()
		defer mu.Unlock()
		statuses[id] = answer
		return true
	}
	for _, id := range peers {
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
	for i, id := range pending {
		for !ask(id) {
			if !b.wait(ctx, pollMax, nil) {
				return statuses, pending[i:]
			}
		}
	}
	return statuses, nil
}

func (s *settler) handleStatus(_ context.Context, from genserver.From, q question) (status, error) {
	if from.Role() != transport.RoleNode {
		return status{}, transport.ErrDenied
	}
	return s.answer(from.Node(), q), nil
}

// answer returns the host's status for the node from.
func (s *settler) answer(from string, q question) status {
	h := s.host
	h.lock()
	defer h.unlock()
	if q.Drained != "" && q.Drained != s.drained[from] {
		// A host that starts after one round of questions and stops before the next would
		// go unnoticed, although states may have passed through it.
		s.drained[from] = q.Drained
		s.generation++
	}
	answer := status{View: h.view.id, Instance: h.instance, Generation: s.generation, Lists: q.List, Sending: h.mover.sending(from)}
	switch {
	case h.failover.waiting(): // on behalf of the silent member, for which the asker may not wait
		answer.Holds, answer.Sending, answer.Silent = true, true, h.failover.remaining()
	case h.store != nil && q.List:
		answer.Exposed = h.migration.exposed
	case h.store != nil: // the store holds the states, which matters only to a host without it
		answer.Holds = h.migration.exposed && !q.Store
	case q.List:
		for owner, held := range h.held {
			if held > 0 && owner != h.self && owner != "" {
				answer.Owners = append(answer.Owners, owner)
			}
		}
	default:
		answer.Holds, answer.Busy = h.held[from] > 0, s.busyKeys(from)
	}
	return answer
}

// busyKeys returns the keys that the host holds for owner, if all of them are busy. Host.mu must
// be held.
func (s *settler) busyKeys(owner string) (keys [][]byte) {
	h := s.host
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
