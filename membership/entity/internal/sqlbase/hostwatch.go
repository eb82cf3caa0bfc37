package sqlbase

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	// hostGrace is the time for which a message may wait for a store's first host, which may be starting.
	hostGrace = 10 * time.Second

	// hostInterval is the least time between two checks for that host.
	hostInterval = 5 * time.Minute
)

// A HostWatch warns of messages in a store that no host has used, as when their kind runs in memory. Any
// host of a store reports the rows of such kinds, but without one only the sender knows of them.
// It is safe for concurrent use, and needs no Close.
type HostWatch struct {
	store entity.VersionFetcher
	log   *slog.Logger
	quiet atomic.Bool // a check is planned or recent, or has found a host
}

// WatchHosts returns the HostWatch of s. A nil log means [slog.Default].
func WatchHosts(s entity.VersionFetcher, log *slog.Logger) *HostWatch {
	return &HostWatch{store: s, log: log}
}

// enqueued plans a check. It does not block, because the caller may hold the last connection.
func (w *HostWatch) enqueued(kind string) {
	if w != nil && w.quiet.CompareAndSwap(false, true) {
		time.AfterFunc(hostGrace, func() { w.check(kind) })
	}
}

// check looks for the store's ID, which the first host creates. A sender may have no right to read the queue.
func (w *HostWatch) check(kind string) {
	ctx, cancel := context.WithTimeout(context.Background(), hostGrace)
	defer cancel()
	version, err := w.store.FetchVersion(ctx, IDKind, IDKey)
	if version > 0 {
		return
	}
	if err == nil { // the sender's own statements report an outage
		cmp.Or(w.log, slog.Default()).Warn("entity message waits for a host that has this Store",
			"to", kind, "cause", "no host has used this Store; set it as the Kind.Store of the receiver")
	}
	time.AfterFunc(hostInterval, func() { w.quiet.Store(false) })
}
