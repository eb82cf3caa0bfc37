package entitytest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// compareReleases describes each change that would break a rollout from old to next, or its rollback.
func compareReleases(old, next release) (faults []string) {
	for _, name := range slices.Sorted(maps.Keys(old)) {
		var found []fault
		if k, kept := next[name]; kept {
			found = slices.Concat(stateFaults(old[name], k), upgradeFaults(name, old[name], k), handlerFaults(name, old[name], k),
				alarmFaults(name, old[name].Alarms, k.Alarms))
		} else {
			found = []fault{{
				change: "it was removed or renamed",
				effect: "After the rollout, its states are unreachable, and its messages and alarms never run.",
				remedy: "Keep Kind.Name, or first empty its queue and export its states.",
			}}
		}
		for _, f := range found {
			faults = append(faults, fmt.Sprintf("kind %s: %s\n\t%s\n\t%s", name, f.change, f.effect, f.remedy))
		}
	}
	return faults
}

// A fault is an incompatible change, with its consequence and the alternative.
type fault struct{ change, effect, remedy string }

// stateFaults checks that each release reads the states of the other.
func stateFaults(old, next kindShapes) []fault {
	faults := unknownFieldFaults("the state", old.State, next.State, old.DropsUnknown)
	if len(misfits(old.State, next.State)) == 0 {
		return append(faults, idleUpgradeFaults(old, next)...)
	}
	var f fault
	switch {
	case !next.notices(old.State):
		f.effect = "In a rollout, old states can be misread without an error, and Kind.Upgrade does not run for them."
		f.remedy = "Keep the field, and add one with another name."
	case !next.reads(old.State):
		f.effect = "In a rollout, calls to keys with an old state fail with ErrBadState."
		f.remedy = "Set Kind.Upgrade to convert the old type. The release before must be able to read the new type."
	case !old.reads(next.State):
		f.effect = "In a rollout or a rollback, old hosts cannot read the states that new hosts have saved."
		f.remedy = "First deploy a release that keeps the old type, and whose Kind.Upgrade converts the new type to it."
	default:
		optional := slices.Concat(old.Optional, next.Optional)
		return append(unseenFaults("rollout", old.State, next.State, optional), unseenFaults("rollback", next.State, old.State, optional)...)
	}
	return append(faults, misfitFaults("the state", old.State, next.State, f)...)
}

// idleUpgradeFaults reports a conversion of the old type that never runs, because all its states fit.
func idleUpgradeFaults(old, next kindShapes) []fault {
	isOld := func(s shape) bool { return len(diff(s, old.State)) == 0 }
	if isOld(next.State) || !slices.ContainsFunc(next.Upgrades, isOld) {
		return nil
	}
	return []fault{{
		change: "Kind.Upgrade converts the previous type, all of whose states fit the new one",
		effect: "In a rollout, Kind.Upgrade does not run for them, and the new fields are zero.",
		remedy: "Make zero the right value for an old state, or also rename a field.",
	}}
}

// unseenFaults reports the misfits that leave no trace in a state while they are zero, unless another
// misfit reveals each such state.
func unseenFaults(step string, from, to shape, optional []string) (faults []fault) {
	unseen := func(c change) bool {
		// A retyped field is known to both types, and each accepts null.
		null := strings.HasPrefix(c.from, "*") || slices.Contains([]string{"list", "map", "bytes", "time.Time"}, c.from)
		return slices.Contains(optional, c.path) || c.to != "" && null && c.path != rootPath
	}
	all := misfits(from, to)
	for _, c := range all {
		reveals := func(other change) bool {
			parent := parentOf(other.path)
			encloses := parent == "" || strings.HasPrefix(c.path, parent+".") || strings.HasPrefix(c.path, parent+"[")
			return encloses && !unseen(other)
		}
		if !slices.ContainsFunc(all, reveals) {
			faults = append(faults, fault{
				change: fmt.Sprintf("in the state, %s is omitted or null while it is zero", c.path),
				effect: fmt.Sprintf("In a %s, Kind.Upgrade does not run for such a state, and the field's successor is zero.", step),
				remedy: "Make zero mean the same in both types, or also rename a field that is never omitted.",
			})
		}
	}
	return faults
}

// notices reports whether k refuses the states of the shape s that do not fit, instead of misreading them.
func (k kindShapes) notices(s shape) bool {
	return !slices.ContainsFunc(misfits(s, k.State), func(c change) bool {
		return !c.refused(k.State) || k.DropsUnknown && c.to == ""
	})
}

// reads reports whether the states of the shape s fit k, or pass through its Kind.Upgrade.
func (k kindShapes) reads(s shape) bool {
	holds := func(reader shape) bool { return len(misfits(s, reader)) == 0 }
	return holds(k.State) || k.notices(s) && slices.ContainsFunc(k.Upgrades, holds)
}

// upgradeFaults checks that next still reads the states that old has converted.
func upgradeFaults(kind string, old, next kindShapes) (faults []fault) {
	for _, s := range old.Upgrades {
		if old.reads(s) && !next.reads(s) {
			faults = append(faults, fault{
				change: "Kind.Upgrade no longer converts the states with " + misfits(s, next.State)[0].path,
				effect: "In a rollout, the keys that still have such a state become unreadable.",
				remedy: "First run clusterluck entity rewrite " + operand(kind) + " until it succeeds.",
			})
		}
	}
	return faults
}

// handlerFaults checks that each release can call the methods and views that old has.
func handlerFaults(kind string, old, next kindShapes) (faults []fault) {
	const remedy = "Keep this handler as it is, and add one with another name for the new type."
	for _, name := range slices.Sorted(maps.Keys(old.Handlers)) {
		removal := fault{
			change: name + " was removed or renamed",
			effect: "In a rollout, calls from old nodes fail.",
			remedy: "Keep its handler until no deployed release calls it.",
		}
		request := fault{effect: "In a rollout or a rollback, requests from the other release are refused or misread.", remedy: remedy}
		reply := fault{effect: "In a rollout or a rollback, callers of the other release read zero without an error, or get ErrBadReply.", remedy: remedy}
		if strings.HasPrefix(name, "method ") {
			const queued = " Queued messages can become undeliverable."
			removal.effect += queued
			removal.remedy += " Then wait until clusterluck entity queue " + operand(kind) + " lists no message to it, with or without --delayed."
			request.effect += queued
		}

		was := old.Handlers[name]
		is, kept := next.Handlers[name]
		if !kept {
			faults = append(faults, removal)
			continue
		}
		faults = append(faults, unknownFieldFaults("the request of "+name, was.Request, is.Request, false)...)
		faults = append(faults, misfitFaults("the request of "+name, was.Request, is.Request, request)...)
		faults = append(faults, misfitFaults("the reply of "+name, was.Reply, is.Reply, reply)...)
	}
	return faults
}

// misfitFaults returns a fault with the effect and the remedy of base for each removed or retyped part.
func misfitFaults(subject string, old, next shape, base fault) (faults []fault) {
	changes := diff(old, next)
	for _, c := range misfits(old, next) {
		f, parent := base, parentOf(c.path)
		successor := slices.IndexFunc(changes, func(added change) bool {
			return added.from == "" && added.to == c.from && parentOf(added.path) == parent
		})
		switch {
		case c.to != "":
			f.change = fmt.Sprintf("in %s, %s changed from %s to %s", subject, c.path, c.from, c.to)
		case successor < 0:
			f.change = fmt.Sprintf("in %s, %s was removed", subject, c.path)
		default:
			f.change = fmt.Sprintf("in %s, %s was replaced by %s", subject, c.path, changes[successor].path)
			if key := c.path[len(parent)+1:]; !strings.ContainsAny(key, "#%:") { // it is a plain name
				f.remedy += fmt.Sprintf("\n\tTo rename it only in Go, tag it `cbor:%q` instead.", key)
			}
		}
		faults = append(faults, f)
	}
	return faults
}

// unknownFieldFaults checks how each release treats the fields that it lacks, in a state or a request.
func unknownFieldFaults(subject string, old, next shape, oldDrops bool) (faults []fault) {
	for _, c := range diff(old, next) {
		added := fmt.Sprintf("in %s, %s was added", subject, c.path)
		switch {
		case c.from != "" || old.keeps(parentOf(c.path)):
		case oldDrops:
			faults = append(faults, fault{
				change: added,
				effect: "In a rollout or a rollback, old hosts erase it, because their release drops unknown fields.",
				remedy: "First deploy a release without the field, whose hosts refuse it instead.",
			})
		case strings.HasSuffix(next[c.path], neverZero):
			faults = append(faults, fault{
				change: added,
				effect: "In a rollout or a rollback, old hosts refuse it even while it is zero.",
				remedy: "Tag it `cbor:\",omitzero\"`, or make it a pointer.",
			})
		}
	}
	for _, path := range slices.Sorted(maps.Keys(old)) {
		if old.keeps(path) && !next.keeps(path) && old.form(path) == next.form(path) {
			faults = append(faults, fault{
				change: fmt.Sprintf("in %s, %s no longer has UnknownFields", subject, path),
				effect: "In a rollout, the fields that it has kept are refused or dropped.",
				remedy: "Keep UnknownFields, unless no stored value has such a field.",
			})
		}
	}
	return faults
}

// operand returns a kind as the end of a suggested command. A valid name needs no quotes.
func operand(kind string) string {
	if strings.HasPrefix(kind, "-") {
		return "-- " + kind
	}
	return kind
}
