package genserver

import "sync/atomic"

// collapseScore is the number by which the lost stale runs must come to exceed the others. A lost run that began at
// a score of 0 counts twice, so half as many suffice if they run concurrently.
const collapseScore = 96

// A collapse detects that most of a server's stale runs are lost before their deadlines. Its callers or handlers then
// have an earlier limit, such as the timeout of an HTTP client, and the queue has grown to that limit. Hedged callers
// also cancel calls, but at various times, so they spare most runs. It is safe for concurrent use.
type collapse struct {
	score atomic.Int64
}

// noteRun records that a stale call begins to run.
func (c *collapse) noteRun() {
	// The verdict is final, because the shedding that follows it makes the losses rare.
	if score := c.score.Load(); score > 0 && score < collapseScore {
		c.score.Add(-1)
	}
}

// noteLoss records that such a run was lost, and reports whether the goodput has collapsed.
func (c *collapse) noteLoss() bool {
	score := c.score.Add(2) // one of these undoes noteRun
	return score >= collapseScore
}
