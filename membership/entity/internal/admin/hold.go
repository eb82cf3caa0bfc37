package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/flow"
	"github.com/clusterluck/clusterluck/membership/entity/internal/pause"
	"github.com/clusterluck/clusterluck/transport"
)

// The events with which an export suspends delivery. Request.Name is the ID of its hold.
const (
	// HoldEvent begins a hold. Reply.Hosts names the hosts that have it.
	HoldEvent = "hold"

	// RenewHoldEvent extends a hold by pause.HoldTime.
	RenewHoldEvent = "renew-hold"

	// ReleaseHoldEvent ends a hold.
	ReleaseHoldEvent = "release-hold"

	// QuietEvent returns when the hosts of a kind have finished their messages and alarms. Each must have the
	// hold, or be paused if the request names none. Reply.Hosts names the hosts that have appeared during the hold.
	// A host also waits for the attempts of the messages in its memory to Request.Kinds.
	QuietEvent = "quiet"
)

var errNoHold = errors.New("the host has started during the export, has lost contact with it, or has held back too many messages for it")

// toAllReplicas is like toAll, but fails if an instance outside the cluster may be running a handler.
func (g *Gateway) toAllReplicas(ctx context.Context, event string, q Request) (Reply, error) {
	if err := g.checkReplicas(q.Kind, func(membership.Replica) bool { return true }); err != nil {
		return Reply{}, err
	}
	return g.toAll(ctx, event, q)
}

func (h *Host) handleHold(_ context.Context, q Request) (Reply, error) {
	if h.Pause != nil {
		h.Pause.Hold(q.Name)
	}
	// Count tells an exporter of the last release that the host serves JournalEvent.
	return Reply{Hosts: []pause.Host{{Node: h.Self, Instance: h.Instance}}, Count: 1}, nil
}

func (h *Host) handleRenewHold(_ context.Context, q Request) (Reply, error) {
	if h.Pause != nil {
		h.Pause.Renew(q.Name)
	}
	return Reply{}, nil
}

func (h *Host) handleReleaseHold(_ context.Context, q Request) (Reply, error) {
	if h.Pause != nil {
		h.Pause.Release(q.Name)
	}
	return Reply{}, nil
}

// BreakHold ends the hold of an export on all hosts of a kind, which fails that export. A host that misses the
// request is released by the export itself, which finds the others' holds gone.
func (h *Host) BreakHold(kind, id string) {
	h.Log.Warn("ending an entity export that holds back too many messages in memory", "to", kind)
	_, _ = h.gateway().Do(h.Life, ReleaseHoldEvent, Request{Kind: kind, Name: id})
}

// gateway returns a client of the gateway on the host's own node.
func (h *Host) gateway() Client { return Client{h.Routes.Router(h.Kind).Cluster().Kernel(), h.Self} }

// handleQuiet waits until the host has no delivery in progress. It fails unless delivery is suspended: by the hold of
// the export q.Name, or by an operator's pause if the name is empty. The reply lists the hosts that have appeared
// during the hold.
func (h *Host) handleQuiet(ctx context.Context, q Request) (Reply, error) {
	// A kind without handlers has no Pause, and delivers nothing.
	if h.Pause == nil {
		return Reply{}, nil
	}
	arrivals, held := h.Pause.Arrivals(q.Name)
	switch {
	case q.Name == "" && !h.Pause.Paused():
		return Reply{}, fmt.Errorf("%w: kind %q must be paused while its messages are exported", transport.ErrBadRequest, h.Kind)
	case q.Name != "" && !held:
		return Reply{}, fmt.Errorf("kind %q may have delivered messages, because %w", h.Kind, errNoHold)
	}

	// Wait for the attempts in flight of the messages that this host sends from its memory to the exported kinds.
	if err := h.Messages.AwaitAttempts(ctx, q.Kinds); err != nil {
		return Reply{}, err
	}

	// In store mode, also wait for the messages and alarms that this host is running. Memory mode needs no such wait.
	// There, the sender of each message waits for it, as above, and an alarm affects only its own key, as a call does.
	var backoff flow.Backoff
	for h.StoreID != "" && h.Outbox.Delivering() {
		if !backoff.Wait(ctx, flow.PollMax, nil) {
			return Reply{}, fmt.Errorf("%w: a message or an alarm of kind %q is still running", transport.ErrTimeout, h.Kind)
		}
	}
	return Reply{Hosts: arrivals}, nil
}
