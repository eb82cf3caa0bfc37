package observe

import (
	"math"
	"slices"

	"github.com/clusterluck/clusterluck/membership"
)

var (
	mEntities  = gauge("entities", "Entities on this node, by state: active, dormant or moving. Keys that are only in a store are not counted.", "kind", "state")
	mMoved     = counter("entities_moved", "Entity states received from (in) or handed off to (out) other hosts.", "kind", "direction")
	mMerged    = counter("entities_merged", "Entity states that arrived for a key that already had one.", "kind")
	mDiscarded = counter("entities_discarded", "Entity states lost on this node.", "kind")
	mExpired   = counter("entities_expired", "Entity states dropped because they were unused for too long.", "kind")
	mConflicts = counter("entity_conflicts", "Writes in store mode that lost a compare-and-swap.", "kind")
	mOverLimit = counter("entity_calls_refused", "Calls that an overloaded entity has shed, or that exceeded a limit of the kind.", "kind")
	mCommits   = counter("entity_commits", "Updates of entities that were committed.", "kind")
	mCrashed   = counter("entity_crashes", "Entity handlers that panicked.", "kind")
	mKilled    = counter("entity_kills", "Hung entity handlers that were killed.", "kind")
	mDraining  = gauge("entity_draining", "1 if this node's host is draining or has drained.", "kind")
	mSettling  = gauge("entity_settling", "1 if a handoff or a drain is unfinished on this node's host.", "kind")

	mEntityCalls   = counter("entity_calls", "Calls, messages, alarms and timers that reached an entity's handler.", "kind")
	mEntityBusy    = counter("entity_busy_seconds", "Time spent in entity handlers.", "kind")
	mEntityWaiting = gauge("entity_waiting", "Calls that wait in an entity's mailbox, for a commit, or for their entity to start.", "kind")
	mEntitySlowest = gauge("entity_slowest_seconds", "Longest run of an entity handler, or commit, in the last 30 to 60 seconds.", "kind")

	mMessages      = gauge("entity_messages", "Undelivered messages; in store mode, of the whole kind.", "kind")
	mOldestMessage = gauge("entity_oldest_message_seconds", "Age of the oldest undelivered message that is neither parked nor postponed.", "kind")
	mLateAlarms    = gauge("entity_late_alarms", "Overdue alarms; in store mode, of the whole kind.", "kind")
	mOldestAlarm   = gauge("entity_oldest_alarm_seconds", "Time by which the most overdue alarm is late.", "kind")
	mParked        = gauge("entity_parked", "Messages and alarms that run again only after an operator's retry; in store mode, of the whole kind.", "kind")
	mPaused        = gauge("entity_paused", "1 if an operator has paused the delivery of the kind's messages and alarms.", "kind")

	mBadStates      = counter("entity_bad_states", "Failures to read the saved state of an entity.", "kind")
	mStoreFailing   = gauge("entity_store_failing", "1 if this node's host cannot use its store, or does not share it with the other hosts.", "kind")
	mStoreErrors    = counter("entity_store_errors", "Operations on the store that failed, not counting conflicts.", "kind")
	mStoreClock     = gauge("entity_store_clock_offset_seconds", "Time by which the store's clock is ahead of this node's; 0 below a second.", "kind")
	mWithdrawn      = gauge("entity_withdrawn", "1 if this node's host has given up its keys because it could not use the store.", "kind")
	mBacklogUnknown = gauge("entity_backlog_unknown", "1 if the store's queue cannot be measured, so that the series of messages and alarms are absent.", "kind")
)

// A series is one metric of one kind.
type series struct {
	metric
	kind, second string // the value of the second label, if the metric has one
}

// kindValues holds the value of each series. Kinds can share a label.
type kindValues map[series]float64

func (v kindValues) add(m metric, kind string, x float64) { v[series{m, kind, ""}] += x }

func (v kindValues) raise(m metric, kind string, x float64) {
	v[series{m, kind, ""}] = max(v[series{m, kind, ""}], x)
}

func (v kindValues) flag(m metric, kind string, set bool) {
	v.raise(m, kind, 0)
	if set {
		v.raise(m, kind, 1)
	}
}

// addQueue adds the series that a kind has even without a host.
func (v kindValues) addQueue(kind string, e membership.EntityStats) {
	v.flag(mPaused, kind, e.Paused)
	v.flag(mBacklogUnknown, kind, e.BacklogUnknown)
	if e.BacklogUnknown { // Prometheus would take any value as current
		return
	}
	v.add(mMessages, kind, float64(e.Messages))
	v.add(mLateAlarms, kind, float64(e.LateAlarms))
	v.add(mParked, kind, float64(e.Parked))
	v.raise(mOldestMessage, kind, e.OldestMessage.Seconds())
	v.raise(mOldestAlarm, kind, e.OldestAlarm.Seconds())
}

// entities reports the node's kinds, and the queues of those without a host, by label.
func (c *collector) entities(put putter, kinds, unhosted []membership.EntityStats) {
	values := make(kindValues)
	// The families that the alerts use exist on every node.
	for _, m := range [...]metric{
		mMerged, mDiscarded, mCrashed, mKilled, mDraining, mOldestMessage, mOldestAlarm, mParked, mPaused,
		mBadStates, mStoreFailing, mStoreErrors, mStoreClock, mOverLimit,
	} {
		values[series{m, other, ""}] = 0
	}
	for _, e := range kinds {
		kind := c.kindLabels.admit(e.Kind, maxKinds)
		add := func(m metric, n uint64) { values.add(m, kind, float64(n)) }
		values[series{mEntities, kind, "active"}] += float64(e.Active)
		values[series{mEntities, kind, "dormant"}] += float64(e.Dormant)
		values[series{mEntities, kind, "moving"}] += float64(e.Moving)
		values[series{mMoved, kind, "in"}] += float64(e.MovedIn)
		values[series{mMoved, kind, "out"}] += float64(e.MovedOut)
		add(mMerged, e.Merged)
		add(mDiscarded, e.Discarded)
		add(mExpired, e.Expired)
		add(mConflicts, e.Conflicts)
		add(mOverLimit, e.Refused)
		add(mCommits, e.Commits)
		add(mCrashed, e.Crashed)
		add(mKilled, e.Killed)
		add(mBadStates, e.BadStates)
		add(mStoreErrors, e.StoreErrors)
		values.addQueue(kind, e)
		clock := series{mStoreClock, kind, ""}
		if offset := e.StoreClockOffset.Seconds(); math.Abs(offset) >= math.Abs(values[clock]) {
			values[clock] = offset
		}
		add(mEntityCalls, e.Calls)
		add(mEntityWaiting, uint64(e.Waiting))
		values[series{mEntityBusy, kind, ""}] += e.Busy.Seconds()
		values.raise(mEntitySlowest, kind, e.Slowest.Seconds())
		values.flag(mDraining, kind, e.Draining)
		values.flag(mSettling, kind, e.Settling)
		values.flag(mStoreFailing, kind, e.StoreFault != "")
		values.flag(mWithdrawn, kind, e.Withdrawn)
	}
	for _, q := range unhosted {
		// A host that is drained, or has just started, measures the same queue.
		hosted := slices.ContainsFunc(kinds, func(e membership.EntityStats) bool { return e.Kind == q.Kind && e.Store })
		if !hosted {
			values.addQueue(c.kindLabels.admit(q.Kind, maxKinds), q)
		}
	}
	for s, n := range values {
		if s.second == "" {
			put(s.metric, n, s.kind)
		} else {
			put(s.metric, n, s.kind, s.second)
		}
	}
}
