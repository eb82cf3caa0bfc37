package commit

import (
	"context"

	"github.com/clusterluck/clusterluck/membership/entity/internal/dedup"
)

// This file implements [Committer.Replace] and [Committer.Erase] in both modes.

func (c *memoryCommitter) Replace(_ context.Context, s Snapshot, edit func(*dedup.Meta)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	edit(&c.meta)
	c.committed = s
	s.SaveAlarms(&c.meta)
	c.mode.Alarms.Set(c.key, 0) // an alarm that keeps its time would also keep its backoff
	c.mode.Alarms.Set(c.key, s.Alarm)
	return nil
}

func (c *memoryCommitter) Erase(ctx context.Context, s Snapshot) error {
	return c.Replace(ctx, s, (*dedup.Meta).EraseReplies)
}

func (c *storeCommitter) Replace(ctx context.Context, s Snapshot, edit func(*dedup.Meta)) error {
	return c.replace(ctx, group{last: s}, edit)
}

func (c *storeCommitter) Erase(ctx context.Context, s Snapshot) error {
	// A row that only gets a new time keeps its last error, so it is deleted first.
	if err := c.replace(ctx, group{last: s, unschedule: true}, (*dedup.Meta).EraseReplies); err != nil {
		return err
	}
	return c.Schedule(ctx, s)
}

func (c *storeCommitter) replace(ctx context.Context, g group, edit func(*dedup.Meta)) error {
	g.write = true
	g.ranAlarm = true // as after a run, the alarm's row is written again
	c.mu.Lock()
	edit(&c.meta)
	c.sealLocked(&g)
	c.mu.Unlock()
	return c.commitGroup(ctx, &g)
}
