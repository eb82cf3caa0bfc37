package boltstore

import (
	"context"
	"log/slog"
	"time"
)

// A progress logs a task that has run for a second, and again at each progressInterval. A nil progress does nothing.
type progress struct {
	ctx  context.Context
	log  *slog.Logger
	task string
	next time.Time
}

const progressInterval = 5 * time.Second

func newProgress(ctx context.Context, log *slog.Logger, task string) *progress {
	return &progress{ctx, log, task, time.Now().Add(time.Second)}
}

// report returns an error if the task must end. The unit names the amounts.
func (p *progress) report(unit string, done, total uint64) error {
	if p == nil {
		return nil
	}
	if now := time.Now(); !now.Before(p.next) {
		p.next = now.Add(progressInterval)
		p.log.Info(p.task, unit, done, "total", total)
	}
	return p.ctx.Err()
}
