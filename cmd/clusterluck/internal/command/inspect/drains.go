package inspect

import (
	"context"
	"slices"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/report"
	"github.com/clusterluck/clusterluck/membership"
)

// drainTime limits the census for status and members, which must stay quick while a member hangs.
// The members get half of it.
const drainTime = 2 * time.Second

// A drainStatus describes the drain of a member's entities and pools.
type drainStatus struct {
	Drain   membership.DrainState `json:"drain,omitempty"`
	Kinds   []string              `json:"drain_kinds,omitempty"`   // the kinds that Drain applies to
	Pools   []string              `json:"drain_pools,omitempty"`   // the same for pools
	Unknown bool                  `json:"drain_unknown,omitempty"` // the member is alive, but did not reply
}

// fetchDrains returns the drain status of the members, and the census that it is based on. A failure
// only makes the statuses unknown, because the rest of the command's output is still useful.
func fetchDrains(ctx context.Context, o membership.Operator, members []membership.Member) (map[string]drainStatus, report.Census) {
	limit := drainTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	census, err := o.Census(ctx)

	drains := make(map[string]drainStatus)
	silent := make(map[string]bool)
	for _, m := range census {
		state, kinds := m.Drain()
		drains[m.Node] = drainStatus{Drain: state, Kinds: kinds, Pools: m.Pools.Drained}
		silent[m.Node] = m.Error != ""
	}
	mayDrain := slices.ContainsFunc(members, func(m membership.Member) bool { return len(m.EntityKinds())+len(m.Pools()) > 0 }) ||
		slices.ContainsFunc(census, func(m membership.MemberEntities) bool { return len(m.Kinds) > 0 })
	for _, m := range members {
		if mayDrain && m.Status == membership.StatusAlive && (err != nil || silent[m.ID]) {
			drains[m.ID] = drainStatus{Unknown: true}
		}
	}
	return drains, census
}

// stateCell returns a member's status and its drain as a table cell. The status is red unless the
// member is alive.
func stateCell(e *app.Env, s membership.Status, d drainStatus) string {
	cell := string(s)
	if s != membership.StatusAlive {
		cell = e.Red(cli.Safe(cell))
	}
	if d.Drain != "" {
		cell += "," + string(d.Drain) // without a space, so that scripts can still split the columns
	}
	return cell
}
