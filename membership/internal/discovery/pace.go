package discovery

import (
	"math/rand/v2"
	"time"
)

// The defaults of the pauses in a [Config].
const (
	DefaultPauseMin   = 500 * time.Millisecond
	DefaultPauseMax   = 10 * time.Second
	DefaultPauseLater = time.Minute
)

// lookupBurst is the number of lookups that changes of the pace can cause in quick succession. Later ones
// are PauseMin apart, because a lookup can lead to the next change: during a fork, a seed may welcome the
// node and then reject its gossip.
const lookupBurst = 10

// A Pace chooses the pauses between the lookups of one seed. It does no I/O and reads no clock, so the
// simulator uses it too. It is not safe for concurrent use.
type Pace struct {
	cfg   Config
	hurry bool
	next  time.Duration // the next pause at the fast pace
	paid  time.Time     // when the lookups so far would have ended, had each taken PauseMin
}

// NewPace returns the fast pace of c, with its jitter drawn from rng.
func NewPace(c Config, rng *rand.Rand) *Pace {
	c.Rand = rng
	c = c.withDefaults()
	return &Pace{cfg: c, hurry: true, next: c.PauseMin}
}

// Change selects the fast or the slow pace, and returns the pause that replaces the current one. The
// fast pace begins with a lookup, which the shortest pause follows. Only a burst delays that lookup.
func (p *Pace) Change(now time.Time, hurry bool) time.Duration {
	p.hurry, p.next = hurry, p.cfg.PauseMin
	if !hurry {
		return p.draw()
	}
	allowed := p.paid.Add(-(lookupBurst - 1) * p.cfg.PauseMin)
	return max(allowed.Sub(now), 0)
}

// Pause records a lookup, and returns the pause after it.
func (p *Pace) Pause(now time.Time) time.Duration {
	if p.paid.Before(now) {
		p.paid = now
	}
	p.paid = p.paid.Add(p.cfg.PauseMin)
	return p.draw()
}

// draw returns the next pause. It has a jitter of 50% either way, so that nodes that start together do
// not stay synchronized.
func (p *Pace) draw() time.Duration {
	pause := p.cfg.PauseLater
	if p.hurry {
		pause = p.next
		p.next = min(2*p.next, p.cfg.PauseMax)
	}
	return pause/2 + time.Duration(p.cfg.Rand.Int64N(int64(pause)+1))
}
