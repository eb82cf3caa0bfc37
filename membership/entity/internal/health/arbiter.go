package health

import (
	"context"
	"sync"
	"time"
)

const (
	// withdrawAfter is how long another host must use the store while this one cannot. It exceeds
	// the time by which hosts differ in recovering from a shared outage.
	withdrawAfter = 12 * time.Second

	// lastChance is the final part of that time, in which a short probe decides. The failure of a long
	// one shows only that the store was unusable when it began.
	lastChance = 2 * time.Second

	// headStart is the time after which the other hosts are asked, although the first probe has no result yet.
	headStart = 500 * time.Millisecond

	// A withdrawn host returns once its store has worked for minHold. That time doubles, up to maxHold,
	// whenever the host withdraws again within maxHold of its return.
	minHold = 10 * time.Second
	maxHold = 5 * time.Minute
)

// A verdict is the monitor's view of the store after one probe.
type verdict struct {
	failed bool // this probe has failed
	faulty bool // the store counts as failing, or is not that of the other hosts

	outvoted bool // most hosts use another store
}

// An arbiter decides whether a host should own keys. It withdraws the host only in favor of one that
// can write to the store, so a shared outage moves no key. Only the monitor's goroutine uses it.
type arbiter struct {
	host    Host
	witness *witness
	probe   func(context.Context) error // writes to the store

	withdrawn bool
	peer      string        // the host that last reached the store, or ""
	since     time.Time     // since when the probes have favored a change, or zero
	hold      time.Duration // of the current or last withdrawal
	returned  time.Time
}

// steady reports whether the arbiter needs no further probes.
func (a *arbiter) steady() bool { return !a.withdrawn && a.since.IsZero() }

// during calls probe, and returns its error.
//
// If the network drops this host's packets to the database, the first probe fails only at its timeout.
// Starting the wait of withdrawAfter at that point would leave the host's keys unavailable for both times.
// So once the probe has run for headStart, during asks the other hosts concurrently, and starts the wait as
// soon as one of them can write.
func (a *arbiter) during(probe func() error) error {
	if !a.steady() || !a.canBeReplaced() {
		return probe()
	}
	ctx, cancel := context.WithCancel(a.host.Life)
	var asking sync.WaitGroup
	asking.Go(func() {
		if !pause(ctx, headStart) {
			return
		}
		if peer := a.witness.findWriter(ctx, a.peer); peer != "" {
			a.peer = peer
			a.since = time.Now()
		}
	})
	defer asking.Wait()
	defer cancel()
	return probe()
}

// review withdraws or announces the host if that is due.
func (a *arbiter) review(v verdict) {
	switch {
	case v.outvoted:
		// While the host is announced, it would also keep new hosts from starting.
		a.since = time.Time{}
		if !a.withdrawn && a.canBeReplaced() && a.set(true) {
			a.hold = minHold
			a.host.Log.Warn("giving up this host's keys, because most hosts use another entity store")
		}
	case a.withdrawn:
		a.considerReturn(v)
	default:
		a.considerWithdrawal(v)
	}
}

// considerWithdrawal withdraws the host once its probes have failed for withdrawAfter while another host
// could write.
//
// The order of the evidence matters. Suppose that the database is down for all hosts, and recovers just
// after this host's probe has failed. A peer then reports success, although this host would succeed too. So
// the host probes once more after the peer's reply, and withdraws only if that probe fails as well.
func (a *arbiter) considerWithdrawal(v verdict) {
	if !v.failed || !a.canBeReplaced() || !a.peerReachesStore() {
		a.since = time.Time{}
		return
	}
	if a.since.IsZero() {
		a.since = time.Now()
	}
	if time.Since(a.since) < withdrawAfter-lastChance {
		return
	}
	// The last evidence must be a failure of this host that follows a success of the other.
	ctx, cancel := context.WithTimeout(a.host.Life, max(lastChance, a.witness.probeTimeout()*2/5))
	defer cancel()
	switch err := a.probe(ctx); {
	case err == nil || a.host.Life.Err() != nil:
		a.since = time.Time{}
	case time.Since(a.since) >= withdrawAfter:
		a.withdraw()
	}
}

// withdraw gives up the host's keys, and decides for how long the store must work before the host takes
// them back. A connection that fails every few minutes would move the keys back and forth, so that time
// doubles with each withdrawal that closely follows a return.
func (a *arbiter) withdraw() {
	if !a.set(true) {
		return
	}
	if !a.returned.IsZero() && time.Since(a.returned) < maxHold {
		a.hold = min(2*a.hold, maxHold)
	} else {
		a.hold = minHold
	}
	a.host.Log.Warn("giving up this host's keys, because another host can use the entity store", "peer", a.peer)
}

// considerReturn announces a withdrawn host again once its store has worked for a.hold.
//
// Waiting is useful only while another host serves the keys. If the other hosts lose the store after this
// one has recovered, it returns early. If they have all stopped or withdrawn, it returns even with a
// failing store, because the kind would otherwise have no host at all.
func (a *arbiter) considerReturn(v verdict) {
	switch {
	case len(a.witness.peers()) == 0: // callers are better served by the store's error than by no host
	case v.failed || v.faulty:
		a.since = time.Time{}
		return
	case a.since.IsZero():
		a.since = time.Now()
		return
	case time.Since(a.since) < a.hold && a.peerReachesStore():
		return
	}
	if !a.set(false) {
		return
	}
	a.returned = time.Now()
	if !a.host.Draining() { // a drained host stays without keys
		a.host.Log.Info("taking back this host's keys")
	}
}

// set withdraws or announces the host, and reports whether that succeeded.
func (a *arbiter) set(withdrawn bool) bool {
	ctx, cancel := context.WithTimeout(a.host.Life, a.host.Router.Cluster().Kernel().CallTimeout())
	defer cancel()
	err := a.host.SetUnfit(ctx, withdrawn)
	// A withdrawal may take effect despite an error, and must then be undone like any other.
	if err != nil && !withdrawn {
		return false
	}
	a.withdrawn = withdrawn
	a.since = time.Time{}
	return true
}

// canBeReplaced reports whether the host owns keys, and all other hosts are in store mode. A host in
// memory mode could not serve the keys that it gained.
func (a *arbiter) canBeReplaced() bool {
	hosts := a.host.Router.Placement().Hosts
	for _, h := range hosts {
		if !h.Instance.Stored() {
			return false
		}
	}
	_, announced := hosts[a.host.Router.Cluster().ID()]
	return announced
}

// peerReachesStore reports whether another announced host can write to the store now. It asks the
// one that last could, and a few others if that one cannot.
func (a *arbiter) peerReachesStore() bool {
	a.peer = a.witness.findWriter(a.host.Life, a.peer)
	return a.peer != ""
}
