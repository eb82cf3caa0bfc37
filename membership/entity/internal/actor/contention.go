package actor

import (
	"context"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/commit"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
)

// This file keeps the writes of other hosts from wasting the run of a handler. The version check
// would catch them, but only after the handler's external effects. Package scheduler describes the whole rule.

// fencePatience is how long a delivery competes for its key with the calls at separated replicas.
const fencePatience = time.Second

// contention holds an activation's knowledge of the other hosts that write its key.
type contention struct {
	epoch    uint64 // of Tasks.Contention, before the state was last known to be current
	admitted bool   // an update has been admitted since the state was loaded
	refused  bool   // the last update was not admitted
	slow     bool   // the handler of the last call took protocol.SlowUpdate or longer
}

// prepareRun makes the state as current as the handler of a.run needs, and reports whether it has loaded the state.
//
// Separated replicas are instances that share the store but cannot reach each other, so each serves every key. A
// delivery is the run of a message or an alarm. A stored delivery has a lease on its row, which makes the other
// replicas leave its key alone. The epoch changes whenever another host may have written this host's keys.
func (a *Activation) prepareRun(ctx context.Context, h *Handler) (loaded bool, err error) {
	// A message that was sent in memory mode has no row in the store, and so no lease.
	fromMemory := a.run.Invocation.Message != "" && a.run.Invocation.Store == ""

	// Such a message must wait while the key's previous owner still runs a handler. The epoch changes when that
	// wait ends, so read the epoch only after the message is admitted.
	if fromMemory {
		if err := a.admitFromMemory(); err != nil {
			return false, err
		}
	}

	epoch, separated := a.pool.config.Tasks.Contention()
	switch {
	case separated && fromMemory: // it has no lease, so it must yield to the deliveries that have one
		return a.prepareUpdate(ctx, commit.Latest)
	case a.run.Delivery && a.contention.epoch != epoch: // another host may have replaced the state
		return a.prepareDelivery(ctx, epoch, separated)
	}

	need, unleasedUpdate := a.freshnessAmongReplicas(h, separated)
	if separated && unleasedUpdate { // a call that may write must also yield to the deliveries that have a lease
		return a.prepareUpdate(ctx, need)
	}

	// prepare loads the state only if the cached one does not meet the need.
	loaded, err = a.prepare(ctx, need)

	// Record the epoch, so that the next delivery skips prepareDelivery, and does not load the state again. Among
	// separated replicas, the delivery must not skip it, because prepareDelivery also calls fenceUpdates.
	if err == nil && loaded && !separated {
		a.contention.epoch = epoch
	}
	return loaded, err
}

// freshnessAmongReplicas returns how current the state must be for the handler of a.run.
//
// The result unleasedUpdate reports that the run may write the key for a caller, and that no lease excludes other writers.
// It is false for a read-only handler, and for a background handler, which is a timer or a rewrite. For a delivery, it is
// false only among separated replicas, because only those consult the leases before an update.
func (a *Activation) freshnessAmongReplicas(h *Handler, separated bool) (need commit.Freshness, unleasedUpdate bool) {
	need = a.freshness(h)
	leaseExcludesWriters := separated && a.run.Delivery
	unleasedUpdate = !leaseExcludesWriters && !h.readOnly && !h.background

	// A load balancer may have sent the key's last update to another replica, so add a check of the version.
	if unleasedUpdate && a.pool.config.Mode.Shared() {
		need = need.Checked()
	}
	return need, unleasedUpdate
}

// admitFromMemory decides whether a message that was sent in memory mode may start.
//
// If the key moves during the run, Deactivate must announce a hold. It sets stopping and then reads
// fromMemory, and this function does the reverse. So either the hold is announced, or the message is turned back.
func (a *Activation) admitFromMemory() error {
	if err := a.pool.config.Tasks.AdmitFromMemory(a.key); err != nil {
		return err
	}
	a.fromMemory.Store(true)
	if a.stopping.Load() {
		return protocol.ErrRetry
	}
	return nil
}

// prepareDelivery loads the state for a message or an alarm, because another host may have replaced it.
func (a *Activation) prepareDelivery(ctx context.Context, epoch uint64, separated bool) (loaded bool, err error) {
	loaded, err = a.prepare(ctx, commit.Latest)
	if err == nil && separated {
		err = a.fenceUpdates(ctx)
	}
	if err == nil {
		a.contention.epoch = epoch
	}
	return loaded, err
}

// fenceUpdates changes the key's version. An update that another replica has admitted before the delivery's
// lease then fails its commit, instead of failing that of the delivery. It creates no record, which a job
// without a state would leave behind.
func (a *Activation) fenceUpdates(ctx context.Context) error {
	began := time.Now()
	for a.HasState() {
		_, err := a.committer.Fence(ctx, a.saved)
		if err != nil {
			a.stale = true
		}
		if err != protocol.ErrConflict || time.Since(began) >= fencePatience {
			return err
		}
		if _, err := a.prepare(ctx, commit.Latest); err != nil {
			return err
		}
	}
	return nil
}

// prepareUpdate loads the state for a call that may write, among separated replicas, and reports whether it has loaded.
// It turns the call back while another replica, the holder, runs a message or an alarm of the key.
func (a *Activation) prepareUpdate(ctx context.Context, need commit.Freshness) (loaded bool, err error) {
	tasks, c := a.pool.config.Tasks, &a.contention
	if c.slow {
		// The previous call was slow, so its commit is likely to conflict with another replica's write. If this update
		// built on that uncommitted state, it would fail too, and would then have to wait behind the key's next message
		// or alarm. So wait for the commit, and read the store.
		need = commit.Latest
	}
	if c.refused {
		// The last update was turned back. The holder is about to replace the state, so load it only once the holder
		// has finished.
		const rereadLeases = false // AdmitUpdate is called again after the load
		if err := tasks.AdmitUpdate(ctx, a.key, rereadLeases); err != nil {
			return false, err
		}
		need = commit.Latest
	}

	loaded, err = a.prepare(ctx, need)
	if err != nil {
		return loaded, err
	}

	// AdmitUpdate may answer from a recent read of the leases. That is normally safe, because a new holder calls
	// fenceUpdates, which makes this update's commit fail. In two cases the update would still commit, and waste the
	// holder's run:
	//   - The state was loaded after the holder's fenceUpdates. Loading a state clears c.admitted.
	//   - The key has no state, so fenceUpdates has changed no version.
	rereadLeases := !c.admitted || !a.HasState()
	err = tasks.AdmitUpdate(ctx, a.key, rereadLeases)
	c.admitted = err == nil
	c.refused = err != nil
	return loaded, err
}
