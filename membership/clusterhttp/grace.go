package clusterhttp

import (
	"sync"
	"time"
)

// maxGrace is how long a node stays ready while the members disagree. A hung member does
// not report its ring until it is declared down, and must not make all others unready.
const maxGrace = 30 * time.Second

// A gracePeriod records when the members last agreed. It begins with the first agreement.
type gracePeriod struct {
	mu     sync.Mutex
	agreed time.Time
}

// lasts reports whether the members agree, or did within maxGrace.
func (p *gracePeriod) lasts(now time.Time, agree bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if agree {
		p.agreed = now
	}
	return now.Sub(p.agreed) < maxGrace
}

// end requires a new agreement before the node is ready.
func (p *gracePeriod) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.agreed = time.Time{}
}
