package storage

import (
	"sync/atomic"
	"time"
)

const (
	// The limit of a patience is twice the duration of a recent slow statement, within these bounds.
	minSilence = 2 * time.Second
	maxSilence = time.Minute

	// slowMemory is the time for which a slow statement raises the limit.
	slowMemory = time.Minute
)

// A patience is the time without a reply after which a connection counts as silent. It follows the
// statements that succeed, so that a slow server is not mistaken for a dead one again and again. The
// zero value is ready, and is safe for concurrent use.
type patience struct {
	highest atomic.Pointer[raisedLimit]
	latest  atomic.Pointer[raisedLimit] // takes over when highest expires
}

type raisedLimit struct {
	limit time.Duration
	until time.Time
}

// current returns the limit, or minSilence if r is nil or has expired.
func (r *raisedLimit) current() time.Duration {
	if r != nil && time.Now().Before(r.until) {
		return r.limit
	}
	return minSilence
}

func (p *patience) limit() time.Duration {
	return max(p.highest.Load().current(), p.latest.Load().current())
}

// observe records the duration of a statement that has succeeded.
func (p *patience) observe(took time.Duration) {
	wanted := min(2*took, maxSilence)
	if wanted <= minSilence {
		return
	}
	raised := &raisedLimit{limit: wanted, until: time.Now().Add(slowMemory + wanted)}
	p.latest.Store(raised)
	for {
		// A quicker statement does not show that the slower ones have ended.
		old := p.highest.Load()
		if wanted < old.current() || p.highest.CompareAndSwap(old, raised) {
			return
		}
	}
}
