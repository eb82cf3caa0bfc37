package entity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// adminGet serves [Admin.Get] at the key's owner.
func (h *Host) adminGet(ctx context.Context, q adminRequest) (reply adminReply, err error) {
	key, s := string(q.Key), &reply.Snapshot
	h.lock()
	r := h.records[key]
	if r != nil && h.dropIfExpired(r, h.now()) {
		r = nil
	}
	here := h.view.owner(key) == h.self && h.available(key, r)
	settled := h.migration.complete || h.settler.mayCreate(key)
	if s.Host, s.Active = h.self, r != nil && r.active != nil; s.Active {
		s.State = []byte(r.active.savedState())
	} else if r != nil {
		s.State = []byte(r.state)
	}
	h.unlock()
	if here && h.store != nil {
		stored, err := h.read(ctx, key)
		if err != nil {
			return adminReply{}, err
		}
		s.State, here = stored.State, settled || stored.Version > 0 // or it may be in another host's memory
	}
	if !here {
		return adminReply{}, errRetry
	}
	return reply, nil
}

// adminCall serves [Admin.Call]. The host calls the entity as any client does.
func (h *Host) adminCall(ctx context.Context, q adminRequest) (reply adminReply, err error) {
	key := string(q.Key)
	req, err := decode[any](q.Body, false)
	if err != nil {
		return reply, fmt.Errorf("%w: %v", transport.ErrBadRequest, err)
	}
	var rep any
	switch prefix, known := h.prefixes[q.Name]; {
	case req == nil && h.needsRequest[q.Name]: // the method would run with a zero value
		return reply, fmt.Errorf("%w: method %q needs a request", transport.ErrBadRequest, q.Name)
	case known:
		rep, err = invoke[any, any](ctx, targetOf(h.cluster, h.name, q.Name, prefix), key, req)
	case h.hasInit && !strings.HasPrefix(q.Name, "$"):
		rep, err = Call[any](ctx, h.client, key, q.Name, req)
	default:
		return reply, fmt.Errorf("%w: got %q, want one of %q", transport.ErrNoHandler, q.Name, slices.Sorted(maps.Keys(h.prefixes)))
	}
	if errors.Is(err, errRetry) || errors.Is(err, errNotHosted) { // from a handler; the gateway must not repeat the call
		return reply, errors.New(err.Error())
	} else if err != nil {
		return reply, err
	}
	if reply.Body, err = encode(h.cluster, nil, rep); err != nil {
		return reply, fmt.Errorf("%w: %v", genserver.ErrBadReply, err)
	}
	return reply, nil
}

// adminTop serves [Admin.Top] for one host.
func (h *Host) adminTop(_ context.Context, q adminRequest) (reply adminReply, _ error) {
	for key, u := range h.profile.keys() {
		reply.Loads = append(reply.Loads, KeyLoad{h.name, url.PathEscape(key), h.self, u.calls, u.busy, u.slowest, u.waiting, u.size})
	}
	reply.Loads = topKeys(reply.Loads, q.Limit)
	return reply, nil
}

// topKeys returns the keys that are among the first n by calls, by their slowest run, or by size.
func topKeys(keys []KeyLoad, n int) []KeyLoad {
	top := make(map[KeyLoad]bool)
	for _, measure := range []func(KeyLoad) int64{
		func(k KeyLoad) int64 { return int64(k.Calls) + int64(k.Waiting) },
		func(k KeyLoad) int64 { return int64(k.Slowest) },
		func(k KeyLoad) int64 { return int64(k.Size) },
	} {
		slices.SortFunc(keys, func(a, b KeyLoad) int {
			return cmp.Or(cmp.Compare(measure(b), measure(a)), strings.Compare(a.Key, b.Key))
		})
		for _, k := range keys[:min(n, len(keys))] {
			top[k] = true
		}
	}
	return slices.Collect(maps.Keys(top))
}
