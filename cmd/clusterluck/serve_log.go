package main

import (
	"context"
	"log/slog"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/clusterhttp"
)

// levels are how loud the log is about what a node learns. What is not here is for info.
var levels = map[membership.EventKind]slog.Level{
	membership.Suspected: slog.LevelDebug, membership.Message: slog.LevelDebug,
	membership.Relayed: slog.LevelDebug, membership.Unreachable: slog.LevelDebug, membership.Direct: slog.LevelDebug, // the node logs these
	membership.Down: slog.LevelWarn, membership.Ousted: slog.LevelWarn, membership.Conflict: slog.LevelWarn,
	membership.Foreign: slog.LevelWarn, membership.Crowded: slog.LevelWarn, membership.Drifted: slog.LevelWarn,
	membership.Clash: slog.LevelError, membership.Unsaved: slog.LevelError,
}

// tellEvents writes to the log what the node learns of its cluster, until ctx ends.
func (e *env) tellEvents(ctx context.Context, c *membership.Cluster, log *slog.Logger) {
	for x := range c.EventsSince(ctx, 0) {
		log.Log(ctx, levels[x.Kind], clusterhttp.NewEvent(x).Meaning, "event", x.Kind)
	}
}
