package genserver

// This file runs the life of one key's child.
//
//	begin   waits for the key's previous child, and registers the name
//	start   runs an incarnation
//	follow  takes over when that has ended: it runs the OnStop functions, and then calls start again or end
//	end     frees the name, and so lets the key's next child begin
//
// The mailbox accepts requests from before begin until the child drains. Every graceful end is a drain: an idle end,
// Children.Stop, the child's own Stop and the parent's. Later requests go to a new child, so a request never has to
// be sent twice. Only end ends the endpoint, even after Kill, because the next child must wait for OnStop.

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver/internal/work"
)

// onStopTime is the time for which the next child of a key waits for the OnStop functions of the previous one. It waits
// as long for the running handler of a child that was killed, or that has crashed in an Async function, and for the
// Async functions whose calls awaitEnd has failed.
const onStopTime = shutdownTime

// initTime limits the init function of a child. No caller's deadline applies to that function, so one that hangs, as in a
// query on a dead connection, would otherwise block its key for the life of the parent.
const initTime = time.Minute

// A keyedChild is one of [Children]. It has one endpoint, and an incarnation for each start.
type keyedChild struct {
	set  *Children
	key  string
	ep   *endpoint
	used atomic.Int64 // the last use, on the clock of ep.deadlines

	// Guarded by ep.mu.
	idleTimer *time.Timer // nil before the first start, and if the set has no idle time
	cutoff    work.Cutoff // of the parent's stop
}

// An ending passes an incarnation that has been detached between its own goroutine and follow.
type ending struct {
	hadRequest      bool          // the incarnation has taken a message from the queue, so a restart makes progress
	handlerReturned chan struct{} // closed when its last handler has returned
	mayCleanUp      chan struct{} // closed when it may run its OnStop functions
}

func newKeyedChild(cs *Children, key string) *keyedChild {
	parent := cs.parent.ep
	c := &keyedChild{set: cs, key: key, ep: newEndpoint(parent.k, childName(parent.name, key))}
	c.ep.keyed = c
	c.ep.box.setNeverBlocks()

	// The endpoint is in use before it is registered, so it cannot wait for these.
	c.ep.claims, c.ep.troubled, c.ep.kernelValues = parent.claims, parent.troubled, parent.kernelValues
	return c
}

// begin starts the child once the key's previous child, which may be nil, has ended.
func (c *keyedChild) begin(previous *keyedChild) {
	if previous != nil {
		previous.awaitEnd()
	}
	if err := c.register(); err != nil {
		c.failQueue(err)
		c.end(err)
		return
	}
	c.start()
}

// register gives the child its name. A child of an earlier parent may hold the name until it has cleaned up.
func (c *keyedChild) register() error {
	for {
		holder := local(c.ep.k, c.ep.name)
		if holder == nil || holder.keyed == nil {
			return c.ep.k.Register(c.ep.name, c.ep)
		}
		holder.keyed.awaitEnd()
	}
}

// awaitEnd waits until c has ended, on behalf of the key's next child.
//
// A stopping child waits for its deferred calls. The request that would answer such a call, like the update for a long
// poll, may be queued at the next child, so the key would be blocked until the call's deadline. awaitEnd therefore fails
// those calls after four fifths of the call timeout. A waiting call then has the last fifth for OnStop and init.
func (c *keyedChild) awaitEnd() {
	const checks = 16
	interval := max(c.ep.deadlines.timeout()/20, time.Millisecond)

	// The time in which c works through its queue does not count, or its last calls would get no time for their replies.
	waited := 0
	for !isClosedWithin(c.ep.done, interval) {
		calls := c.lastDeferredCalls()
		if len(calls) == 0 {
			continue
		}
		waited++
		if waited < checks {
			continue
		}
		for _, r := range calls {
			c.ep.settle(r, answered, nil, transport.ErrStopped)
		}
	}

	if waited >= checks {
		c.awaitAsyncs()
	}
}

// awaitAsyncs waits up to onStopTime for the Async functions of an ended child. Their contexts have been canceled, but
// one may still complete a write, which the next child's init function must see.
func (c *keyedChild) awaitAsyncs() {
	deadline := time.Now().Add(onStopTime)
	for c.ep.asyncs.Load() > 0 && time.Now().Before(deadline) {
		time.Sleep(10 * time.Millisecond)
	}
}

// lastDeferredCalls returns the deferred calls of a stopping child that has handled all of its requests.
func (c *keyedChild) lastDeferredCalls() []*request {
	ep := c.ep
	ep.mu.Lock()
	defer ep.mu.Unlock()
	if !ep.draining || ep.hasQueuedRequestsLocked() {
		return nil
	}
	return ep.calls.listDeferred()
}

// start starts an incarnation. If its init function fails, follow deals with that as with any other end.
func (c *keyedChild) start() {
	cs := c.set
	if cs.killed.Load() {
		c.end(transport.ErrStopped)
		return
	}

	_, _ = c.ep.start(context.Background(), func(ctx context.Context, s *Server) error {
		if !c.prepare() {
			return transport.ErrStopped
		}
		return c.runInit(ctx, s)
	})
}

// runInit calls the program's init function, and cancels its context after initTime. It waits for the function in any
// case, because the OnStop functions of a late one could overwrite the state of the key's next child.
func (c *keyedChild) runInit(ctx context.Context, s *Server) error {
	limit := time.AfterFunc(initTime, func() { s.root.finish(canceled, nil, nil) })
	defer limit.Stop() // the function may panic

	err := c.set.init(ctx, s, c.key)
	if !limit.Stop() {
		return fmt.Errorf("its init function exceeded the limit of %v", initTime)
	}
	return err
}

// prepare starts the idle time of a new incarnation. It reports false if the parent was killed while that was created.
func (c *keyedChild) prepare() bool {
	c.touch()
	c.ep.mu.Lock()
	defer c.ep.mu.Unlock()
	if c.set.idle > 0 && c.idleTimer == nil && !c.ep.over {
		c.idleTimer = time.AfterFunc(c.set.idle, c.drainIfIdle)
	}
	return !c.set.killed.Load()
}

// touch records a use of the child. c may be nil.
func (c *keyedChild) touch() {
	if c != nil && c.set.idle > 0 {
		c.used.Store(c.ep.deadlines.now())
	}
}

// drainIfIdle stops a child that is idle. A request that arrives meanwhile is handled by this child or by the next.
func (c *keyedChild) drainIfIdle() {
	if c.checkIdle() {
		c.drain()
	}
}

// checkIdle reports whether the child is idle. If it is not, checkIdle sets the timer for the next check.
func (c *keyedChild) checkIdle() bool {
	ep, idle := c.ep, c.set.idle
	ep.mu.Lock()
	defer ep.mu.Unlock()
	if ep.draining {
		return false
	}

	left := idle - time.Duration(ep.deadlines.now()-c.used.Load())
	switch {
	case left > 0:
		c.idleTimer.Reset(left)
	case ep.current == nil || ep.hasRequestsLocked() || ep.current.ledgerLocked().Awaited() > 0:
		c.idleTimer.Reset(max(idle/16, time.Millisecond))
	default:
		return true
	}
	return false
}

// hasRequestsLocked reports whether a call or a cast is queued or being handled, or a call waits for its reply.
func (ep *endpoint) hasRequestsLocked() bool {
	return ep.hasQueuedRequestsLocked() || ep.calls.numDeferred() > 0
}

// hasQueuedRequestsLocked reports whether a call or a cast is queued or being handled.
func (ep *endpoint) hasQueuedRequestsLocked() bool {
	for it := range ep.box.unfinished {
		if it.isRequest() {
			return true
		}
	}
	return false
}

// drain makes the child refuse requests, and end once it has handled its queue. Unlike Server.Stop, it also applies to a
// child that has no incarnation now.
func (c *keyedChild) drain() {
	cutoff := c.set.parent.cutoff().ForChild()

	ep := c.ep
	ep.mu.Lock()
	c.cutoff = c.cutoff.Min(cutoff)
	ep.draining = true
	ep.box.setPaused(false)
	if ep.current != nil {
		ep.current.limitAsyncsLocked(c.cutoff)
	}
	wake := ep.box.interrupt()
	ep.mu.Unlock()
	rouse(wake)
}

// kill kills the child's incarnation, if it has one, and discards its queue.
func (c *keyedChild) kill() {
	c.ep.mu.Lock()
	s := c.ep.current
	c.ep.mu.Unlock()
	if s != nil {
		s.Kill()
	}
	c.discardQueue()
}

// follow takes over from the incarnation s, which has been detached.
func (c *keyedChild) follow(s *Server) {
	// A restart that takes no request from the queue could repeat forever.
	crashed := errors.Is(s.why, transport.ErrCrashed)
	mayRestart := crashed && s.ending.hadRequest
	switch {
	case mayRestart:
	case s.why == transport.ErrStopped && (s.serving.Load() || c.set.killed.Load()):
		c.discardQueue() // it is empty, unless the child was killed
	default:
		c.failQueue(s.why)
	}

	c.cleanUp(s)
	if mayRestart && c.keepsRequests() {
		c.start()
		return
	}
	c.end(s.why)
}

// keepsRequests reports whether requests wait for a new incarnation. If none does, the child accepts no more.
func (c *keyedChild) keepsRequests() bool {
	c.ep.mu.Lock()
	defer c.ep.mu.Unlock()
	if c.ep.hasRequestsLocked() {
		return true
	}
	c.ep.draining = true
	return false
}

// cleanUp lets the ended incarnation s run its OnStop functions, and waits until they have returned or used up their
// time. The goroutine of s runs them, and the channels of s.ending tell the two goroutines of each other's progress.
func (c *keyedChild) cleanUp(s *Server) {
	cs := c.set

	// A child that was killed may still be in a handler. If that hangs, it must not block the key for good. Its OnStop
	// functions then run whenever the handler returns.
	if !isClosedWithin(s.ending.handlerReturned, onStopTime) {
		c.ep.logUnfinished("children were replaced while a handler was still running", 1)
		close(s.ending.mayCleanUp)
		return
	}

	// Wait for a turn under SetMaxOnStop, which lasts until this function returns. The time of the OnStop functions
	// begins only with that turn.
	if s.hasOnStop.Load() {
		endTurn := cs.beginCleanup()
		defer endTurn()
	}
	close(s.ending.mayCleanUp)
	if isClosedWithin(s.gone, onStopTime) { // the OnStop functions have returned
		return
	}
	c.ep.logUnfinished("OnStop functions of children have used up their time", 1)
	cs.delayStopUntilGone(s)
}

// delayStopUntilGone makes the parent's stop wait for the late OnStop functions of s, because the program may exit after
// that stop. The key may get a new child meanwhile.
func (cs *Children) delayStopUntilGone(s *Server) {
	cs.parent.ep.mu.Lock()
	cs.addRunningLocked()
	cs.parent.ep.mu.Unlock()
	go func() {
		<-s.gone
		cs.doneRunning()
	}()
}

// isClosedWithin waits for c to be closed, and reports false if d passes first.
func isClosedWithin(c <-chan struct{}, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-c:
		return true
	case <-timer.C:
		return false
	}
}

// takeQueue makes the child refuse requests, and removes the queued ones. It takes none from a running incarnation.
func (c *keyedChild) takeQueue() []item {
	c.ep.mu.Lock()
	defer c.ep.mu.Unlock()
	if c.ep.current != nil {
		return nil
	}
	c.ep.draining = true
	return c.ep.box.drain()
}

// discardQueue discards the requests of a child that was killed.
func (c *keyedChild) discardQueue() { c.ep.discard(c.takeQueue(), 0) }

// failQueue fails the requests of a child that could not start.
func (c *keyedChild) failQueue(cause error) {
	// The callers get the cause of a crash, but not its stack.
	if crash, ok := cause.(*CrashError); ok {
		cause = crash.withoutStack()
	}

	// cause may be the error of a request that the init function has made. handlerError keeps a caller from mistaking
	// it for an error of the caller's own request.
	err := handlerError(fmt.Errorf("start the child of key %.80q: %w", c.key, cause))

	// A call fails with the cause, and a cast counts as dropped. Internal items, such as ticks, are only discarded.
	openCalls, casts := 0, 0
	items := c.takeQueue()
	for i := range items {
		switch it := &items[i]; {
		case it.isCast():
			casts++
			c.ep.lose(it, transport.ErrDropped)
		case it.isCall():
			if it.req.isOpen() { // its caller still waits, and so receives err
				openCalls++
			}
			c.ep.lose(it, err)
		}
	}

	// Log the failure if a cast was lost, or if no caller has received it. Otherwise it may be routine, as for an
	// unknown key.
	if casts > 0 || openCalls == 0 {
		logFailure(c.ep.k, "child failed to start", c.ep.name, err)
	}
}

// end ends the endpoint, which has no incarnation.
func (c *keyedChild) end(reason error) {
	c.ep.end(reason)
	c.ep.mu.Lock()
	stopTimer(&c.idleTimer)
	c.ep.mu.Unlock()

	c.set.remove(c)
	c.set.doneRunning()
}
