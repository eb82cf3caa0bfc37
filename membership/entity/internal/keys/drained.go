package keys

import (
	"maps"
	"strings"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
)

// drainedHosts holds the instances in memory mode that have handed over all their receipts, with the time
// at which each is forgotten. A sender that was cut off needs it to tell a drain from a crash.
type drainedHosts map[string]time.Time

// note records the drains that a status request reports.
func (d drainedHosts) note(req protocol.StatusRequest, now time.Time) {
	for instance, millis := range req.Remembered {
		if _, known := d[instance]; !known {
			d[instance] = now.Add(time.Duration(millis) * time.Millisecond)
		}
	}
	caller, _, draining := strings.Cut(req.Drained, "/")
	if draining && !protocol.ParseInstance(caller).Stored() {
		d[caller] = now.Add(route.DoubtTime)
	}
}

// prune forgets the drains that have expired, and those of hosts that are announced again.
func (d drainedHosts) prune(p *route.Placement, now time.Time) {
	for _, host := range p.Hosts {
		delete(d, host.Instance.Name)
	}
	for _, instance := range p.Down {
		delete(d, instance.Name)
	}
	maps.DeleteFunc(d, func(_ string, until time.Time) bool { return !now.Before(until) })
}

// RememberedDrains returns the value of protocol.StatusRequest.Remembered.
func (t *Table) RememberedDrains() map[string]uint32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.drained.prune(t.epoch.Placement, now)
	remaining := make(map[string]uint32)
	for instance, until := range t.drained {
		remaining[instance] = uint32(until.Sub(now).Milliseconds())
	}
	return remaining
}
