package keys

import (
	"context"
	"math"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/route"
)

// minInheritedDelay is the least remainder of another host's failover delay that is continued. Two
// hosts would otherwise pass the last milliseconds back and forth.
const minInheritedDelay = 250 * time.Millisecond

// failover implements Kind.FailoverDelay. A member that is declared down may still hold states,
// even if it was draining and so no longer announced as a host. It is silent until the delay
// expires, it is no longer down, or its process is known to have ended. Meanwhile the host neither
// settles nor completes a drain, and keeps repeating a batch or a parcel that the member may have
// received.
type failover struct {
	enabled bool
	silent  map[string]*silence
}

type silence struct {
	end   context.CancelFunc
	until time.Time
}

// waiting reports whether any member is silent.
func (f *failover) waiting() bool { return len(f.silent) > 0 }

// remaining returns the milliseconds that remain of each silent member's delay.
func (f *failover) remaining() map[string]uint32 {
	remaining := make(map[string]uint32)
	for id, s := range f.silent {
		remaining[id] = uint32(min(max(time.Until(s.until).Milliseconds(), 0), math.MaxUint32))
	}
	return remaining
}

// EnableFailover starts to apply the failover delay, once the node has converged. Members that are
// already down are left to the other hosts, which know for how long. If there are none, their delay
// starts now.
func (t *Table) EnableFailover() {
	t.awaitMembership()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failover.enabled = t.config.FailoverDelay > 0
	if !t.failover.enabled || t.epoch.Ring.Len() > 0 {
		return
	}
	for id, instance := range t.epoch.Down {
		// A store outlives all its hosts, so a first host in store mode is no sign of a partition.
		if instance.Name != "" || !t.config.Instance.Stored() {
			t.startSilenceLocked(id, t.config.FailoverDelay)
		}
	}
	t.publishLocked()
}

// InheritFailover continues the delays in the status of another host, which may stop before they
// end.
func (t *Table) InheritFailover(remaining map[string]uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, ms := range remaining {
		delay := min(time.Duration(ms)*time.Millisecond, t.config.FailoverDelay)
		_, down := t.epoch.Down[id]
		if t.failover.enabled && down && t.failover.silent[id] == nil && delay > minInheritedDelay {
			t.startSilenceLocked(id, delay)
		}
	}
	t.publishLocked()
}

// Awaits reports whether the failover delay of a member is running, or will start when the table
// sees it down.
func (t *Table) Awaits(id string) bool {
	t.awaitMembership()
	t.mu.Lock()
	defer t.mu.Unlock()
	_, live := t.epoch.Peers[id]
	return t.failover.silent[id] != nil || live && t.failover.enabled && t.mode.statesInMemory()
}

// Peer reports whether a member is live or silent in the returned epoch.
func (t *Table) Peer(id string) (_ Epoch, live, silent bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, live = t.epoch.Peers[id]
	return t.epoch, live, t.failover.silent[id] != nil
}

// followFailoverLocked starts the delay of the members that were declared down since the placement
// old, and ends it for those that are no longer down.
func (t *Table) followFailoverLocked(old *route.Placement) {
	if !t.failover.enabled {
		return
	}
	for id := range t.failover.silent {
		if _, down := t.epoch.Down[id]; !down {
			t.endSilenceLocked(id)
		}
	}
	for id := range t.epoch.Down {
		if _, wasDown := old.Down[id]; !wasDown {
			t.startSilenceLocked(id, t.config.FailoverDelay)
		}
	}
}

// startSilenceLocked starts the delay of a member that is down, if it may hold states in memory or
// the open parcel.
func (t *Table) startSilenceLocked(id string, delay time.Duration) {
	if !t.mode.mayHoldStates(t.epoch.Down[id]) && id != t.parcelTo {
		return
	}
	ctx, cancel := context.WithTimeout(t.life, delay)
	s := &silence{end: cancel, until: time.Now().Add(delay)}
	t.failover.silent[id] = s
	go func() {
		t.config.AwaitExit(ctx, id)
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.failover.silent[id] == s {
			t.endSilenceLocked(id)
			t.notifyLocked()
		}
	}()
}

func (t *Table) endSilenceLocked(id string) {
	t.failover.silent[id].end()
	delete(t.failover.silent, id)
}
