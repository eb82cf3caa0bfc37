package policy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/membership/entity/internal/protocol"
	"github.com/clusterluck/clusterluck/membership/entity/internal/store"
	"github.com/clusterluck/clusterluck/transport"
)

// UndeliverableCause returns the phrase by which the last error of a row shows that it was [Undeliverable], or "".
// Hosts of every release store these phrases, so they are part of the stored format.
func UndeliverableCause(lastError string) string {
	for _, cause := range []error{transport.ErrNoHandler, transport.ErrBadRequest, protocol.ErrBadState} {
		if phrase := protocol.OutcomeOf(cause).Text; strings.Contains(lastError, phrase) {
			return phrase
		}
	}
	return ""
}

// UndeliverableRow reports whether the last delivery of a decoded row was [Undeliverable]. The status alone does
// not tell, because a row is also blocked after it has found its receiver busy.
func UndeliverableRow(r store.Row) bool {
	// A lease keeps the last error. After a counted attempt, that may be the handler's own.
	repeated := r.Status == store.StatusRunning && r.Attempts <= 1
	return !r.IsAlarm() && (r.Status == store.StatusBlocked || repeated) && UndeliverableCause(r.Error) != ""
}

// The groups of a listing. Those before waitingRows are in trouble.
const (
	parkedRows = iota
	undeliverableRows
	failingRows
	waitingRows
	postponedRows
	rowGroups
)

func groupOf(r store.Row) int {
	if UndeliverableRow(r) {
		return undeliverableRows
	}
	switch r.Status {
	case store.StatusParked:
		return parkedRows
	case store.StatusFailed, store.StatusBlocked, store.StatusCrashed:
		return failingRows
	case store.StatusRunning:
		if r.Attempts > 1 {
			return failingRows
		}
	case store.StatusPostponed:
		return postponedRows
	}
	return waitingRows
}

// Shortlist returns the indexes of up to limit decoded rows that an operator should see, the oldest first. Of
// several rows with one ID, only the first counts.
//
// Rows in trouble take precedence. Their groups take turns, and so do the oldest and the newest rows of each
// group, so that no mass of failures hides another type of failure, or a new one. The oldest waiting rows follow, and
// then the postponed ones. A shortlist of shortlists equals the shortlist of all their rows.
func Shortlist(rows []store.Row, limit int) (chosen []int) {
	byAge := func(i, j int) int {
		return cmp.Or(rows[i].Created.Compare(rows[j].Created), strings.Compare(rows[i].ID, rows[j].ID))
	}
	var groups [rowGroups][]int
	seen := make(map[string]bool, len(rows))
	for i, r := range rows {
		if r.ID != "" && seen[r.ID] { // an alarm in memory has no ID
			continue
		}
		seen[r.ID] = true
		g := groupOf(r)
		groups[g] = append(groups[g], i)
	}
	for _, g := range groups {
		slices.SortFunc(g, byAge)
	}

	// Each group in trouble gives one row in each turn, and alternates between its oldest and its newest remaining row.
	for turn := range min(limit, len(rows)) {
		for _, g := range groups[:waitingRows] {
			switch {
			case turn >= len(g):
			case turn%2 == 0:
				chosen = append(chosen, g[turn/2])
			default:
				chosen = append(chosen, g[len(g)-1-turn/2])
			}
		}
	}
	chosen = slices.Concat(chosen, groups[waitingRows], groups[postponedRows])
	chosen = chosen[:min(len(chosen), limit)]
	slices.SortFunc(chosen, byAge)
	return chosen
}
