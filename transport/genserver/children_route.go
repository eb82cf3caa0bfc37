package genserver

// This file moves requests from a parent to its children.
//
// The parent takes a request from its mailbox, finds the key, and puts the request into the child's mailbox. It never
// waits for the child. A call is replaced by a new request of the child, which answers the caller directly. Interceptors
// and statistics therefore see each request once, at the child, and the parent's stop does not wait for a slow child.
//
// A local call to an idle parent takes a shortcut: the caller finds the child itself. See callChild.
//
// An endpoint has a server's name and mailbox. An item is a queued message. Its request, if it has one, tracks a call's
// deadline and reply, or carries a cast's trace.

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/clusterluck/clusterluck/transport"
)

// Route makes the parent pass each call or cast of m to the child of its key. Call it from the init function of the
// parent. It checks m as [Method.Handle] does. Incoming interceptors and [Server.Observe] see such a request at the child,
// and not at the parent. To let observers send m, call [Server.AllowObservers] on both the parent and the child.
//
// The function key returns the key of a request, which may be any string. It can run in several goroutines at once,
// and more than once for a request, so it must depend only on the request. If it panics, only that request fails.
func (cs *Children) Route[Req, Rep any](m Method[Req, Rep], key func(Req) string) {
	if key == nil {
		cs.parent.misconfigured(fmt.Errorf("%w: the route of method %q has no key function", transport.ErrConfig, m.Name))
		return
	}
	m.install(cs.parent, &route{resolve: func(k Kernel, value any) (string, any, error) {
		if req, ok := as[Req](value); ok {
			return key(req), value, nil
		}
		req, err := convert[Req](k, value)
		if err != nil {
			return "", nil, fmt.Errorf("%w: %w", transport.ErrBadRequest, err)
		}
		return key(req), req, nil
	}})
}

// A route takes the place of a handler in the parent's table.
type route struct {
	// resolve returns the key of a request, and the decoded request, so that the child need not decode it again.
	resolve func(k Kernel, value any) (key string, decoded any, err error)
}

// serve is reached only if the route was added while its request was being dispatched.
func (*route) serve(context.Context, *From, *item) (any, error) { return nil, transport.ErrNoHandler }

// keyOf is resolve, but converts a panic to a [*CrashError]. One bad request must not end the children of all keys.
func (r *route) keyOf(ep *endpoint, event string, value any) (key string, decoded any, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &CrashError{Server: ep.name, Event: event, Value: v, Stack: debug.Stack()}
		}
	}()
	return r.resolve(ep.k, value)
}

// routeOf returns the route of an event, or nil if it has none or the sender may not use it. The parent's init function
// must have returned.
func (cs *Children) routeOf(event string, role transport.Role) *route {
	table := cs.parent.handlers.Load()
	if !table.permits(role, event) {
		return nil
	}
	r, _ := table.byEvent[event].(*route)
	return r
}

// callChild is a shortcut for a local call to a parent: it puts the call directly into the mailbox of the key's child,
// which saves the switch to the parent's goroutine. It reports false if the call must go through the parent, and so
// through forward. The arguments are those of beginCall, for a call without a stream.
func (cs *Children) callChild(ctx context.Context, event string, value any, lane int, isolated bool) (c localCall, handled bool, err error) {
	ep := cs.parent.ep

	// The routes are incomplete until the parent's init function has succeeded. Under EncodeLocal, the request must be
	// encoded and decoded before its key is taken.
	initSucceeded := cs.parent.serving.Load()
	if !initSucceeded || ep.encode {
		return localCall{}, false, nil
	}

	// Leave every failure to the parent, which reports it.
	r := cs.routeOf(event, transport.RoleNode) // a local caller has the role of a node
	if r == nil {
		return localCall{}, false, nil
	}
	key, decoded, err := r.keyOf(ep, event, value)
	if err != nil {
		return localCall{}, false, nil
	}

	child := cs.childIfParentSleeps(key)
	if child == nil {
		return localCall{}, false, nil
	}

	// If the child has begun to stop, it refuses the call. The parent then starts a new child for it.
	c, err = child.ep.beginCall(ctx, event, decoded, nil, lane, isolated)
	isStopping := err == transport.ErrNoServer
	return c, !isStopping, err
}

// childIfParentSleeps returns the child of key, or nil if there is none. It also returns nil unless the parent sleeps
// for lack of work, rather than because it is paused, stopping or held back by SetMaxAsync. Such a parent has passed on
// a caller's earlier casts, so a direct call cannot overtake them.
func (cs *Children) childIfParentSleeps(key string) (child *keyedChild) {
	ep := cs.parent.ep
	ep.mu.Lock()
	if cs.parent.isUndisturbed() && ep.box.isAsleep() && !ep.box.isGated() {
		child = cs.byKey[key]
	}
	ep.mu.Unlock()
	return child
}

// forward passes a message that the parent has taken from its mailbox to its child. It reports false if the event has no
// route.
func (cs *Children) forward(it *item) bool {
	parent := cs.parent
	from := source{node: parent.ep.node, role: transport.RoleNode} // a local sender
	if it.from != nil {
		from = *it.from
	}
	route := cs.routeOf(it.event, from.role)
	if route == nil {
		return false
	}

	// The message reaches no handler of the parent. The parent's statistics include its children's, so the message would
	// otherwise count as handled twice.
	parent.passedOver.Add(1)

	key, value, err := route.keyOf(parent.ep, it.event, it.value)
	if err != nil {
		cs.failWithoutKey(it, from.node, err)
		return true
	}
	if err := cs.move(it, key, value); err != nil {
		parent.ep.lose(it, err)
	}

	// The parent is done with the message, whether it has moved or failed.
	if it.req != nil {
		parent.noteEnded(it.req) // removes a remote call from the parent's open calls
	}
	it.release() // drops the reference to the read buffer
	return true
}

// failWithoutKey fails a message from the given node for which keyOf has returned err. The message fails as if a handler
// of the parent could not decode it.
func (cs *Children) failWithoutKey(it *item, node string, err error) {
	parent := cs.parent
	if crash, ok := err.(*CrashError); ok {
		parent.ep.logPanic("key function panicked", crash.Value, crash.Stack)
		err = fmt.Errorf("%w: the key function panicked: %v", transport.ErrBadRequest, crash.Value)
	}
	parent.handled++
	parent.sender.node = node
	parent.conclude(it, nil, err)
	it.release()
}

// move puts a message into the mailbox of its key's child. value is the decoded request.
//
// If move returns an error, the message is still the parent's, which must fail it. If the child's mailbox refuses the
// message, move reports that loss itself, and returns nil.
func (cs *Children) move(it *item, key string, value any) error {
	parent := cs.parent.ep
	parent.mu.Lock()
	c, err := cs.lockChildLocked(key)
	if err != nil {
		parent.mu.Unlock()
		failureLogger(parent.k).Warn("a request was refused, because its server has too many children", "server", Label(parent.name), "err", err)
		return err
	}

	// Both endpoints are now locked. The child stays locked until it has the message, so that it cannot begin to stop.
	child := c.ep
	lane := parent.box.laneOfRun() // the message keeps its urgency

	// A request belongs to one endpoint, so the child gets a new one in its place. A plain cast has no request, and
	// moves as it is.
	moved := item{event: it.event, value: value, from: it.from, size: it.size}
	if it.req != nil {
		moved.req, err = parent.replaceLocked(it.req, child)
	}
	parent.mu.Unlock()
	if err != nil {
		child.mu.Unlock()
		return err
	}
	child.takeFromParentAndUnlock(lane, &moved)
	return nil
}

// takeFromParentAndUnlock offers a message to the mailbox of the child ep, and unlocks ep. It reports the loss of a
// message that the mailbox refuses.
func (ep *endpoint) takeFromParentAndUnlock(lane int, it *item) {
	// A node that shuts down waits for its servers to finish their work, and checks them all again whenever a
	// server's localCasts has grown. This child may have had no work at the last check, so count the message even if
	// it is a call.
	ep.localCasts++

	// A cast to a busy child has to wait. Begin to measure whether a backlog builds up; see load.go.
	if it.isCast() && !ep.box.isAsleep() && ep.current != nil {
		ep.watchLoad()
	}

	if _, err := ep.offerAndUnlock(lane, *it, nil); err != nil {
		ep.reportLoss(it, err)
		if it.isCast() && !it.isRemote() {
			ep.logLostCasts(it.event, err, 1)
		}
	}
}

// A callID identifies an open call by the means with which its caller cancels it.
type callID struct {
	remote transport.CallRef
	local  *slot
}

// A forwarding links a call to the child's request that has replaced it.
type forwarding struct {
	from, to *request
	order    uint64 // counts the forwarded calls of the family
}

func (r *request) id() callID {
	if r.isRemote() {
		return callID{remote: r.extra.call}
	}
	return callID{local: r.slot}
}

// replaceLocked returns the request of child that replaces the parent's request r. A call's new request answers the
// caller directly. Both endpoints are locked.
func (ep *endpoint) replaceLocked(r *request, child *endpoint) (*request, error) {
	replacement := child.newRequest(r.kind)
	replacement.extra = r.extra
	if r.kind != ofCall {
		return replacement, nil
	}

	// The call would deadlock if the child waits for the caller. That could not be checked before the child was known.
	caller := r.callerOrigin()
	if caller.isAwaitedBy(child.addr) {
		return nil, transport.ErrCallCycle
	}

	// Fail if the call has timed out or been canceled in the queue. From here on, those events end the replacement.
	if !r.state.CompareAndSwap(pending, forwarded) {
		return nil, r.why()
	}

	// Each endpoint counts time from its own base, so the deadline is converted.
	replacement.slot, replacement.isolated, replacement.budget = r.slot, r.isolated, r.budget
	if r.deadline != 0 {
		replacement.deadline = child.deadlines.fromTime(ep.deadlines.toTime(r.deadline))
	}

	// The new request takes over the link to the handler that has made the call, for the detection of cycles.
	replacement.up.Store(r.up.Swap(nil))
	ep.family.recordForwarding(r, replacement)
	return replacement, nil
}

// callerOrigin returns an origin that lists the servers which wait for the call r.
func (r *request) callerOrigin() origin {
	o := origin{up: r.up.Load()}
	if r.extra != nil {
		o.via = r.extra.via
	}
	return o
}

// recordForwarding records that a child's request has replaced a call. The caller still knows only the old request, and
// its cancellation must find the new one.
func (f *family) recordForwarding(from, to *request) {
	to.marks.Store(markForwarded) // makes it call forgetForwarding when it ends
	f.forwardings++
	f.forwarded[from.id()] = forwarding{from: from, to: to, order: f.forwardings}
}

// replacementOf returns the open request that has replaced the call r, or nil.
func (ep *endpoint) replacementOf(r *request) *request {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	f := ep.family.forwarded[r.id()]
	if f.from != r { // the call has ended, and another one may be using its slot
		return nil
	}
	return f.to
}

// forgetForwarding removes the call r, which has ended, from the families of the servers that it has passed through.
func (r *request) forgetForwarding() {
	for c := r.ep.keyed; c != nil; c = c.set.parent.ep.keyed {
		parent := c.set.parent.ep
		parent.mu.Lock()
		delete(parent.family.forwarded, r.id())
		parent.mu.Unlock()
	}
}

// findCall returns the child's request for a remote call, or nil. f may be nil.
func (f *family) findCall(call transport.CallRef) *request {
	if f == nil {
		return nil
	}
	return f.forwarded[callID{remote: call}].to
}

// callsFrom returns the children's requests for the calls that arrived on a connection, oldest first. f may be nil.
func (f *family) callsFrom(link transport.LinkID) (calls []*request) {
	if f == nil {
		return nil
	}
	var found []forwarding
	for id, call := range f.forwarded {
		if id.local == nil && id.remote.Link() == link {
			found = append(found, call)
		}
	}

	slices.SortFunc(found, func(a, b forwarding) int { return cmp.Compare(a.order, b.order) })
	for _, call := range found {
		calls = append(calls, call.to)
	}
	return calls
}
