package handoff

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
	"github.com/clusterluck/clusterluck/transport"
)

// A round holds the statuses of the hosts among some members, by node ID.
type round map[string]protocol.Status

// sameHosts reports whether no host started, stopped or changed its placement between two rounds.
func sameHosts(first, second round) bool {
	return maps.EqualFunc(first, second, func(a, b protocol.Status) bool {
		return a.Instance == b.Instance && a.Generation == b.Generation
	})
}

// onlyStores reports whether all hosts of a round are in store mode. It reads their replies rather
// than the placement, which lacks the hosts that are draining.
func onlyStores(r round) bool {
	for _, s := range r {
		if !protocol.ParseInstance(s.Instance).Stored() {
			return false
		}
	}
	return true
}

// survey asks the given peers for their status, and returns the statuses by node ID. It repeats the request to a host
// until the host has the placement p, and the function accept approves its status. If ctx is done first, the result
// missing lists the peers that are still unconfirmed.
func (s *Settler) survey(ctx context.Context, p *route.Placement, peers []string, req protocol.StatusRequest, accept func(protocol.Status) bool) (_ round, missing []string) {
	var mu sync.Mutex
	statuses := make(round)

	// ask makes one request, and reports whether the peer needs no further one.
	ask := func(id string) (done bool) {
		// A peer that cannot be reached would never reply. In store mode that is harmless, because the store has its states.
		if s.stored && p.OutOfReach(id) {
			return true
		}
		status, err := s.exchange.status(ctx, id, s.peers.kind, req)
		if err != nil {
			s.peers.warn(id, err)
			return s.hasNoHost(ctx, id, req, err)
		}

		// Silent lists the members that the peer has seen go down, and for which it still waits because they may return
		// with their states. This host continues those waits, since the peer may stop before they end.
		if len(status.Silent) > 0 {
			s.table.InheritFailover(status.Silent)
		}
		if status.Placement != p.ID || !accept(status) {
			return false
		}
		mu.Lock()
		defer mu.Unlock()
		statuses[id] = status
		return true
	}

	// Ask all peers at once. Those without an acceptable status remain pending.
	var wg sync.WaitGroup
	var pending []string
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
	slices.Sort(pending) // the goroutines have appended in any order, which would otherwise show in missing
	var backoff flow.Backoff
	for i, id := range pending {
		for !ask(id) {
			if !backoff.Wait(ctx, flow.PollMax, nil) {
				return statuses, pending[i:]
			}
		}
	}
	return statuses, nil
}

// hasNoHost reports whether the failure of a status request shows that a member holds no state:
// it runs no host of the kind, or it is unheard and cannot be dialed.
func (s *Settler) hasNoHost(ctx context.Context, id string, req protocol.StatusRequest, err error) bool {
	if errors.Is(err, transport.ErrNoServer) {
		return true
	}
	// A member that is unheard here may be known to the hosts that a coordinator asks for.
	unheard := s.router.Placement().Peers[id] == membership.StatusUnheard && !req.List
	return unheard && transport.NotDelivered(err) && ctx.Err() == nil && !errors.Is(err, transport.ErrDenied)
}
