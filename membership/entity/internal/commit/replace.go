package commit

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// This file implements [Committer.Replace], [Committer.Delete] and [Committer.Erase] in both modes.

func (c *memoryCommitter) Replace(_ context.Context, s Snapshot, exported *dedup.Meta) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.committed, c.meta.Imports = s, exported.Imports
	s.SaveAlarms(&c.meta)
	c.mode.Alarms.Set(c.key, 0) // an alarm that keeps its time would also keep its backoff
	c.mode.Alarms.Set(c.key, s.Alarm)
	return nil
}

func (c *memoryCommitter) Delete(ctx context.Context, s Snapshot) error {
	return c.Replace(ctx, s, &dedup.Meta{Imports: c.meta.Imports})
}

func (c *memoryCommitter) Erase(ctx context.Context, s Snapshot) error {
	c.mu.Lock()
	c.meta.EraseReplies()
	c.mu.Unlock()
	return c.Delete(ctx, s)
}

func (c *storeCommitter) Replace(ctx context.Context, s Snapshot, exported *dedup.Meta) error {
	if !exported.HasRequests() {
		return c.replace(ctx, group{last: s})
	}
	c.edit(func(m *dedup.Meta) {
		m.RestoreRequests(exported)
		m.Trim(time.Now())
	})
	if err := c.checkRoom(0); err != nil {
		return fmt.Errorf("%w: %v", protocol.ErrBadState, err)
	}
	return c.replace(ctx, group{last: s, mayMove: c.mode.Requests.Open()})
}

func (c *storeCommitter) Delete(ctx context.Context, s Snapshot) error {
	if err := c.eraseRows(ctx, dedup.MaxBareResult); err != nil {
		return err
	}
	c.edit((*dedup.Meta).EraseRequestReplies)
	return c.replace(ctx, group{last: s})
}

func (c *storeCommitter) Erase(ctx context.Context, s Snapshot) error {
	if err := c.eraseRows(ctx, 1); err != nil {
		return err
	}
	c.edit((*dedup.Meta).EraseReplies)
	// A row that only gets a new time keeps its last error, so it is deleted first.
	if err := c.replace(ctx, group{last: s, unschedule: true}); err != nil {
		return err
	}
	return c.Schedule(ctx, s)
}

func (c *storeCommitter) edit(f func(*dedup.Meta)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.meta)
}

func (c *storeCommitter) replace(ctx context.Context, g group) error {
	g.write = true
	g.ranAlarm = true // as after a run, the alarm's row is written again
	c.mu.Lock()
	c.finalizeLocked(&g)
	c.mu.Unlock()
	return c.commitGroup(ctx, &g)
}
