package admin

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// This file keeps the last errors of messages and alarms available after the host that saw them is gone.

// handOverTime limits the delay of a drain by [Host.HandOverErrors].
const handOverTime = 2 * time.Second

// HandOverErrors sends the errors that a drained host remembers to another host. Any will do, because a
// listing asks them all.
func (h *Host) HandOverErrors(ctx context.Context) {
	router, failures := h.Routes.Router(h.Kind), h.Outbox.Failures()
	if len(failures) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	for id, host := range router.Placement().Hosts {
		if host.Local() {
			continue
		}
		ref := protocol.HostServer(h.Kind) + "@" + id
		_, err := genserver.Call[struct{}](ctx, router.Cluster().Kernel(), ref, protocol.ErrorsEvent, failures)
		if err == nil || ctx.Err() != nil {
			return
		}
	}
}

// HandleErrors is the handler of protocol.ErrorsEvent.
func (h *Host) HandleErrors(_ context.Context, from genserver.From, failures map[string]store.LastError) (struct{}, error) {
	if from.Role() != transport.RoleNode {
		return struct{}{}, transport.ErrDenied
	}
	h.Outbox.AdoptFailures(failures)
	return struct{}{}, nil
}

// lastErrors returns the errors that the host remembers, and the saved ones of some rows, by
// store.FailureKey.
func (h *Host) lastErrors(ctx context.Context, rows []store.Row) map[string]store.LastError {
	if deadline, ok := ctx.Deadline(); ok { // a slow store must not cost the operator the rows too
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*3/4)
		defer cancel()
	}
	failures := h.Outbox.Failures()
	for key, e := range h.Outbox.SavedErrors(ctx, rows) {
		if e.At.After(failures[key].At) {
			failures[key] = e
		}
	}
	return failures
}
