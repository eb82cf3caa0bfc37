package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/pause"
	"github.com/clusterluck/clusterluck/transport"
)

// ReloadPauseEvent makes the hosts of a kind read its pause from their store.
const ReloadPauseEvent = "reload-pause"

// RenewPauseEvent renews the claim of Request.Name to a temporary pause. Reply.Count is positive if an operator has
// revoked the claim.
const RenewPauseEvent = "renew-pause"

// toAllTimed forwards a request to every member, with the time that orders it among others.
func (g *Gateway) toAllTimed(ctx context.Context, event string, q Request) (Reply, error) {
	q.At = time.Now().UnixMicro()
	r, err := g.toAll(ctx, event, q)
	if err != nil || g.cluster.State().Registered { // an instance reads the decision before it delivers
		return r, err
	}
	// A host that has started meanwhile may have missed the request, and read the previous decision.
	// One that starts from now on reads the new one.
	return g.toAll(ctx, event, q)
}

func (h *Host) handlePause(ctx context.Context, q Request) (Reply, error) {
	if h.Pause != nil && q.Name != "" {
		h.Pause.Claim(q.Name)
	}
	return Reply{}, h.setPaused(ctx, true, q)
}

func (h *Host) handleRenewPause(_ context.Context, q Request) (Reply, error) {
	if h.Pause != nil && q.Name != "" && !h.Pause.RenewClaim(q.Name) {
		return Reply{Count: 1}, nil
	}
	return Reply{}, nil
}

// handleResume leaves a temporary pause to its other owners. Reply.Count is 1 if the caller must ask again, because none
// of them has renewed its claim since the caller's first request. They may have been killed.
func (h *Host) handleResume(ctx context.Context, q Request) (Reply, error) {
	switch {
	case h.Pause == nil: // setPaused reports it
	case q.Name == "": // an operator overrides all tasks
		h.Pause.RevokeClaims()
	default:
		switch age := h.Pause.Disclaim(q.Name); {
		case age < min(q.Age, pause.ClaimTime):
			return Reply{}, nil
		case age < pause.ClaimTime:
			return Reply{Count: 1}, nil
		}
	}
	return Reply{}, h.setPaused(ctx, false, q)
}

func (h *Host) handleReloadPause(ctx context.Context, _ Request) (Reply, error) {
	if h.Pause != nil {
		if err := h.Pause.Refresh(ctx); err != nil {
			return Reply{}, err
		}
	}
	return Reply{}, nil
}

func (h *Host) setPaused(ctx context.Context, paused bool, q Request) error {
	if h.Pause == nil {
		return fmt.Errorf("%w: kind %q has no Handlers, and so neither messages nor alarms", transport.ErrBadRequest, h.Kind)
	}
	return h.Pause.Set(ctx, paused, q.Name, q.At)
}
