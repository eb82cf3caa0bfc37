package report

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/membership"
)

// A View is a consistent snapshot of a node's ring.
type View struct {
	membership.State
	Listed   []membership.Member
	Snapshot *hashring.Snapshot
}

// FetchAttempts limits the attempts to read a ring while it does not change.
const FetchAttempts = 5

// FetchView requests a node's ring, and builds a copy of it.
func FetchView(ctx context.Context, o membership.Operator) (v View, err error) {
	if v.State, err = o.State(ctx); err != nil {
		return v, err
	}
	for range FetchAttempts {
		if v.Listed, err = o.Members(ctx); err != nil {
			return v, err
		}
		before := v.State
		if v.State, err = o.State(ctx); err != nil {
			return v, err
		}
		if v.Digest == before.Digest && v.Alone == before.Alone {
			break
		}
	}
	layout, err := hashring.ParseLayout(v.Layout)
	if err != nil {
		return v, fmt.Errorf("node %s: %w: this clusterluck is older than the node", cli.Safe(v.ID), err)
	}
	nodes := make([]hashring.Node, len(v.Listed))
	for i, m := range v.Listed {
		nodes[i] = hashring.Node{ID: m.ID, Weight: m.Weight, Zone: m.Zone}
	}
	ring, err := hashring.New(hashring.Options{Layout: layout, Points: v.Points}, nodes...)
	if err != nil {
		return v, fmt.Errorf("the ring of node %s: %w", cli.Safe(v.ID), err)
	}
	v.Snapshot = ring.Snapshot()
	return v, nil
}

// agreeTime is how long [Behind] waits for the members to converge.
const agreeTime = time.Second

// Behind returns the members that have not confirmed a node's ring. If the node does not reply in
// time, it returns all other live members.
func Behind(ctx context.Context, o membership.Operator, members []membership.Member) ([]string, error) {
	agree, cancel := context.WithTimeout(ctx, agreeTime)
	defer cancel()
	ids, err := o.Behind(agree)
	if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
		return ids, err
	}
	for _, m := range members {
		if m.Status == membership.StatusAlive && m.ID != o.Node {
			ids = append(ids, m.ID)
		}
	}
	return ids, nil
}

// Shares returns the fraction of all keys that each member owns. A node that has not joined its cluster
// has a ring, but places no key on it.
func (v View) Shares() map[string]float64 {
	if v.NotJoined {
		return nil
	}
	shares := make(map[string]float64, len(v.Listed))
	for _, s := range v.Snapshot.Ownership() {
		shares[s.ID] = s.Fraction
	}
	return shares
}
