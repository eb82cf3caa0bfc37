package membership

import (
	"sync/atomic"
	"time"
)

// blockedWarnEvery is the number of probe intervals between two warnings about one blocked eviction.
const blockedWarnEvery = 600

// A blockedEviction holds the reason that overdue members stay in the ring.
type blockedEviction struct {
	reason atomic.Value // a string; see State.EvictionBlocked

	// Only the gossip server uses these.
	checkAt, warnAt time.Time
}

func (b *blockedEviction) String() string {
	reason, _ := b.reason.Load().(string)
	return reason
}

// watchEviction reports an eviction that Eviction.Side forbids. It checks once per probe interval,
// because that costs O(members).
func (g *gossip) watchEviction(now time.Time) {
	b, period := &g.blocked, g.cfg.Profile.period()
	if g.cfg.Eviction.After == 0 || now.Before(b.checkAt) {
		return
	}
	b.checkAt = now.Add(period)
	reason := g.node.EvictionBlocked(now)
	switch {
	case reason == "" && b.String() != "":
		g.log.Info("eviction is no longer blocked")
		b.warnAt = time.Time{}
	case reason != "" && !now.Before(b.warnAt):
		g.log.Warn("eviction is blocked, so members that are down keep their keys", "reason", reason)
		b.warnAt = now.Add(blockedWarnEvery * period)
	}
	b.reason.Store(reason)
}
