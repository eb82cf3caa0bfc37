package membership

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/hostmeta"
	"github.com/clusterluck/clusterluck/transport"
	"github.com/clusterluck/clusterluck/transport/genserver"
)

// cmdPoolHealth is the event of [Operator.PoolHealth]. A node that has it can also drain its pools.
const cmdPoolHealth = "pool-health"

// Pools returns the sorted pools of which m is a member. A node that is down, stopped or drained is in none.
func (m Member) Pools() []string {
	if m.Status == StatusDown || m.Status == StatusStopped {
		return nil
	}
	return hostmeta.Pools(m.Meta)
}

// PoolHealth describes what one node knows about pools, in addition to [Member.Pools]. Its lists are
// sorted. The zero value has nothing to report.
type PoolHealth struct {
	// Drain is the progress of [Operator.Drain] on the node's pools.
	Drain DrainState `json:"drain,omitempty"`
	// Drained lists the pools that the node would be in without that drain.
	Drained []string `json:"drained,omitempty"`
	// Failing lists the pools that are empty, and on which a request of this node has failed for that
	// reason within the last minute.
	Failing []string `json:"failing,omitempty"`
	// DeadServers lists the servers that have crashed permanently, and fail the node's share of a pool:
	// each has refused a request within the last minute, or has the name of one of the node's pools.
	// Like CrashedServers, it is empty unless the node is in a pool.
	DeadServers []string `json:"dead_servers,omitempty"`
	// CrashedServers lists the other servers that have crashed permanently.
	CrashedServers []string `json:"crashed_servers,omitempty"`
}

func (h PoolHealth) isZero() bool {
	return h.Drain == "" && len(h.Failing)+len(h.DeadServers)+len(h.CrashedServers) == 0
}

// PoolHealth returns the state of this node's pools, and of those to which it sends. It works on clients too.
func (c *Cluster) PoolHealth() PoolHealth {
	now, registered := time.Now(), c.pools.ledger.Registered()
	h := PoolHealth{Drain: c.pools.drain.state()}
	for _, name := range c.pools.emptyPools.recent(now) {
		if c.Pool(name).Ring().Len() == 0 {
			h.Failing = append(h.Failing, name)
		}
	}
	if h.Drain != "" {
		h.Drained = registered
	}
	if len(registered) == 0 || c.pools.ledger.Withdrawn() || c.Out() {
		return h
	}

	dead, refusedLocally := c.kernel.Stats().Dead, c.pools.missingServers.recent(now)
	for _, name := range slices.Sorted(maps.Keys(dead)) {
		refuses := now.Sub(dead[name]) < failureWindow || slices.Contains(refusedLocally, name)
		if refuses || slices.Contains(registered, name) {
			h.DeadServers = append(h.DeadServers, name)
		} else {
			h.CrashedServers = append(h.CrashedServers, name)
		}
	}
	return h
}

// PoolHealth calls [Cluster.PoolHealth] on the remote node. A node of a version before 1.0 may reject the
// request, so call it only if [State.PoolHealth] is set.
func (o Operator) PoolHealth(ctx context.Context) (PoolHealth, error) {
	return genserver.Call[PoolHealth](ctx, o.Kernel, o.ref(), cmdPoolHealth, struct{}{})
}

// drainsPools reports whether the remote node's release can be told to drain its pools.
func (o Operator) drainsPools(ctx context.Context) (bool, error) {
	_, err := o.PoolHealth(ctx)
	if errors.Is(err, transport.ErrNoHandler) {
		return false, nil
	}
	return err == nil, err
}

const (
	// failureWindow is the time for which a failed request is reported.
	failureWindow = time.Minute

	// failuresMax limits the names in a recentFailures, because a program may generate them.
	failuresMax = 100
)

// recentFailures holds the names of pools or servers for which requests have failed. The zero value is
// empty. It is safe for concurrent use.
type recentFailures struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// add records a failure, unless too many other names have failed recently.
func (f *recentFailures) add(now time.Time, name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.last == nil {
		f.last = make(map[string]time.Time)
	}
	if _, listed := f.last[name]; !listed {
		f.expireLocked(now)
		if len(f.last) >= failuresMax {
			return
		}
	}
	f.last[name] = now
}

// recent returns the sorted names that have failed within failureWindow.
func (f *recentFailures) recent(now time.Time) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expireLocked(now)
	return slices.Sorted(maps.Keys(f.last))
}

func (f *recentFailures) expireLocked(now time.Time) {
	maps.DeleteFunc(f.last, func(_ string, at time.Time) bool { return now.Sub(at) >= failureWindow })
}
