package genserver

import (
	"context"
	"log/slog"

	"github.com/clusterluck/clusterluck/transport/internal/failurelog"
)

// This file logs the failures that no caller receives. Each record names its server by [Label], so
// that the servers of many keys share one limit on repeats.

// failureLogger returns the logger of k, or one for panics only if k has none.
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
// has only noticed the end of its incarnation.
func (s *Server) logFailedCast(event, from string, err error) {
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

// logLostCast logs a local cast that left the mailbox unhandled. The kernels log remote ones.
func (ep *endpoint) logLostCast(event string, why error) {
	log := failureLogger(ep.k)
	if !log.Enabled(context.Background(), slog.LevelWarn) {
		return
	}
	code, _, _ := describe(why)
	log.Warn("local casts were dropped", "server", Label(ep.name), "event", event, "reason", code, "count", failurelog.Count(1))
}

// logFailure logs an error of the server's life cycle.
func logFailure(k Kernel, message, server string, err error) {
	_, text, _ := describe(err)
	failureLogger(k).Error(message, "server", Label(server), "err", text)
}
