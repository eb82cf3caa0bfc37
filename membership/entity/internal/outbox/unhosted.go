package outbox

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
)

// This file reports the rows of kinds that have no host, as after a release has renamed a kind. A
// host counts those to which it has sent, and one host of the store counts all others.

const (
	// unhostedGrace is the age at which such rows are logged. A restart leaves a kind without a host too.
	unhostedGrace = time.Minute

	// unhostedInterval is the time between two warnings about one kind.
	unhostedInterval = 5 * time.Minute
)

// hasHost reports whether a host of a kind takes rows from this host's store.
func (o *Store) hasHost(kind string) bool { return o.checkHost(kind) == nil }

// checkHost returns the reason that hasHost is false, or nil.
func (o *Store) checkHost(kind string) error {
	return o.Routes.Router(kind).Placement().CheckStore(o.storeID)
}

// Obstacle implements [Outbox].
func (o *Store) Obstacle(m store.Message) error {
	err := o.checkHost(m.Kind)
	if errors.Is(err, protocol.ErrNoHost) {
		return nil
	}
	return err
}

// noteUnhosted makes the host count the rows of a kind, until that has a host or no rows.
func (o *Store) noteUnhosted(kind string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, known := o.unhosted[kind]; !known {
		o.unhosted[kind] = time.Time{}
	}
}

func (o *Store) unhostedKinds() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Keys(o.unhosted))
}

// inspectsQueue reports whether this is the host that looks for kinds without one: the owner of the
// empty key, in the first kind that has a host of the store.
func (o *Store) inspectsQueue() bool {
	cluster := o.router.Cluster()
	if o.router.Placement().Owner("") != cluster.ID() {
		return false
	}
	for _, m := range cluster.Members() {
		for _, kind := range m.EntityKinds() {
			if kind < o.Kind && o.hasHost(kind) {
				return false
			}
		}
	}
	return true
}

// addUnhosted adds the rows of the kinds without a host to b, and logs those that are old.
func (o *Store) addUnhosted(ctx context.Context, b *store.Backlog) {
	if o.inspectsQueue() {
		kinds, err := o.queue.Kinds(ctx)
		o.LogQueueFailure(err)
		for _, kind := range kinds {
			o.noteUnhosted(kind)
		}
	}
	for _, kind := range o.unhostedKinds() {
		var other store.Backlog
		cause := o.checkHost(kind)
		if kind != o.Kind && cause != nil {
			var err error
			if other, err = o.client.Backlog(ctx, kind); err != nil {
				continue
			}
		}
		b.Messages += other.Messages
		b.LateAlarms += other.LateAlarms
		b.OldestMessage = max(b.OldestMessage, other.OldestMessage)
		b.OldestAlarm = max(b.OldestAlarm, other.OldestAlarm)
		if o.updateUnhosted(kind, other) {
			o.Log.Warn("entity messages or alarms wait for "+awaited(cause),
				"to", kind, "messages", other.Messages, "alarms", other.LateAlarms, "oldest", max(other.OldestMessage, other.OldestAlarm),
				"cause", cause)
		}
	}
}

// awaited completes a log message about waiting rows, given the error of checkHost.
func awaited(cause error) string {
	if errors.Is(cause, protocol.ErrNoHost) {
		return "a kind that has no host"
	}
	return "a host that has this Store"
}

// updateUnhosted forgets a kind that has no stranded rows, and reports whether to warn about another.
func (o *Store) updateUnhosted(kind string, stranded store.Backlog) (warn bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if stranded.Messages+stranded.LateAlarms == 0 {
		delete(o.unhosted, kind)
		return false
	}
	old := max(stranded.OldestMessage, stranded.OldestAlarm) >= unhostedGrace
	if !old || time.Since(o.unhosted[kind]) < unhostedInterval {
		return false
	}
	o.unhosted[kind] = time.Now()
	return true
}
