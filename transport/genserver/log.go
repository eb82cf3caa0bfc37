package genserver

import (
	"context"
	"log/slog"

	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/internal/failurelog"
)

// This file logs the failures that no caller receives. Each record names its server by [Label], so
// that the servers of many keys share one limit on repeats.

// failureLogger returns the logger of k, or the default one if k has none.
func failureLogger(k Kernel) *slog.Logger {
	if k, ok := k.(interface{ FailureLogger() *slog.Logger }); ok {
		return k.FailureLogger()
	}
	return failurelog.New(nil)
}

// logCrash logs a panic that ends an incarnation.
func (ep *endpoint) logCrash(crash *CrashError) {
	failureLogger(ep.k).Error("server crashed", "server", Label(ep.name), "event", crash.Event, "err", crash, "stack", string(crash.Stack))
}

// logPanic logs a panic in a callback that does not end the server.
func (ep *endpoint) logPanic(message string, value any, stack []byte) {
	failureLogger(ep.k).Error(message, "server", Label(ep.name), "panic", value, "stack", string(stack))
}

// reportPanic is like logPanic, and also passes the panic to the observer.
func (ep *endpoint) reportPanic(message string, value any, stack []byte) {
	ep.logPanic(message, value, stack)
	ep.observe(Observation{Server: ep.name, Err: &CrashError{Server: ep.name, Value: value, Stack: stack}})
}

// logFailedCast logs the error of a cast or a timer message. It omits the error of a handler that
// has only noticed the end of its incarnation, which logs the number of such casts.
// The failure also counts as a use of one of Children.
func (s *Server) logFailedCast(event, from string, err error) {
	s.ep.keyed.touch() // it may hold a batch that it has failed to flush, which an idle end would lose

	log := failureLogger(s.ep.k)
	if !log.Enabled(context.Background(), slog.LevelWarn) {
		return
	}
	code, text, _ := describe(err)
	if code == "canceled" && s.root.Err() != nil {
		return
	}
	log.Warn("cast failed", "server", Label(s.ep.name), "event", event, "from", from, "err", text)
}

// logLostCasts logs n local casts that left the mailbox unhandled.
func (ep *endpoint) logLostCasts(event string, why error, n int) {
	log := failureLogger(ep.k)
	if !log.Enabled(context.Background(), slog.LevelWarn) {
		return
	}
	code, _, _ := describe(why)
	log.Warn("local casts were dropped", "server", Label(ep.name), "event", event, "reason", code, "count", failurelog.Count(n))
}

// logDiscarded logs the casts that were waiting when the endpoint ended: those among its last items, and
// the given number in the kernel's backlogs.
func (ep *endpoint) logDiscarded(items []item, claimed int) {
	local, remote := make(map[string]int), claimed
	for i := range items {
		switch it := &items[i]; {
		case !it.isCast():
		case it.isRemote():
			remote++
		default:
			local[it.event]++
		}
	}

	for event, n := range local {
		ep.logLostCasts(event, transport.ErrNoServer, n)
	}
	ep.logUnfinished("queued casts of other nodes were discarded, because their server has ended", remote)
}

// logLateStop logs the calls and the running handler of s, which Stop is about to kill. The end of s
// logs its other casts.
func (ep *endpoint) logLateStop(s *Server) {
	n := 0
	ep.mu.Lock()
	if ep.current == s {
		for range ep.calls.all {
			n++
		}
		if ep.box.isHandlingCast() {
			n++
		}
	}
	ep.mu.Unlock()
	ep.logUnfinished("requests were canceled, because their server did not stop in time", n)
}

// logUnfinished logs n requests that the end of a server has cut short, unless n is zero.
func (ep *endpoint) logUnfinished(message string, n int) {
	if n > 0 {
		failureLogger(ep.k).Warn(message, "server", Label(ep.name), "count", failurelog.Count(n))
	}
}

// logOverload logs the start or the end of an overload.
func (ep *endpoint) logOverload(begins bool) {
	log, stats := failureLogger(ep.k), ep.count()
	if !begins {
		log.Info("server is no longer overloaded", "server", Label(ep.name))
		return
	}
	log.Warn("server is overloaded: its calls are refused or time out", "server", Label(ep.name), "waiting", stats.Waiting, "async", stats.Async)
}

// logFailure logs an error of the server's life cycle.
func logFailure(k Kernel, message, server string, err error) {
	_, text, _ := describe(err)
	failureLogger(k).Error(message, "server", Label(server), "err", text)
}
