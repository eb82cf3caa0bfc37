package genserver

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// Stop shuts the server down gracefully and waits for it to terminate. New messages are
// rejected immediately with [transport.ErrNoServer]. The server handles its queued
// messages, even if it is paused, waits for deferred replies to be sent, and then runs
// its [Server.OnStop] functions. Timers keep firing while calls are open.
//
// When Stop returns, the name is free again, even if the server was already
// terminating, unless a supervisor has restarted the server.
//
// If ctx is done first, Stop kills the server as [Server.Kill] does, and returns an
// error that wraps the context's cause.
//
// If a supervised server has crashed, or is being restarted with its group, Stop does
// nothing and returns nil immediately, even if a handler or an OnStop function is still
// running. The queued messages are kept for the restarted server.
//
// A handler may call Stop with its own context. If it is the server's own handler, or
// one that the server is waiting for, Stop begins the shutdown and returns without
// waiting. The following would deadlock, and must call Stop in a new goroutine:
//
//   - functions passed to OnStop, [Server.Observe], [Server.Monitor] or [Async]
//   - a handler of a supervised child that stops its supervisor
func (s *Server) Stop(ctx context.Context) error {
	ep := s.ep
	ep.mu.Lock()
	if ep.over {
		ep.endLocked(nil)
		return nil
	}
	if ep.inc != s && !ep.endsWith(s) || s.halting != nil && !ep.draining {
		ep.mu.Unlock()
		return nil
	}
	ep.draining = true
	ep.box.setPaused(false)
	refused, links := ep.box.refuseSenders()
	wake := ep.box.interrupt()
	ep.mu.Unlock()
	rouse(wake)
	for _, r := range refused {
		ep.settle(r, answered, nil, transport.ErrNoServer)
	}
	ep.resumeLinks(links)

	if from := originOf(ctx); from.waits(ep.addr) {
		return nil
	}
	select {
	case <-ep.done:
		return nil
	case <-ctx.Done():
		s.Kill()
		return fmt.Errorf("genserver: stop %q: killed: %w", ep.name, context.Cause(ctx))
	}
}

// endsWith reports whether s was the last incarnation, and the endpoint ends once what
// s registered with OnStop has run. ep is locked.
func (ep *endpoint) endsWith(s *Server) bool {
	return ep.inc == nil && ep.starts == s.start && (ep.draining || ep.owner == nil)
}

// Kill terminates the server immediately. Calls that are being handled fail with
// [transport.ErrStopped], and queued calls fail with [transport.ErrNoServer]. Queued
// casts are discarded and counted in [Stats].
//
// Kill cancels the context of a running handler, but does not wait for it. The
// [Server.OnStop] functions run after that handler returns.
func (s *Server) Kill() {
	ep := s.ep
	s.endLife()
	ep.giveUp(s, transport.ErrStopped, true)
	ep.mu.Lock()
	if ep.inc != nil || ep.starts != s.start { // its supervisor has started the next
		ep.mu.Unlock()
		return
	}
	reason := transport.ErrStopped // an owner would take a crash for a reason to start it again
	if ep.owner == nil {
		reason = s.why
	}
	ep.endLocked(reason) // also if what OnStop registered does not return
	s.endHalt()          // a supervisor may wait for the handler
}

// giveUp ends an incarnation from outside: it runs nothing any more. What waits
// stays, for the next one if this is not for good. It reports false if s was not the
// incarnation.
func (ep *endpoint) giveUp(s *Server, reason error, forGood bool) bool {
	ep.mu.Lock()
	if ep.inc != s {
		ep.mu.Unlock()
		return false
	}
	ep.draining = ep.draining || forGood
	wake := ep.box.interrupt()
	s.why = reason
	calls := ep.detach()
	ep.mu.Unlock()
	rouse(wake)
	s.failAll(calls, reason)
	return true
}

// detach removes the current incarnation, and returns the calls that it has started to
// handle, which the caller must fail. ep is locked.
func (ep *endpoint) detach() []*request {
	ep.last, ep.inc = ep.inc, nil
	ep.draining = ep.draining || ep.owner == nil // only a supervisor starts another
	return ep.calls.takeStarted(ep.box.detach())
}

// failAll fails calls of an incarnation, and ends its context.
func (s *Server) failAll(calls []*request, reason error) {
	if crash, ok := reason.(*CrashError); ok {
		reason = crash.withoutStack()
	}
	for _, r := range calls {
		r.apart.Store(true) // the next incarnation is free
		r.finish(answered, nil, reason)
	}
	s.root.finish(canceled, nil, nil)
}

// crash ends an incarnation whose handler did not return, or whose init failed.
func (s *Server) crash(reason error) {
	if crash, ok := reason.(*CrashError); ok {
		s.cast.end(crash.withoutStack())
	}
	ready := s.ready
	current := s.retire(reason)
	switch {
	case ready != nil:
		ready <- reason
	case current:
		s.ep.observe(Observation{Server: s.ep.name, Event: s.running, Err: reason})
		s.decide(reason)
	}
}

// decide lets the owner of the endpoint say what follows the crash of s. It has no say if
// the server was told to stop: it may be the owner who waits for the end.
func (s *Server) decide(reason error) {
	ended := s.endLast(reason)
	if !s.endHalt() && !ended {
		s.notify()
		s.ep.owner.crashed(s.ep, s.start, reason)
	}
}

// leave ends an incarnation that is idle, was halted, or was given up. If it was told to
// stop, the endpoint does not wait for its supervisor, which may halt one that waits for this.
func (s *Server) leave() {
	if s.retire(transport.ErrStopped) {
		s.endLast(transport.ErrStopped)
		s.endHalt()
	}
}

// endLast ends the endpoint if it ends with s, which has ended. It reports whether it did.
func (s *Server) endLast(reason error) bool {
	s.ep.mu.Lock()
	if !s.ep.endsWith(s) {
		s.ep.mu.Unlock()
		return false
	}
	s.ep.endLocked(reason)
	return true
}

// halt ends the incarnation after the handler that runs, and leaves what waits
// to the next. If ctx ends before, the incarnation is given up. What OnStop
// registered has run then, or ctx has ended, and monitors are told.
func (ep *endpoint) halt(ctx context.Context) {
	ep.mu.Lock()
	s := ep.inc
	if s == nil {
		last := ep.last
		ep.mu.Unlock()
		if last != nil {
			last.await(ctx)
			last.notify()
		}
		return
	}
	halted := make(chan struct{})
	s.halting = halted
	wake := ep.box.interrupt()
	ep.mu.Unlock()
	rouse(wake)
	select {
	case <-halted:
	case <-ctx.Done():
		if ep.giveUp(s, transport.ErrStopped, false) {
			s.endHalt()
		}
	}
	s.await(ctx)
	s.notify()
}

// await waits until what the incarnation registered with OnStop has run. If ctx
// ends before it returns, but not before the children of a supervisor, which are
// killed then, have ended.
func (s *Server) await(ctx context.Context) {
	select {
	case <-s.gone:
		return
	case <-ctx.Done():
	}
	s.endLife()
	if s.grace.Load() == 0 {
		return
	}
	timer := time.NewTimer(shutdownTime)
	defer timer.Stop()
	select {
	case <-s.gone:
	case <-timer.C:
	}
}

// endHalt ends what halt began. It returns false if nobody did.
func (s *Server) endHalt() bool {
	s.ep.mu.Lock()
	halting := s.halting
	s.halting = nil
	s.ep.mu.Unlock()
	if halting == nil {
		return false
	}
	s.notify()
	close(halting)
	return true
}

// notify tells monitors that the incarnation ended, once: those who come later watch
// the next, which does not wait for ever for what OnStop registered.
func (s *Server) notify() {
	s.ep.mu.Lock()
	told, reason := s.told, s.why
	s.told = true
	s.ep.mu.Unlock()
	if !told {
		s.ep.notify(reason)
	}
}

// retire is the last that the goroutine of an incarnation does before the
// endpoint goes on without it. It reports whether s was the incarnation, which it
// is not if it was given up, for a reason that holds then.
func (s *Server) retire(reason error) bool {
	ep := s.ep
	ep.mu.Lock()
	current := ep.inc == s
	var calls []*request
	if current {
		s.account() // before the calls are collected that it left to be answered later
		calls = ep.detach()
		ep.countEnd(reason)
		s.why = reason
	} else if s.why != nil {
		reason = s.why
	}
	ep.mu.Unlock()
	if current {
		s.failAll(calls, reason)
	}
	s.stopOwned()
	s.mu.Lock()
	hooks := s.onStop
	s.onStop = nil
	s.mu.Unlock()
	for i := len(hooks) - 1; i >= 0; i-- {
		s.runHook(hooks[i], reason)
	}
	if ep.owner != nil && s.ready == nil {
		s.notify() // before the next incarnation can start
	}
	ep.mu.Lock()
	if ep.last == s {
		ep.last = nil
	}
	ep.mu.Unlock()
	s.endLife()
	close(s.gone)
	return current
}

// runHook calls what OnStop registered. A panic there changes nothing, nor does
// runtime.Goexit: the server ends in any case.
func (s *Server) runHook(hook func(error), reason error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		returned := false
		defer func() {
			if !returned {
				s.ep.observe(Observation{Server: s.ep.name, Err: &CrashError{Server: s.ep.name, Value: recover(), Stack: debug.Stack()}})
			}
		}()
		hook(reason)
		returned = true
	}()
	<-done
}

// end ends the endpoint for good, once: the name is free, what waits fails, and
// monitors learn it. No incarnation runs.
func (ep *endpoint) end(reason error) {
	ep.mu.Lock()
	ep.endLocked(reason)
}

// endLocked does what end does for who has locked ep, so that no incarnation can have
// started since it looked. It unlocks ep. The name is free when it returns, also if another
// has ended the endpoint before.
func (ep *endpoint) endLocked(reason error) {
	if ep.over {
		reason = ep.reason
		ep.mu.Unlock()
		ep.k.Unregister(ep.name, ep, reason) // who ends it may not have come so far
		return
	}
	ep.over, ep.draining, ep.reason = true, true, reason
	ep.stale.Store(true)
	ep.deadlines.stop()
	items := ep.box.drain()
	calls, links := ep.box.refuseSenders()
	ep.mu.Unlock()

	ep.k.Unregister(ep.name, ep, reason)
	for _, r := range calls {
		r.finish(answered, nil, transport.ErrNoServer)
	}
	for i := range items {
		ep.lose(&items[i], transport.ErrNoServer)
	}
	ep.resumeLinks(links)
	ep.notify(reason)
	close(ep.done)
	if ep.owner != nil {
		ep.owner.ended(ep, reason)
	}
}
