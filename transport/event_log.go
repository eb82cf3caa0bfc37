package transport

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"

	"github.com/clusterluck/clusterluck/transport/internal/failurelog"
	"github.com/clusterluck/clusterluck/transport/internal/session"
)

// serverFull is an event that only the logger receives: requests from Node have been waiting for
// the local Server for fullAfter.
const serverFull EventKind = -1

// streamsFull is another such event: a request or reply to Node has waited for a stream slot.
const streamsFull EventKind = -2

// repliesCut is another: a connection to Node is closing, although Count long replies have not been sent.
const repliesCut EventKind = -3

// describeEvent returns the level and the message with which e is logged. An event for which no case returns is
// routine, and is logged at level Debug.
func (k *Kernel) describeEvent(e *Event) (slog.Level, string) {
	switch {
	case e.Kind == serverFull:
		return slog.LevelWarn, "a server is full, and delays the casts of its senders"
	case e.Kind == streamsFull:
		return slog.LevelWarn, "a connection has reached its limit on streams, and further ones wait"
	case e.Kind == repliesCut:
		return slog.LevelWarn, "large replies were cut off, because their connection did not close in time"
	case e.Kind == GaveUp:
		return slog.LevelWarn, "stopped redialing after too many failed attempts"
	case e.Kind == DialFailed && isTLSRejection(e.Err) && k.local.Keys == nil:
		// Config.Keys is exempt. It has no certificate to check, and a new node is routinely rejected until the other
		// nodes have learned its key.
		return slog.LevelWarn, "TLS handshake failed; check the certificates of both nodes"
	case (e.Kind == DialFailed || e.Kind == Refused) && session.IsTooOld(e.Err):
		return slog.LevelWarn, "cannot connect to a node whose version is too old; upgrade it"
	case e.Kind == LinkUp, e.Kind == LinkDown:
		if e.Peer.Role == RoleNode { // clients connect and disconnect routinely
			return slog.LevelInfo, e.Kind.String()
		}
	case k.isBestEffort(e.Server), e.Reason == reasonNotConnected:
		// These losses need no warning. The protocol of a best-effort server recovers by itself, and a sender that
		// found no connection has received an error.
	case e.Kind == Unconfirmed:
		return slog.LevelWarn, "casts may be lost: the connection broke before they were acknowledged"
	case e.Kind == Dropped:
		return slog.LevelWarn, "outgoing casts were dropped"
	case e.Kind == Lost:
		return slog.LevelWarn, "incoming casts were dropped"
	}
	return slog.LevelDebug, e.Kind.String()
}

// isTLSRejection reports whether either node has rejected the other in a TLS handshake. A handshake
// that only breaks off is routine when a node stops.
func isTLSRejection(err error) bool {
	op, isOp := errors.AsType[*net.OpError](err)
	switch {
	case !errors.Is(err, ErrTLS):
		return false
	case isOp:
		return op.Op == "remote error" // an alert
	}
	brokeOff := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe)
	return !brokeOff && !isTimeout(err) && !isReset(err) && !errors.Is(err, context.Canceled)
}

// logEvent logs an event. Warnings go to k.failures, which limits repeats.
func (k *Kernel) logEvent(e *Event) {
	if e.Kind == Refused && e.Reason != reasonStatus {
		return // k.gate, which guards the listener, logs the clients that fail to authenticate
	}
	level, message := k.describeEvent(e)
	log := k.log
	if level >= slog.LevelWarn {
		log = k.failures
	}
	if !log.Enabled(context.Background(), level) {
		return
	}

	args := []any{"node", e.Node}
	add := func(name, value string) {
		if value != "" {
			args = append(args, name, value)
		}
	}
	isPublicKind := e.Kind > 0 // the kinds that only the logger receives are negative, and have no name
	if level >= slog.LevelWarn && isPublicKind {
		add("event", e.Kind.String()) // the message of a warning lacks the kind, for which an operator may search
	}
	add("server", e.Server)
	add("addr", e.Addr)
	add("via", e.Peer.Via)
	add("reason", e.Reason)

	// The logged counts of losses must add up to the total. If k.failures omits a record as a repeat, it adds the
	// record's failurelog.Count to a later record.
	switch {
	case e.Count == 0:
	case e.Kind == Dropped, e.Kind == Unconfirmed, e.Kind == Lost, e.Kind == repliesCut:
		args = append(args, "count", failurelog.Count(e.Count))
	default:
		args = append(args, "count", e.Count)
	}

	// The EOF at the end of a graceful close is no error.
	closedCleanly := e.Kind == LinkDown && errors.Is(e.Err, errLeft) && errors.Is(e.Err, io.EOF)
	if e.Err != nil && !closedCleanly {
		args = append(args, "err", e.Err)
	}

	// The record gets the time of the event, which may have waited in the queue.
	r := slog.NewRecord(e.Time, level, message, 0)
	r.Add(args...)
	_ = log.Handler().Handle(context.Background(), r) // a logging error cannot be reported
}

// closeLog logs the remaining events and counts of lost casts. It stops waiting when late is closed.
func (k *Kernel) closeLog(late <-chan struct{}) {
	k.logs.close(late)
	flushed := make(chan struct{})
	k.spawnLoose(func() {
		defer close(flushed)
		failurelog.Flush(k.failures)
	})
	select {
	case <-flushed:
	case <-late:
	}
}
