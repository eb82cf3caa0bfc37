package replica

import (
	"slices"

	"github.com/clusterluck/clusterluck/membership/internal/effect"
	"github.com/clusterluck/clusterluck/membership/internal/liveness"
	"github.com/clusterluck/clusterluck/membership/internal/placement"
)

// Announce appends the events of an entry that has changed from old to cur. old may be nil. wasMember and isMember
// report whether the entry's node was a member before the change, and is one after it.
func (r *Replica) Announce(old, cur *placement.Entry, wasMember, isMember bool, out *effect.Output) {
	_, op := cur.Winner(r.Policy())
	e := effect.Event{Node: cur.Key(), By: op.By, Reason: op.Reason, Weight: op.Weight, Entry: cur}

	// An entry keeps several operations only if they are concurrent. Report the conflict when their number changes.
	if cur.Len() > 1 && (old == nil || old.Len() != cur.Len()) {
		e.Kind = effect.Conflict
		out.Emit(e)
	}

	switch {
	case isMember && !wasMember:
		e.Kind = effect.Entered
	case wasMember && !isMember:
		e.Kind = effect.Exited
	case isMember:
		// The node stays a member, so only a new weight is an event.
		if old == nil {
			return
		}
		_, before := old.Winner(r.Policy())
		if before.Weight == op.Weight {
			return
		}
		e.Kind, e.Was = effect.Reweighted, before.Weight
	default:
		return
	}
	out.Emit(e)
}

// Observe appends the events of a record that changed.
func (r *Replica) Observe(c liveness.Change, out *effect.Output) {
	e := effect.Event{Node: c.New.Node, Rec: c.New, Why: c.Why}
	switch {
	case c.Old != nil && c.Old.Status == c.New.Status && c.Old.Epoch == c.New.Epoch:
		e.Kind, e.Old = effect.Changed, c.Old
	case c.New.Status == liveness.Alive:
		e.Kind = effect.Up
	case c.New.Status == liveness.Suspect:
		e.Kind = effect.Suspected
	case c.New.Status == liveness.Down:
		e.Kind = effect.Down
	default:
		e.Kind = effect.Departed
	}
	out.Emit(e)
}

// Rotated emits the Rotated event for a changed cookie entry.
func (r *Replica) Rotated(cur *placement.Entry, out *effect.Output) {
	cookies := cur.Cookies(r.Policy())
	_, op := cur.Winner(r.Policy())
	e := effect.Event{Kind: effect.Rotated, By: op.By, Reason: op.Reason, Why: "no cookie is in use"}
	if i := slices.IndexFunc(cookies, func(c placement.Cookie) bool { return c.Phase == placement.CookieUsed }); i >= 0 {
		e.Why = "cookie " + cookies[i].ID.String() + " is in use"
	}
	for _, c := range cookies {
		if c.Phase == placement.CookieDropped {
			e.Why += ", " + c.ID.String() + " is dropped"
		}
	}
	out.Emit(e)
}
