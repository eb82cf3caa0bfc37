package outbox

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership"
	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file measures the queues of the kinds that have no host in the ring, as when a worker is stopped
// or separated, or a release has renamed a kind. One host of the store does so for all of them.

const (
	// unhostedGrace is the age at which such rows are logged. A restart leaves a kind without a host too.
	unhostedGrace = time.Minute

	// unhostedInterval is the time between two warnings about one kind.
	unhostedInterval = 5 * time.Minute
)

// checkHost returns the reason that no host of a kind takes rows from this host's store, or nil.
func (o *InStore) checkHost(kind string) error {
	return o.Routes.Router(kind).Placement().CheckStore(o.storeID)
}

// Obstacle implements [Outbox].
func (o *InStore) Obstacle(m store.Message) error {
	err := o.checkHost(m.Kind)
	if errors.Is(err, protocol.ErrNoHost) {
		return nil
	}
	return err
}

// inspectsQueue reports whether this is the host that looks for kinds without one: the owner of the
// empty key, in the first kind that has a host of the store.
func (o *InStore) inspectsQueue() bool {
	cluster := o.router.Cluster()
	if o.router.Placement().Owner("") != cluster.ID() {
		return false
	}
	for _, m := range cluster.Members() {
		for _, kind := range m.EntityKinds() {
			if kind < o.Kind && o.checkHost(kind) == nil {
				return false
			}
		}
	}
	return true
}

// measureUnhosted returns the backlogs of the kinds that have rows but no host, as far as this host is responsible for
// them. The result is this host's contribution to membership.Cluster.Unhosted.
func (o *InStore) measureUnhosted(ctx context.Context) (queues []membership.EntityStats) {
	// Among the hosts that share a store, only one lists the kinds that have rows. That host adds them to o.unhosted,
	// the set of candidates.
	inspects := o.inspectsQueue()
	var withRows []string // includes the kinds whose rows are not due yet, which no count shows
	if inspects {
		var err error
		withRows, err = o.queue.Kinds(ctx)
		o.LogQueueFailure(err)
		o.unhosted.add(withRows...)
	}

	// A store without leases cannot list its kinds. Each host then measures the kinds to which it has sent messages.
	responsible := inspects || !o.queue.HasLeases()

	// Measure the candidates. Remove a candidate if another host is responsible for it, if it has a host, or if it has no
	// rows. This host's own kind is removed too, because the host measures that queue anyway.
	for _, kind := range o.unhosted.list() {
		whyUnhosted := o.checkHost(kind) // nil if the kind has a host
		if !responsible || kind == o.Kind || whyUnhosted == nil {
			o.unhosted.remove(kind)
			continue
		}
		q, err := o.measureKind(ctx, kind)
		switch {
		case err != nil:
			o.LogQueueFailure(err)
		case q.Messages+q.LateAlarms+q.Parked == 0 && !slices.Contains(withRows, kind):
			o.unhosted.remove(kind)
		default:
			queues = append(queues, q)
			o.warnOfWait(q, whyUnhosted)
		}
	}
	return queues
}

func (o *InStore) measureKind(ctx context.Context, kind string) (membership.EntityStats, error) {
	q, err := MeasureKind(ctx, o.queue, o.records, kind)
	for _, r := range o.router.Cluster().Separated() {
		if slices.Contains(r.Kinds, kind) {
			q.Replicas++
		}
	}
	return q, err
}

// warnOfWait logs the old rows of a kind that no instance hosts, given the error of checkHost.
func (o *InStore) warnOfWait(q membership.EntityStats, cause error) {
	oldest := max(q.OldestMessage, q.OldestAlarm)
	if q.Replicas > 0 || oldest < unhostedGrace || !o.unhosted.allowWarning(q.Kind) {
		return
	}
	awaited := "a host that has this Store"
	if errors.Is(cause, protocol.ErrNoHost) {
		awaited = "a kind that has no host"
	}
	o.Log.Warn("entity messages or alarms wait for "+awaited,
		"to", q.Kind, "messages", q.Messages, "alarms", q.LateAlarms, "oldest", oldest, "cause", cause)
}

// unhostedKinds is the set of kinds whose queues a host measures in addition to its own. The zero value is
// empty, and is safe for concurrent use.
type unhostedKinds struct {
	mu     sync.Mutex
	warned map[string]time.Time // zero before the first warning
}

func (u *unhostedKinds) add(kinds ...string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.warned == nil {
		u.warned = make(map[string]time.Time)
	}
	for _, kind := range kinds {
		if _, known := u.warned[kind]; !known {
			u.warned[kind] = time.Time{}
		}
	}
}

func (u *unhostedKinds) remove(kind string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.warned, kind)
}

func (u *unhostedKinds) list() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Collect(maps.Keys(u.warned))
}

// allowWarning reports whether a warning about a kind in the set is due, and if so counts it as given.
func (u *unhostedKinds) allowWarning(kind string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if time.Since(u.warned[kind]) < unhostedInterval {
		return false
	}
	u.warned[kind] = time.Now()
	return true
}
