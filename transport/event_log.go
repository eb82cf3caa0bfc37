package transport

import (
	"context"
	"log/slog"
)

// serverFull is an event that only the logger receives: requests from Node have been waiting for
// the local Server for fullAfter.
const serverFull EventKind = -1

// streamsFull is another such event: a request or reply to Node has waited for a stream slot.
const streamsFull EventKind = -2

// describeEvent returns the level and the message with which e is logged.
func (k *Kernel) describeEvent(e *Event) (slog.Level, string) {
	switch {
	case e.Kind == serverFull:
		return slog.LevelWarn, "a server is full, and delays the casts of its senders"
	case e.Kind == streamsFull:
		return slog.LevelWarn, "a connection has reached its limit on streams, and further ones wait"
	case e.Kind == GaveUp:
		return slog.LevelWarn, "stopped redialing after too many failed attempts"
	case e.Kind == LinkUp, e.Kind == LinkDown:
		if e.Peer.Role == RoleNode { // clients connect and disconnect routinely
			return slog.LevelInfo, e.Kind.String()
		}
	case k.isBestEffort(e.Server), e.Reason == reasonNotConnected:
		// The sender repairs the loss, or has received an error.
	case e.Kind == Unconfirmed:
		return slog.LevelWarn, "casts may be lost: the connection broke before they were acknowledged"
	case e.Kind == Dropped:
		return slog.LevelWarn, "outgoing casts were dropped"
	case e.Kind == Lost:
		return slog.LevelWarn, "incoming casts were dropped"
	}
	return slog.LevelDebug, e.Kind.String()
}

// logEvent logs an event. Warnings have a limit on repeats.
func (k *Kernel) logEvent(e *Event) {
	if e.Kind == Refused && e.Reason != reasonStatus {
		return // the gate logs unauthenticated clients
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
	if level >= slog.LevelWarn && e.Kind != serverFull && e.Kind != streamsFull {
		add("event", e.Kind.String()) // so that a search for the kind finds the line
	}
	add("server", e.Server)
	add("addr", e.Addr)
	add("via", e.Peer.Via)
	add("reason", e.Reason)
	if e.Count > 0 {
		args = append(args, "count", e.Count)
	}
	if e.Err != nil {
		args = append(args, "err", e.Err)
	}
	r := slog.NewRecord(e.Time, level, message, 0)
	r.Add(args...)
	_ = log.Handler().Handle(context.Background(), r) // a logging error cannot be reported
}
