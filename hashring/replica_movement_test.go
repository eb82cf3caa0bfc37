package hashring_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// A nodeChange is the addition, the removal, or the new weight or zone of one node.
type nodeChange struct {
	before, after []hashring.Node
	replicas      int
}

// randomNodeChange returns a change that leaves enough nodes for the replicas.
func randomNodeChange(seed uint64) nodeChange {
	rng := rand.New(rand.NewPCG(seed, 7))
	zones, weights := 1+rng.IntN(5), 1+rng.IntN(3)
	nodes := make([]hashring.Node, 4+rng.IntN(12))
	for i := range nodes {
		nodes[i] = hashring.Node{ID: fmt.Sprint(seed, "-", i), Weight: 1 + rng.IntN(weights), Zone: strconv.Itoa(rng.IntN(zones))}
	}

	c := nodeChange{before: nodes, after: slices.Clone(nodes), replicas: 2 + rng.IntN(min(len(nodes)-2, 5))}
	switch seed % 4 {
	case 0:
		c.before = c.before[1:]
	case 1:
		c.after = c.after[1:]
	case 2:
		c.after[0].Weight += 1 + rng.IntN(3)
	case 3:
		c.after[0].Zone = strconv.Itoa(rng.IntN(zones + 1))
	}
	return c
}

// replicaKeys is the number of keys or partitions whose replicas are compared.
const replicaKeys = 64

// A replicaLists returns the replicas of each key or partition, before and after a change.
type replicaLists func(t *testing.T, c nodeChange) (before, after [][]string)

// byKey returns the lists of a placement that depends only on its nodes.
func byKey[P any](build func([]hashring.Node) (P, error), rule func(p P, dst []string, key string, n int) []string) replicaLists {
	return func(_ *testing.T, c nodeChange) (before, after [][]string) {
		was, now := testenv.Must(build(c.before)), testenv.Must(build(c.after))
		for i := range replicaKeys {
			before = append(before, rule(was, nil, strconv.Itoa(i), c.replicas))
			after = append(after, rule(now, nil, strconv.Itoa(i), c.replicas))
		}
		return before, after
	}
}

// byPartition returns the lists of a new table, and of the table that next derives from it.
func byPartition(next func(*hashring.PartitionTable, []hashring.Node) (*hashring.PartitionTable, []hashring.PartitionMove, error)) replicaLists {
	return func(t *testing.T, c nodeChange) (before, after [][]string) {
		was := partitionTable(t, c.before, replicaKeys, c.replicas)
		now, _, err := next(was, c.after)
		if err != nil {
			t.Fatal(err)
		}
		for p := range replicaKeys {
			before = append(before, was.AppendReplicas(nil, p))
			after = append(after, now.AppendReplicas(nil, p))
		}
		return before, after
	}
}

// mostReplaced returns the largest number of replicas that one key loses in a change.
func (lists replicaLists) mostReplaced(t *testing.T, c nodeChange) (most int) {
	before, after := lists(t, c)
	for i := range before {
		lost := slices.DeleteFunc(before[i], func(id string) bool { return slices.Contains(after[i], id) })
		most = max(most, len(lost))
	}
	return most
}

func ringsOf(o hashring.Options) func([]hashring.Node) (*hashring.Ring, error) {
	return func(nodes []hashring.Node) (*hashring.Ring, error) { return hashring.New(o, nodes...) }
}

// A reader finds its key only as long as some of its replicas stay.
func TestChangeOfOneNodeReplacesAtMostOneReplica(t *testing.T) {
	v1, probing := ringsOf(hashring.Options{Points: 8}), ringsOf(hashring.Options{Points: 8, Probes: 2})
	javaScript := ringsOf(hashring.Options{Layout: hashring.Clusterluck})
	byHash := func(r *hashring.Ring, dst []string, key string, n int) []string {
		return r.AppendOwnersHash(dst, r.Hash(key), n)
	}

	for name, lists := range map[string]replicaLists{
		"AppendOwners":                             byKey(v1, (*hashring.Ring).AppendOwners),
		"AppendOwnersHash":                         byKey(v1, byHash),
		"AppendZoneOwners":                         byKey(v1, (*hashring.Ring).AppendZoneOwners),
		"AppendBalancedOwners":                     byKey(v1, (*hashring.Ring).AppendBalancedOwners),
		"AppendPreceding":                          byKey(v1, (*hashring.Ring).AppendPreceding),
		"AppendPreceding, two probes":              byKey(probing, (*hashring.Ring).AppendPreceding),
		"AppendOwners, layout clusterluck":         byKey(javaScript, (*hashring.Ring).AppendOwners),
		"AppendZoneOwners, layout clusterluck":     byKey(javaScript, (*hashring.Ring).AppendZoneOwners),
		"AppendBalancedOwners, layout clusterluck": byKey(javaScript, (*hashring.Ring).AppendBalancedOwners),
		"Rendezvous":                               byKey(hashring.NewRendezvous, (*hashring.Rendezvous).AppendOwners),
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(rounds(1000)) {
				c := randomNodeChange(seed)
				if most := lists.mostReplaced(t, c); most > 1 {
					t.Fatalf("seed %d: a key lost %d replicas when the nodes went from %v to %v", seed, most, c.before, c.after)
				}
			}
		})
	}
}

// These are the documented exceptions, each with a change that was found by search.
func TestChangeOfOneNodeCanReplaceSeveralReplicas(t *testing.T) {
	probing := ringsOf(hashring.Options{Points: 8, Probes: 2})
	rebuild := func(was *hashring.PartitionTable, nodes []hashring.Node) (*hashring.PartitionTable, []hashring.PartitionMove, error) {
		now, err := hashring.NewPartitionTable(nodes, was.Partitions(), was.Replicas())
		return now, nil, err
	}
	reassign := func(was *hashring.PartitionTable, nodes []hashring.Node) (*hashring.PartitionTable, []hashring.PartitionMove, error) {
		return was.Reassign(nodes)
	}

	for _, tt := range []struct {
		name  string
		lists replicaLists
		seed  uint64
	}{
		{"AppendOwners, two probes", byKey(probing, (*hashring.Ring).AppendOwners), 1},
		{"AppendZoneOwners, two probes", byKey(probing, (*hashring.Ring).AppendZoneOwners), 1},
		{"AppendBalancedOwners, two probes", byKey(probing, (*hashring.Ring).AppendBalancedOwners), 1},
		{"NewPartitionTable", byPartition(rebuild), 2},
		{"Reassign", byPartition(reassign), 1133},
	} {
		if most := tt.lists.mostReplaced(t, randomNodeChange(tt.seed)); most < 2 {
			t.Errorf("%s replaces at most %d replicas of a key, want several", tt.name, most)
		}
	}
}
