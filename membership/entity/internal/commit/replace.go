package commit

import "context"

// This file implements [Committer.Replace] in both modes.

func (c *memoryCommitter) Replace(_ context.Context, s Snapshot) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.committed = s
	s.SaveAlarms(&c.meta)
	c.mode.Alarms.Set(c.key, 0) // an alarm that keeps its time would also keep its backoff
	c.mode.Alarms.Set(c.key, s.Alarm)
	return nil
}

func (c *storeCommitter) Replace(ctx context.Context, s Snapshot) error {
	g := group{write: true, last: s, ranAlarm: true} // as after a run, the alarm's row is written again
	c.mu.Lock()
	c.sealLocked(&g)
	c.mu.Unlock()
	return c.commitGroup(ctx, &g)
}
