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

// A Pace chooses the pauses between the lookups of one seed. It does no I/O and reads no clock, so the
// simulator uses it too. It is not safe for concurrent use.
type Pace struct {
	cfg   Config
	hurry bool
	next  time.Duration // the next pause at the fast pace
}

// NewPace returns the fast pace of c, with its jitter drawn from rng.
func NewPace(c Config, rng *rand.Rand) *Pace {
	c.Rand = rng
	c = c.withDefaults()
	return &Pace{cfg: c, hurry: true, next: c.PauseMin}
}

// Change selects the fast or the slow pace, and returns the pause that replaces the current one. The
// fast pace begins with a lookup, which the shortest pause follows.
func (p *Pace) Change(hurry bool) time.Duration {
	p.hurry, p.next = hurry, p.cfg.PauseMin
	if hurry {
		return 0
	}
	return p.Pause()
}

// Pause returns the pause after a lookup. It has a jitter of 50% either way, so that nodes that start
// together do not stay synchronized.
func (p *Pace) Pause() time.Duration {
	pause := p.cfg.PauseLater
	if p.hurry {
		pause = p.next
		p.next = min(2*p.next, p.cfg.PauseMax)
	}
	return pause/2 + time.Duration(p.cfg.Rand.Int64N(int64(pause)+1))
}
