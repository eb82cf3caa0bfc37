package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// FormatEvent switches the stores of all kinds to the current format. Releases before store format 2 lack it. A
// forwarded request only checks for the event, unless it has Overwrite. Reply.Count counts the hosts that switched.
const FormatEvent = "format"

// toAllCurrent forwards a request to every member, once all have shown that they run no older host.
func (g *Gateway) toAllCurrent(ctx context.Context, event string, q Request) (Reply, error) {
	if err := g.cluster.CheckRouting(); err != nil {
		return Reply{}, err
	}
	q.Overwrite = false
	if _, err := g.toEachMember(ctx, event, q); err != nil {
		return Reply{}, fmt.Errorf("%w; nothing was changed", err)
	}
	q.Overwrite = true
	return g.toEachMember(ctx, event, q)
}

// toEachMember is like toAll, but needs the reply of a stopped member too, which may return as an older host.
func (g *Gateway) toEachMember(ctx context.Context, event string, q Request) (all Reply, _ error) {
	members := make(map[string]membership.Member)
	for _, m := range g.cluster.Members() {
		if m.Status == membership.StatusDown || m.Status == membership.StatusStopped {
			return all, fmt.Errorf("%w: member %s is %s, so its release is unknown; start or remove it", protocol.ErrIncomplete, m.ID, m.Status)
		}
		members[protocol.AdminServer+"@"+m.ID] = m
	}
	for ref, result := range genserver.MultiCall[Reply](ctx, g.cluster.Kernel(), slices.Collect(maps.Keys(members)), event, q) {
		m := members[ref]
		noGateway := errors.Is(result.Err, transport.ErrNoServer)
		switch err := cmp.Or(result.Err, result.Reply.err()); {
		case noGateway && len(m.EntityKinds()) == 0:
		case noGateway, errors.Is(err, transport.ErrNoHandler):
			return all, oldHost(m.ID)
		case err != nil:
			return all, fmt.Errorf("%w: member %s: %v", protocol.ErrIncomplete, m.ID, err)
		}
		all.Count += result.Reply.Count
	}
	return all, nil
}

func (h *Host) handleFormat(ctx context.Context, q Request) (Reply, error) {
	if !q.Overwrite || h.Format == nil || h.Format.Current() {
		return Reply{}, nil
	}
	if _, err := h.pages(); err != nil { // a fenced host may be connected to another cluster's store
		return Reply{}, err
	}
	if err := h.Format.Upgrade(ctx); err != nil {
		return Reply{}, err
	}
	h.Log.Info("an operator has switched the entity store to the current format")
	return Reply{Count: 1}, nil
}
