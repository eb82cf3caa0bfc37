package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/clusterluck/clusterluck/transport/genserver"
)

// cmdCensus is an event of the command endpoint. A node has it if it reports State.Drains.
const cmdCensus = "census"

// MemberEntities holds the entity statistics of one member.
type MemberEntities struct {
	// Node is the member's ID.
	Node string `json:"node"`
	// Kinds has an element for each kind that the member hosts, sorted by kind.
	Kinds []EntityStats `json:"kinds"`
	// Outdated reports whether the member runs the first release with entities, whose
	// statistics end with EntityStats.Refused.
	Outdated bool `json:"outdated,omitempty"`
	// Error is the reason why the member's statistics are unknown, or empty. Kinds is then empty.
	Error string `json:"error,omitempty"`
}

// Census returns the entity statistics of the whole cluster, sorted by member. It lists the members
// that host entities, the running members that did not reply, and the hosts that are down. The
// remote node asks every running member; if its release is too old for that, the client does.
func (o Operator) Census(ctx context.Context) ([]MemberEntities, error) {
	s, err := o.State(ctx)
	if err != nil {
		return nil, err
	}
	if !s.Drains {
		return o.departure(nil).census(ctx)
	}
	return genserver.Call[[]MemberEntities](ctx, o.Kernel, o.ref(), cmdCensus, struct{}{})
}

func (d departure) census(ctx context.Context) ([]MemberEntities, error) {
	members, err := d.members(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeLeft(ctx)/2) // a silent member must not use up the time
	defer cancel()
	replies := make(map[string]*MemberEntities)
	for _, m := range members {
		replies[m.ID] = &MemberEntities{Node: m.ID, Kinds: []EntityStats{}}
	}
	_ = each(members, func(m Member) error {
		r := replies[m.ID]
		if !running(m) {
			if m.Status == StatusDown && len(m.EntityKinds()) > 0 {
				r.Error = "it is down"
			}
			return nil
		}
		s, kinds, err := d.askOnce(ctx, m)
		if r.Kinds, r.Outdated = append(r.Kinds, kinds...), err == nil && !s.Drains; err != nil {
			r.Error = fmt.Sprint("it did not reply: ", errors.Unwrap(err))
		}
		return nil
	})
	var all []MemberEntities
	for _, m := range members {
		if r := replies[m.ID]; len(r.Kinds) > 0 || r.Error != "" {
			all = append(all, *r)
		}
	}
	return all, nil
}

// askOnce returns the state and the entity counts of m.
func (d departure) askOnce(ctx context.Context, m Member) (s State, kinds []EntityStats, err error) {
	if d.connect != nil {
		d.connect(ctx, m)
	}
	o := Operator{Kernel: d.kernel, Node: m.ID}
	if s, err = o.State(ctx); err == nil && s.EntityKinds > 0 {
		kinds, err = o.Entities(ctx)
	}
	return s, kinds, err
}
