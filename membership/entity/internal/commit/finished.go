package commit

import "time"

// maxFinishedAge is how long a host remembers the key of a finished job.
const maxFinishedAge = 2 * time.Minute

// finishJob follows the commit of g. If its messages or alarms have left the key without a state, the key was probably
// that of a single job, and its entity stops without waiting for Kind.Idle. A key that has returned after such
// a stop is in regular use, and stays active.
func (c *storeCommitter) finishJob(g *group) {
	if !g.delivered || len(g.last.State) > 0 || c.returned {
		return
	}
	c.mu.Lock()
	held := c.held
	c.mu.Unlock()
	if held == 0 && c.activation.StopIfIdle() {
		c.finished = true
	}
}

// rememberFinished keeps the IDs of the consumed messages for the key's next activation. The store would refuse
// a late copy of one, but only after its handler had run again.
func (c *storeCommitter) rememberFinished() {
	r := &dormantRecord{key: c.key, stopped: time.Now(), epoch: c.mode.Epoch(), generation: c.generation}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.revoked {
		r.consumed = c.consumed
		c.mode.finished.add(r)
	}
}

// recallFinished takes over the result of rememberFinished, before the first Load.
func (c *storeCommitter) recallFinished() {
	r := c.mode.finished.take(c.key)
	if r != nil && r.generation == c.generation && time.Since(r.stopped) < maxFinishedAge {
		c.returned = true
		c.consumed = r.consumed
	}
}
