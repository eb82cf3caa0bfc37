package fuzz_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/leanovate/gopter"
	"github.com/leanovate/gopter/gen"
	"github.com/leanovate/gopter/prop"
)

// A replication is a replication factor and a rule.
type replication struct {
	N    int
	Rule hashring.ReplicaRule
}

// genReplication generates factors below and above the numbers of zones and nodes.
func genReplication() gopter.Gen {
	rules := gen.OneConstOf(hashring.RuleZone, hashring.RuleBalanced, hashring.RulePlain)
	return gopter.CombineGens(gen.OneConstOf(1, 2, 3, 3, 5, 20), rules).Map(func(v []any) replication {
		return replication{v[0].(int), v[1].(hashring.ReplicaRule)}
	})
}

// of returns the replicas of key by the lookup that the rule names.
func (r replication) of(s *hashring.Snapshot, key string) []string {
	switch r.Rule {
	case hashring.RuleZone:
		return s.AppendZoneOwners(nil, key, r.N)
	case hashring.RuleBalanced:
		return s.AppendBalancedOwners(nil, key, r.N)
	}
	return s.AppendOwners(nil, key, r.N)
}

// at is like of for a position. No such lookup exists for RuleZone, except where it equals
// that of RuleBalanced.
func (r replication) at(s *hashring.Snapshot, position uint64) (ids []string, ok bool) {
	h := position << (64 - hashring.PositionBits)
	if r.Rule == hashring.RulePlain {
		return s.AppendOwnersHash(nil, h, r.N), true
	}
	return s.AppendBalancedOwnersHash(nil, h, r.N), r.Rule == hashring.RuleBalanced || r.N <= 2
}

// changedRings returns a ring with one probe, before and after changes. For some salts, the
// rings also differ in their number of points.
func changedRings(o hashring.Options, x []hashring.Node, changes []change, salt uint16) (before, after *hashring.Snapshot) {
	o.Probes = 1
	r := ring(o, x)
	before = r.Snapshot()
	applyEach(r, changes)
	if salt%8 == 0 {
		o.Points = r.Options().Points + 1
		r = ring(o, slices.Collect(r.Nodes()))
	}
	return before, r.Snapshot()
}

// checkRanges checks the order and merging of moves, and the replicas at both ends of each,
// where a wrong boundary would show. It describes the first fault, or returns "".
func (r replication) checkRanges(moves []hashring.ReplicaMove, before, after *hashring.Snapshot) string {
	for i, m := range moves {
		next := moves[(i+1)%len(moves)]
		if i < len(moves)-1 && (m.First > m.Last || m.Last >= next.First) {
			return fmt.Sprintf("%v precedes %v", m, next)
		}
		sameLists := slices.Equal(m.From, next.From) && slices.Equal(m.To, next.To)
		if len(moves) > 1 && sameLists && next.Contains(m.Last+1) {
			return fmt.Sprintf("%v and %v are not merged", m, next)
		}

		for _, position := range []uint64{m.First, m.Last} {
			from, _ := r.at(before, position)
			to, ok := r.at(after, position)
			if ok && (!slices.Equal(from, m.From) || !slices.Equal(to, m.To)) {
				return fmt.Sprintf("position %d moves from %v to %v, but is in %v", position, from, to, m)
			}
		}
	}
	return ""
}

// moveOf returns the move that contains the position of key.
func moveOf(moves []hashring.ReplicaMove, s *hashring.Snapshot, key string) (m hashring.ReplicaMove, ok bool) {
	for _, m := range moves {
		if m.Contains(s.Hash(key) >> (64 - hashring.PositionBits)) {
			return m, true
		}
	}
	return m, false
}

// A store copies only the ranges that ReplicaMoves lists, so a key must be in one exactly if
// its set of replicas changes.
func TestReplicaMovesAgreeWithLookups(t *testing.T) {
	moved, reordered, stayed := 0, 0, 0
	props := gopter.NewProperties(propertyParams(1000, 12))
	props.Property("key by key", prop.ForAll(
		func(o hashring.Options, x []hashring.Node, changes []change, r replication, salt uint16) string {
			before, after := changedRings(o, x, changes, salt)
			delta := testenv.Must(hashring.Diff(before, after))
			moves := slices.Collect(testenv.Must(delta.ReplicaMoves(r.N, r.Rule)))

			for _, key := range salted(salt) {
				from, to := r.of(before, key), r.of(after, key)
				m, listed := moveOf(moves, after, key)
				sameSet := slices.Equal(slices.Sorted(slices.Values(from)), slices.Sorted(slices.Values(to)))
				switch {
				case listed == sameSet, listed && !(slices.Equal(m.From, from) && slices.Equal(m.To, to)):
					return fmt.Sprintf("key %q has the replicas %v and then %v, but its move is %v", key, from, to, m)
				case listed:
					moved++
				case slices.Equal(from, to):
					stayed++
				default:
					reordered++
				}
			}

			sameRange := func(a hashring.Move, b hashring.ReplicaMove) bool { return a.Range == b.Range }
			if owners := testenv.Must(delta.Moves()); r.N == 1 && !slices.EqualFunc(owners, moves, sameRange) {
				return fmt.Sprintf("one replica moves as %v, but the owner as %v", moves, owners)
			}
			return r.checkRanges(moves, before, after)
		}, genOptions(), genNodes(), genChanges(), genReplication(), genSalt()))
	props.TestingRun(t)
	if min(moved, reordered, stayed) < 100 {
		t.Errorf("%d keys moved, %d were reordered and %d stayed, want at least 100 of each", moved, reordered, stayed)
	}
}

// The ranges must cover the circle once, or a store would never repair some keys.
func TestReplicaRangesAgreeWithLookups(t *testing.T) {
	props := gopter.NewProperties(propertyParams(1000, 12))
	props.Property("key by key", prop.ForAll(
		func(o hashring.Options, x []hashring.Node, changes []change, r replication, salt uint16) string {
			_, s := changedRings(o, x, changes, salt)
			var ranges []hashring.ReplicaMove
			var positions uint64
			for part, ids := range testenv.Must(s.ReplicaRanges(r.N, r.Rule)) {
				ranges = append(ranges, hashring.ReplicaMove{Range: part, To: ids})
				positions += part.Len()
			}
			if want := uint64(min(s.Len(), 1)) << hashring.PositionBits; positions != want {
				return fmt.Sprintf("the ranges cover %d positions, want %d", positions, want)
			}

			for _, key := range salted(salt) {
				if m, _ := moveOf(ranges, s, key); !slices.Equal(m.To, r.of(s, key)) {
					return fmt.Sprintf("key %q has the replicas %v, but its range is %v", key, r.of(s, key), m)
				}
			}
			return r.checkRanges(ranges, ring(s.Options(), nil).Snapshot(), s)
		}, genOptions(), genNodes(), genChanges(), genReplication(), genSalt()))
	props.TestingRun(t)
}
