package entity

import (
	"context"
	"math"
	"time"

	"github.com/clusterluck/clusterluck/transport"
)

// redialMax is the longest interval between the dials of a silent member.
const redialMax = 250 * time.Millisecond

// failover implements Kind.FailoverDelay. A member that is declared down may still hold
// states, even if it was draining and so no longer announced as a host. It is silent until
// the delay expires, it is no longer down, or it refuses a connection. Meanwhile the host
// neither settles, nor completes a drain, nor unseals a batch that the member may have taken.
//
// The fields, and the methods unless noted, require Host.mu.
type failover struct {
	host    *Host
	started bool
	silent  map[string]*silence
}

type silence struct {
	end   context.CancelFunc
	until time.Time
}

func newFailover(h *Host) failover { return failover{host: h, silent: make(map[string]*silence)} }

// start is called once the node has converged. Members that are already down are left to the
// other hosts, which know for how long. If there are none, their delay starts now.
func (f *failover) start() {
	h := f.host
	f.started = h.failoverDelay > 0
	for id, instance := range h.view.down {
		if f.started && h.view.ring.Len() == 0 && (h.store == nil || instance != "") {
			f.await(id, f.host.failoverDelay)
		}
	}
}

// waiting reports whether any member is silent.
func (f *failover) waiting() bool { return len(f.silent) > 0 }

// follow starts the delay of the members that were declared down since the view old, and
// ends it for those that are no longer down.
func (f *failover) follow(old *view) {
	if !f.started {
		return
	}
	down := f.host.view.down
	for id := range f.silent {
		if _, ok := down[id]; !ok {
			f.end(id)
		}
	}
	for id := range down {
		if _, was := old.down[id]; !was {
			f.await(id, f.host.failoverDelay)
		}
	}
}

// remaining returns the milliseconds that remain of each silent member's delay.
func (f *failover) remaining() map[string]uint32 {
	remaining := make(map[string]uint32)
	for id, s := range f.silent {
		remaining[id] = uint32(min(max(time.Until(s.until).Milliseconds(), 0), math.MaxUint32))
	}
	return remaining
}

// inherit continues the delays of another host, which may stop before they end.
func (f *failover) inherit(remaining map[string]uint32) {
	for id, ms := range remaining {
		delay := min(time.Duration(ms)*time.Millisecond, f.host.failoverDelay)
		if _, down := f.host.view.down[id]; down && f.started && f.silent[id] == nil && delay > redialMax {
			f.await(id, delay)
		}
	}
}

// await starts the delay of a member that is down, if it may hold states in memory.
func (f *failover) await(id string, delay time.Duration) {
	h := f.host
	if h.store != nil && (h.migration.complete || hasStore(h.view.down[id])) {
		return
	}
	ctx, cancel := context.WithTimeout(h.life, delay)
	s := &silence{cancel, time.Now().Add(delay)}
	f.silent[id] = s
	go func() {
		dialUntilRefused(ctx, h.cluster.Kernel(), id)
		h.lock()
		defer h.unlock()
		if f.silent[id] == s {
			f.end(id)
		}
	}()
}

func (f *failover) end(id string) {
	f.silent[id].end()
	delete(f.silent, id)
	f.host.broadcast()
}

// awaits implements membership.EntityHost.Awaits. It locks h.mu itself.
func (h *Host) awaits(id string) bool {
	h.lock()
	defer h.unlock()
	_, live := h.view.peers[id]
	return h.failover.started && live && !h.migration.complete || h.failover.silent[id] != nil
}

// dialUntilRefused returns when ctx is done, or when a new dial shows that the process of
// node id has ended. Dialing also finds a node that is back sooner than the backoff would.
func dialUntilRefused(ctx context.Context, k *transport.Kernel, id string) {
	before, _ := k.Peer(id)
	for b := backoff(0); ; {
		k.DialNow(id)
		ping, cancel := context.WithTimeout(ctx, time.Second)
		_, _ = k.Ping(ping, id) // the outcome of its dial is in the peer
		cancel()
		if p, _ := k.Peer(id); p.Attempts != before.Attempts && transport.IsConnRefused(p.Err) || !b.wait(ctx, redialMax, nil) {
			return
		}
	}
}
