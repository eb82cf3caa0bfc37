package sqlbase

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The limit of a patience is twice the duration of the slowest recent statement, within these bounds.
	minSilence = 2 * time.Second
	maxSilence = time.Minute

	// slowMemory is the time for which a slow statement raises the limit.
	slowMemory = time.Minute
)

// A patience is the time without a reply after which a connection counts as silent. It follows the
// statements that succeed, so that a slow server is not mistaken for a dead one again and again. The
// zero value is ready, and is safe for concurrent use.
type patience struct {
	raising sync.Mutex
	raised  atomic.Pointer[[]raisedLimit] // highest first; never modified once it is stored
}

type raisedLimit struct {
	limit time.Duration
	until time.Time
}

func (p *patience) limit() time.Duration {
	raised := p.raised.Load()
	if raised == nil {
		return minSilence
	}
	now := time.Now()
	for _, r := range *raised {
		if now.Before(r.until) {
			return r.limit
		}
	}
	p.raised.CompareAndSwap(raised, nil) // all have expired
	return minSilence
}

// observe records the duration of a statement that has succeeded.
func (p *patience) observe(took time.Duration) {
	// Rounding keeps the number of distinct limits small.
	wanted := min(2*took, maxSilence).Round(time.Second / 10)
	if wanted <= minSilence {
		return
	}
	p.raising.Lock()
	defer p.raising.Unlock()
	now := time.Now()
	var raised []raisedLimit
	if old := p.raised.Load(); old != nil {
		// A quicker statement does not show that the slower ones have ended.
		obsolete := func(r raisedLimit) bool { return r.limit <= wanted || now.After(r.until) }
		raised = slices.DeleteFunc(slices.Clone(*old), obsolete)
	}
	raised = append(raised, raisedLimit{limit: wanted, until: now.Add(slowMemory + wanted)})
	p.raised.Store(&raised)
}
