package algo

import (
	"fmt"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
	"github.com/clusterluck/clusterluck/hashring"
)

const (
	// partitions is the size of the measured table, and Redis Cluster's number of slots.
	partitions = 16384
	// maxPartitionNodes leaves every node at least four partitions. A build is linear in the nodes.
	maxPartitionNodes = partitions / 4
)

func partition() *Algorithm {
	return &Algorithm{
		Name:    "partition",
		Title:   "partition table of 16,384 partitions, computed from the nodes alone",
		Use:     "a fixed set of shards; every node holds its share to within one shard, with replicas spread evenly over zones",
		Limits:  "a change moves some shards between unchanged nodes, unless the previous table is stored and rebalanced",
		Weights: true, Replicas: true, Zones: true, Rule: zones.RuleTable, Removal: RemoveAny, Moves: true, tableBytes: 4 * partitions * hashring.MaxReplicas,
		make: func(nodes []hashring.Node, s Setting) (Placement, error) {
			if len(nodes) > maxPartitionNodes {
				return nil, fmt.Errorf("%d partitions are measured only up to the limit of %d nodes", partitions, maxPartitionNodes)
			}
			r, err := newRebuilt(nodes, RemoveAny, true, func(nodes []hashring.Node) (*hashring.PartitionTable, error) {
				return hashring.NewPartitionTable(nodes, partitions, s.Replicas)
			})
			return &partitionPlacement{r}, err
		},
	}
}

// A partitionPlacement builds a new table for every change.
type partitionPlacement struct {
	rebuilt[*hashring.PartitionTable]
}

func (p *partitionPlacement) Owner(key string) string {
	id, _ := p.place.Owner(key) // "" without nodes
	return id
}

func (p *partitionPlacement) Lookup(keys []string) int {
	sum := 0
	for _, key := range keys {
		id, _ := p.place.Owner(key)
		sum += len(id)
	}
	return sum
}

// AppendOwners appends at most as many nodes as the table was built for.
func (p *partitionPlacement) AppendOwners(dst []string, key string, n int) []string {
	all := p.place.AppendReplicas(dst, p.place.Partition(key))
	return all[:min(len(all), len(dst)+n)]
}

func (p *partitionPlacement) AppendZoneOwners(dst []string, key string, n int) []string {
	return p.AppendOwners(dst, key, n)
}

func (p *partitionPlacement) Top(keys []string, n int) int {
	sum := 0
	owners := make([]string, 0, p.place.Replicas())
	for _, key := range keys {
		owners = p.AppendOwners(owners[:0], key, n)
		sum += len(owners)
	}
	return sum
}

func (p *partitionPlacement) Clone() (Placement, error) { return new(*p), nil }
