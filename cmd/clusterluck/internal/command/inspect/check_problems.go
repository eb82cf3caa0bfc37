package inspect

import (
	"slices"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
)

// A severity is the effect of a problem on the result of check.
type severity int

const (
	// mentioned only adds a phrase to the summary.
	mentioned severity = iota
	// stuck makes check fail, unless --restart is given. The cluster does not count as degraded.
	stuck
	// repairable makes the cluster degraded, but does not hold up a restart, which may be the repair.
	repairable
	// degrading makes the cluster degraded, and every restart unsafe.
	degrading
)

// A problem is a condition that check reports.
type problem struct {
	severity severity
	found    func(*checkReply) bool

	// phrase follows a semicolon in the summary. It is empty if another problem's phrase covers this one, or
	// if only the notes below the table describe it.
	phrase string
	// subjects lists the nodes or kinds that follow the phrase. It may be nil.
	subjects func(*checkReply) []string
	// exit is the error message of a stuck problem.
	exit string
}

// problems lists all problems, in the order of their phrases. The first stuck one supplies the error message.
var problems = []problem{
	listing(degrading, "different ring", func(r *checkReply) []string { return r.nodesWhere(differs) }),
	listing(degrading, "no response", func(r *checkReply) []string { return r.nodesWhere(isSilent) }),
	listing(degrading, "not joined yet", func(r *checkReply) []string { return r.nodesWhere(hasNotJoined) }),
	{
		severity: degrading, phrase: "some members cannot reach each other",
		found: func(r *checkReply) bool { return slices.ContainsFunc(r.Nodes, isOnlyMissed) },
	},
	{
		severity: degrading, phrase: "a separate cluster has the same seeds",
		found: func(r *checkReply) bool { return slices.ContainsFunc(r.Nodes, seesSeparate) },
	},
	{
		severity: degrading, phrase: "some replicas cannot be reached",
		found: func(r *checkReply) bool { return len(r.UnreachableReplicas) > 0 },
	},
	{
		severity: degrading, phrase: "some replicas have died",
		found: func(r *checkReply) bool { return len(r.DeadReplicas) > 0 },
	},
	{
		severity: degrading, phrase: "eviction is blocked",
		found: func(r *checkReply) bool { return r.EvictionBlocked != "" },
	},
	{severity: degrading, found: func(r *checkReply) bool { return r.StoreError != "" }},
	{severity: degrading, found: diagnosed("no-host")},
	listing(mentioned, "kinds without a host", func(r *checkReply) []string { return r.Unhosted }),
	listing(repairable, "cannot save their state", func(r *checkReply) []string { return r.NodesWith("unsaved") }),
	{severity: repairable, phrase: "some pools are empty", found: diagnosed("empty-pool")},
	{severity: repairable, phrase: "some servers are not running", found: diagnosed("dead-server")},
	{severity: degrading, phrase: "some hosts cannot use their store", found: diagnosed("store-fault")},
	{severity: repairable, phrase: "a store was not found", found: diagnosed("replicated-absent")},
	{severity: repairable, phrase: "a store is unavailable", found: diagnosed("replicated-unavailable")},
	{severity: repairable, phrase: "two stores have one name", found: diagnosed("replicated-twice")},
	{severity: repairable, phrase: "some keys have no quorum", found: diagnosed("replicated-no-quorum")},
	listing(repairable, "cannot use their storage", func(r *checkReply) []string { return r.NodesWith("replicated-storage") }),
	listing(repairable, "stale data", func(r *checkReply) []string { return r.NodesWith("replicated-stale") }),
	listing(repairable, "repairing damage", func(r *checkReply) []string { return r.NodesWith("replicated-repair") }),
	listing(mentioned, "recent damage", func(r *checkReply) []string { return r.NodesWith("replicated-damage") }),
	listing(mentioned, "slow storage", func(r *checkReply) []string { return r.NodesWith("replicated-slow") }),
	listing(mentioned, "missing replicas", func(r *checkReply) []string { return r.NodesWith("replicated-missing") }),
	{severity: mentioned, phrase: "a store has an unfinished handoff", found: diagnosed("replicated-handoff")},
	{severity: mentioned, phrase: "a store has only one copy", found: diagnosed("replicated-one-copy")},
	{severity: mentioned, phrase: "a store would not survive the loss of a zone", found: diagnosed("replicated-zones")},
	{
		severity: stuck, phrase: "some messages or alarms are parked", found: diagnosed("parked"),
		exit: "messages or alarms are parked",
	},
	{
		severity: stuck, phrase: "some messages are undeliverable", found: diagnosed("undeliverable"),
		exit: "messages are undeliverable",
	},
	{severity: stuck, found: diagnosed("unserved"), exit: "messages or alarms wait for a kind without a host"},
	listing(mentioned, "overloaded", func(r *checkReply) []string { return r.NodesWith("overload") }),
	listing(mentioned, "paused kinds", func(r *checkReply) []string { return r.Paused }),
	{severity: mentioned, phrase: "an export suspends delivery", found: diagnosed("export-hold")},
	listing(mentioned, "without a zone", func(r *checkReply) []string { return r.WithoutZone }),
	{severity: mentioned, phrase: "some zones look alike", found: diagnosed("similar-zones")},
}

// listing returns a problem that is found if it has subjects.
func listing(s severity, phrase string, subjects func(*checkReply) []string) problem {
	found := func(r *checkReply) bool { return len(subjects(r)) > 0 }
	return problem{severity: s, found: found, phrase: phrase, subjects: subjects}
}

// diagnosed returns the test for a type of clusterhttp.Problem.
func diagnosed(typ string) func(*checkReply) bool {
	return func(r *checkReply) bool { return r.Has(typ) }
}

func isSilent(w *report.Witness) bool { return w.Error != "" }

func hasNotJoined(w *report.Witness) bool { return w.State.NotJoined }

func differs(w *report.Witness) bool { return len(w.Differs) > 0 }

// isOnlyMissed reports whether some members cannot reach w, and no other problem of w explains that.
func isOnlyMissed(w *report.Witness) bool { return len(w.MissBy) > 0 && !isSilent(w) && !differs(w) }

func seesSeparate(w *report.Witness) bool { return w.Separate != "" }

// nodesWhere returns the IDs of the nodes that pass a test.
func (r *checkReply) nodesWhere(test func(*report.Witness) bool) (ids []string) {
	for _, w := range r.Nodes {
		if test(w) {
			ids = append(ids, w.ID)
		}
	}
	return ids
}

// firstProblem returns the first problem of r that has the given severity.
func (r *checkReply) firstProblem(s severity) (_ problem, found bool) {
	for _, p := range problems {
		if p.severity == s && p.found(r) {
			return p, true
		}
	}
	return problem{}, false
}

// degradeFor sets r.Degraded if r has a problem of the given severity. It never clears it.
func (r *checkReply) degradeFor(s severity) {
	if _, found := r.firstProblem(s); found {
		r.Degraded = true
	}
}

// phrases describes the problems of r for its summary.
func (r *checkReply) phrases() (phrases []string) {
	for _, p := range problems {
		switch {
		case p.phrase == "" || !p.found(r):
		case p.subjects == nil:
			phrases = append(phrases, p.phrase)
		default:
			phrases = append(phrases, p.phrase+": "+report.List(p.subjects(r)))
		}
	}
	return phrases
}
