package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
)

// differencesMax limits the number of differences that are explained, since each takes two
// requests.
const differencesMax = 8

// differences describes how the ring of w differs from that of most, the majority's
// witness.
func differences(ctx context.Context, e *app.Env, w, most *report.Witness) (lines []string) {
	if w.State.Alone {
		return []string{"it is not in a ring: it left, was removed or lost its state; run meet on it to rejoin"}
	}
	if w.State.Layout != most.State.Layout || w.State.Points != most.State.Points {
		lines = append(lines, fmt.Sprintf("it uses layout %s with %d points instead of %s with %d",
			cli.Safe(w.State.Layout), w.State.Points, cli.Safe(most.State.Layout), most.State.Points))
	}
	ids := differing(w.Listed, most.Listed)
	for i, id := range ids {
		if i == differencesMax {
			lines = append(lines, fmt.Sprintf("and %d more", len(ids)-i))
			break
		}
		mine, err := w.Operator.Why(ctx, id)
		if err != nil {
			return append(lines, cli.Safe(id)+" has a different entry in its ring")
		}
		theirs, err := most.Operator.Why(ctx, id)
		if err != nil {
			return append(lines, cli.Safe(id)+" has a different entry in its ring")
		}
		lines = append(lines, difference(e, id, mine, theirs, most.ID))
	}
	if len(lines) == 0 {
		lines = append(lines, "it has the same members, but a different change history: "+behindBy(w.Clock, most.Clock))
	}
	return lines
}

// differing returns the IDs that are missing from one list, or whose weight or zone
// differs.
func differing(a, b []membership.Member) (ids []string) {
	type place struct {
		weight int
		zone   string
	}
	places := func(members []membership.Member) map[string]place {
		all := make(map[string]place, len(members))
		for _, m := range members {
			all[m.ID] = place{m.Weight, m.Zone}
		}
		return all
	}
	one, other := places(a), places(b)
	for _, m := range slices.Concat(a, b) {
		if p, ok := one[m.ID]; ok && p == other[m.ID] {
			continue
		}
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// difference reports which of two members lacks the latest change to a node, and when that
// change was made.
func difference(e *app.Env, id string, mine, theirs membership.Explanation, other string) string {
	here, there := holding(mine), holding(theirs)
	if here.Time.After(there.Time) {
		return fmt.Sprintf("it has a change that %[2]s and others lack: %[1]s", deed(e, id, here), cli.Safe(other))
	}
	return fmt.Sprintf("it has not received this change: %s", deed(e, id, there))
}

// holding returns the winning operation, or the zero Operation if there is none.
func holding(x membership.Explanation) membership.Operation {
	for _, op := range x.Operations {
		if op.Holds {
			return op
		}
	}
	return membership.Operation{}
}

// deed describes an operation on a node, with its author and time.
func deed(e *app.Env, id string, op membership.Operation) string {
	id, by := cli.Safe(id), cli.Safe(op.By)
	when := e.Ago(op.Time)
	switch op.Reason {
	case "":
		return fmt.Sprintf("no change to %s is recorded", id)
	case "met":
		return fmt.Sprintf("%s joined the ring by meeting another node, %s", id, when)
	case "founded":
		return fmt.Sprintf("%s created the ring, %s", id, when)
	case "left":
		return fmt.Sprintf("%s left the ring, %s", id, when)
	case "updated":
		return fmt.Sprintf("%s set the weight of %s to %d, %s", by, id, op.Weight, when)
	case "inserted":
		return fmt.Sprintf("%s inserted %s with weight %d, %s", by, id, op.Weight, when)
	}
	return fmt.Sprintf("%s %s %s, %s", by, cli.Safe(op.Reason), id, when) // removed, evicted
}

// behindBy describes the changes that one of two vector clocks lacks, by process.
func behindBy(clock, other map[string]uint64) string {
	var missing, more []string
	for actor, n := range other {
		if d := int64(n) - int64(clock[actor]); d > 0 {
			missing = append(missing, fmt.Sprintf("it lacks %s from process %s", cli.Count(int(d), "change"), cli.Safe(actor)))
		}
	}
	for actor, n := range clock {
		if d := int64(n) - int64(other[actor]); d > 0 {
			more = append(more, fmt.Sprintf("only it has %s from process %s", cli.Count(int(d), "change"), cli.Safe(actor)))
		}
	}
	slices.Sort(missing)
	slices.Sort(more)
	if all := append(missing, more...); len(all) > 0 {
		return strings.Join(all, ", ")
	}
	return "an older change is missing"
}
