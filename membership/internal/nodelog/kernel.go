package nodelog

import (
	"context"
	"log/slog"
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/message"
	"github.com/clusterluck/clusterluck/transport"
)

// KernelLogger returns the logger for the kernel of the node self, whose gossip server has the given
// name. The queue's logger must have self as its "node", so the kernel's "node" becomes "peer".
func (q *Queue) KernelLogger(self, gossip string) *slog.Logger {
	return slog.New(kernelHandler{Handler: q.log.Handler(), queue: q, self: self, gossip: gossip})
}

type kernelHandler struct {
	slog.Handler
	queue        *Queue
	self, gossip string
}

// Handle implements [slog.Handler]. It passes a record of the kernel to the queue, and waits for an important one to be
// written.
func (h kernelHandler) Handle(ctx context.Context, r slog.Record) error {
	// Copy the record, and note what it is about. The kernel's attribute "node" names the other end, so it becomes
	// "peer".
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	var peer, server, pool string
	var essential bool
	for a := range r.Attrs {
		switch a.Key {
		case "node":
			a.Key, peer = "peer", a.Value.String()
		case "server":
			server = a.Value.String()
		case "pool":
			pool = a.Value.String()
		case "count", "stack":
			// A count reports events such as lost casts, and a stack reports a crash.
			essential = true
		}
		out.AddAttrs(a)
	}

	// Hundreds of clients connect and exit routinely, so their links are logged only at the debug level.
	aboutLink := r.Message == transport.LinkUp.String() || r.Message == transport.LinkDown.String()
	if aboutLink && message.IsClient(peer) {
		out.Level = slog.LevelDebug
		if !h.Enabled(ctx, out.Level) {
			return nil
		}
	}

	// A queued record is lost if the program exits. So wait for a warning or an error that is essential, or is about
	// the program's servers or the settings. A warning that names no peer, server or pool counts as being about the
	// settings. Do not wait for other records, so that a slow log delays neither links nor gossip.
	ofProgram := server != "" && server != h.gossip
	ofSettings := out.Level == slog.LevelWarn && peer == "" && server == "" && pool == ""
	if out.Level >= slog.LevelWarn && (essential || ofProgram || ofSettings) {
		h.queue.addAndWait(ctx, h.Handler, out)
		return nil
	}
	h.queue.add(h.Handler, out)
	return nil
}

// WithAttrs implements [slog.Handler]. It does not repeat the node's ID.
func (h kernelHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(slices.DeleteFunc(attrs, slog.String("node", h.self).Equal))
	return h
}

// WithGroup implements [slog.Handler].
func (h kernelHandler) WithGroup(name string) slog.Handler {
	h.Handler = h.Handler.WithGroup(name)
	return h
}
