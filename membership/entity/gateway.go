package entity

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
	"github.com/clusterluck/clusterluck/transport/wire"
)

// A gateway is the server behind an [Admin]. It forwards a request to the gateways of the hosts
// that it concerns, so an operator needs a connection to only one node.
type gateway struct{ *station }

func (g gateway) init(_ context.Context, s *genserver.Server) error {
	handle := func(event string, forward func(context.Context, string, adminRequest) (adminReply, error), local func(*Host, context.Context, adminRequest) (adminReply, error)) {
		genserver.Handle(s, event, func(ctx context.Context, from genserver.From, q adminRequest) (adminReply, error) {
			return genserver.Async(ctx, from, func(ctx context.Context) (r adminReply, err error) {
				if deadline, ok := ctx.Deadline(); ok { // leaves time to report the cause
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*7/8)
					defer cancel()
				}
				if err = q.validate(event); err == nil && q.Local {
					r, err = g.serveLocal(ctx, q, local)
				} else if q.Local = true; err == nil {
					r, err = forward(ctx, event, q)
				}
				r.Outcome = outcomeOf(err)
				return r, nil
			})
		})
	}
	handle(getEvent, g.toOwner, (*Host).adminGet)
	handle(callEvent, g.toOwner, (*Host).adminCall)
	handle(topEvent, g.toAll, (*Host).adminTop)
	handle(pendingEvent, g.toAll, (*Host).adminPending)
	handle(retryEvent, g.toAll, (*Host).adminRetry)
	handle(dropEvent, g.toAll, (*Host).adminDrop)
	genserver.HandleStream(s, scanEvent, g.handleScan)
	return nil
}

func (q adminRequest) validate(event string) error {
	switch {
	case (event == topEvent || event == pendingEvent) && (q.Limit < 1 || q.Limit > MaxAdminRows):
		return fmt.Errorf("%w: got a limit of %d, want 1 to %d", transport.ErrBadRequest, q.Limit, MaxAdminRows)
	case event == topEvent && q.Kind == "":
		return nil
	case checkName("kind", q.Kind) != nil:
		return fmt.Errorf("%w: invalid kind name %.64q", transport.ErrBadRequest, q.Kind)
	case event == getEvent || event == callEvent:
		return CheckKey(string(q.Key))
	}
	return nil
}

// outcomeOf returns err as part of a reply, where it cannot be mistaken for a failure of the
// request to the gateway.
func outcomeOf(err error) activateReply {
	if err == nil {
		return activateReply{}
	}
	code := codeOf(err)
	text := strings.TrimSuffix(err.Error(), " ("+code+")") // genserver.Error appends it again
	return activateReply{Code: wire.Cut(code, wire.CodeMax), Text: wire.Cut(strings.ToValidUTF8(text, "?"), wire.TextMax)}
}

// errNotHosted reports that a forwarded request reached a node without a host of its kind.
var errNotHosted = genserver.NewError("entity-not-hosted", "the node does not host the kind")

func (g gateway) serveLocal(ctx context.Context, q adminRequest, serve func(*Host, context.Context, adminRequest) (adminReply, error)) (all adminReply, err error) {
	g.mu.Lock()
	hosts := maps.Clone(g.hosts)
	g.mu.Unlock()
	if h := hosts[q.Kind]; h != nil {
		return serve(h, ctx, q)
	} else if q.Kind != "" {
		return all, errNotHosted
	}
	for _, h := range hosts {
		r, _ := h.adminTop(ctx, q) // it never fails
		all.Loads = topKeys(append(all.Loads, r.Loads...), q.Limit)
	}
	return all, nil
}

// toOwner forwards a request to the owner of its key, and follows the key if that moves.
func (g gateway) toOwner(ctx context.Context, event string, q adminRequest) (adminReply, error) {
	c := NewClient(ctx, g.cluster, q.Kind)
	for b := backoff(0); ; {
		if err := g.cluster.CheckRouting(); err != nil {
			return adminReply{}, err
		}
		routes := c.current()
		to, ok := routes.route(string(q.Key))
		if !ok {
			return adminReply{}, noHost(q.Kind)
		} else if routes.isOld(to.id) {
			return adminReply{}, oldHost(to.id)
		}
		r, err := Admin{g.cluster.Kernel(), to.id}.do(ctx, event, q)
		// Only the outcome of the request itself shows that a call has not run.
		moved := r.Outcome.Code == codeOf(errRetry) || r.Outcome.Code == codeOf(errNotHosted)
		if lost := err != nil && r.Outcome == (activateReply{}); lost && event == callEvent && !transport.NotDelivered(err) {
			return r, fmt.Errorf("%w: no reply from host %s: %v", ErrUnknownOutcome, to.id, errors.Unwrap(err))
		} else if err == nil && event == getEvent && len(r.Snapshot.State) == 0 && !to.stored {
			return r, incomplete(g.downOwner(routes.view, string(q.Key)))
		} else if !moved && !(lost && unreachable(err)) {
			return r, err
		}
		if !b.wait(ctx, pollMax, routes.outdated) {
			return r, fmt.Errorf("%w: the key is moving to host %s, or that host is unreachable", transport.ErrTimeout, to.id)
		}
	}
}

// downOwner returns the host that would own key if it were not down, if there is one.
func (g gateway) downOwner(v *view, key string) []string {
	if len(v.downHosts()) == 0 {
		return nil
	}
	full, hosts := g.cluster.Ring(), slices.Collect(v.ring.Nodes())
	for _, id := range v.downHosts() {
		if n, ok := full.Get(id); ok {
			hosts = append(hosts, n)
		}
	}
	ring, err := hashring.New(full.Options(), hosts...)
	if err != nil { // the cluster's ring has changed since v
		return v.downHosts()
	}
	if id, _ := ring.Snapshot().Owner(key); !v.ring.Has(id) {
		return []string{id}
	}
	return nil
}

// downHosts returns the sorted hosts that are down. One that is only paused or cut off still holds
// its states.
func (v *view) downHosts() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.down)), func(id string) bool { return v.down[id] == "" })
}

// incomplete returns the error of a result that lacks the hosts in down, or nil if there are none.
func incomplete(down []string) error {
	if len(down) == 0 {
		return nil
	}
	return fmt.Errorf("%w: host %s is down", ErrIncomplete, strings.Join(down, " is down; host "))
}

// isOld reports whether a host runs the first release with entities, whose instances have no mark.
func (v *view) isOld(id string) bool {
	n, ok := v.ring.Get(id)
	return ok && !strings.Contains(n.Meta, ".")
}

func oldHost(id string) error  { return fmt.Errorf("host %s: %w", id, ErrOldHost) }
func noHost(kind string) error { return fmt.Errorf("kind %q: %w", kind, ErrNoHost) }
func isRunning(s membership.Status) bool {
	return s == membership.StatusAlive || s == membership.StatusSuspect
}

// toAll forwards a request to every running member, because a draining host is not announced, and
// merges the replies.
func (g gateway) toAll(ctx context.Context, event string, q adminRequest) (all adminReply, err error) {
	var refs, missing []string
	announced, answered := make(map[string]bool), false
	for _, m := range g.cluster.Members() {
		announced[m.ID] = m.Hosts(q.Kind) || q.Kind == "" && len(m.EntityKinds()) > 0
		if isRunning(m.Status) {
			refs = append(refs, adminName+"@"+m.ID)
		} else if announced[m.ID] && m.Status == membership.StatusDown {
			missing = append(missing, "host "+m.ID+" is down")
		}
	}
	if q.Kind != "" {
		q.Reader = g.reader(NewClient(ctx, g.cluster, q.Kind).current())
	}
	failures := make(map[string]mishap)
	for ref, result := range genserver.MultiCall[adminReply](ctx, g.cluster.Kernel(), refs, event, q) {
		id, r := ref[len(adminName)+1:], result.Reply
		switch absent := errors.Is(result.Err, transport.ErrNoServer); {
		case absent && announced[id]:
			missing = append(missing, oldHost(id).Error())
		case absent || r.Outcome.Code == codeOf(errNotHosted):
		case result.Err != nil:
			missing = append(missing, fmt.Sprintf("member %s: %v", id, errors.Unwrap(result.Err)))
		case r.Outcome != activateReply{}:
			missing = append(missing, fmt.Sprintf("host %s: %s", id, r.Outcome.Text))
		default:
			answered, all.Found = true, all.Found || r.Found
			all.Loads, all.Pending = topKeys(append(all.Loads, r.Loads...), q.Limit), oldest(append(all.Pending, r.Pending...), q.Limit)
			for key, f := range r.Failures {
				if f.At.After(failures[key].At) {
					failures[key] = f
				}
			}
		}
	}
	for i, p := range all.Pending {
		if f := failures[failureKey(p.ID, p.Key, p.Method)]; p.Method != "" || !f.At.Before(p.Created) {
			all.Pending[i].Error = f.Text
		}
	}
	switch slices.Sort(missing); {
	case len(missing) > 0 && !all.Found:
		return all, fmt.Errorf("%w: %s", ErrIncomplete, strings.Join(missing, "; "))
	case !answered && q.Kind != "":
		return all, noHost(q.Kind)
	}
	return all, nil
}

// reader returns a ready host in store mode, preferably the local one, or "".
func (g gateway) reader(r *routes) (id string) {
	for _, to := range r.hosts {
		if to.stored && (id == "" || to.suffix == "") {
			id = to.id
		}
	}
	return id
}

// handleScan streams the states of a kind in the format of readScan, followed by an activateReply
// with the outcome. Closing the stream ends the scan.
func (g gateway) handleScan(_ context.Context, _ genserver.From, q adminRequest, _ io.Reader) (struct{}, io.Reader, error) {
	ctx, cancel := context.WithCancel(context.Background())
	r, w := io.Pipe()
	go func() {
		defer w.Close()
		defer cancel()
		out, b, size := bufio.NewWriter(w), batch{from: g.nonce, to: g.nonce}, 0
		flush := func() bool {
			_, err := out.Write(appendString(nil, string(appendBatch(nil, b))))
			b.entries, size = b.entries[:0], 0
			return err == nil
		}
		err := g.scan(ctx, q, func(key string, state []byte) bool {
			b.entries, size = append(b.entries, entry{key: key, state: string(state)}), size+len(key)+len(state)+entryOverhead
			return size < batchBytes || flush()
		})
		flush()
		trailer, _ := wire.AppendBody([]byte{0}, outcomeOf(err), nil) // its strings are valid
		out.Write(trailer)
		out.Flush() // fails only if the caller has gone
	}()
	return struct{}{}, cancelingReader{r, cancel}, nil
}

type cancelingReader struct {
	*io.PipeReader
	cancel func()
}

func (r cancelingReader) Close() error {
	r.cancel()
	return r.PipeReader.Close()
}

func (g gateway) scan(ctx context.Context, q adminRequest, visit func(key string, state []byte) bool) error {
	if err := cmp.Or(q.validate(scanEvent), g.cluster.CheckRouting()); err != nil {
		return err
	}
	c := NewClient(ctx, g.cluster, q.Kind)
	r := c.current()
	reader := g.reader(r)
	for id, to := range r.hosts {
		if r.isOld(id) { // it may be in either mode
			return oldHost(id)
		} else if reader != "" && !to.stored {
			return fmt.Errorf("%w: host %s has no Store yet", ErrMoving, id)
		}
	}
	switch h, _ := g.host(q.Kind); {
	case h != nil && h.store != nil && (reader != "" || len(r.hosts) == 0):
		if err := h.migration.awaitImports(ctx); err != nil {
			return err
		}
		return scanStore(ctx, h.store, q.Kind, visit)
	case q.Local:
		return errNotHosted
	case reader != "":
		q.Local = true
		return Admin{g.cluster.Kernel(), reader}.scan(ctx, q, visit)
	}
	return cmp.Or(c.scan(ctx, visit), incomplete(c.current().downHosts()))
}
