package algo

import (
	"fmt"
	"slices"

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
		Weights: true, Replicas: true, Zones: true, Removal: RemoveAny, Moves: true, tableBytes: 4 * partitions * hashring.MaxReplicas,
		make: func(nodes []hashring.Node, s Setting) (Placement, error) {
			if len(nodes) > maxPartitionNodes {
				return nil, fmt.Errorf("%d partitions are measured only up to the limit of %d nodes", partitions, maxPartitionNodes)
			}
			p := &partitionPlacement{replicas: s.Replicas}
			return p, p.build(slices.Clone(nodes))
		},
	}
}

// A partitionPlacement builds a new table for every change.
type partitionPlacement struct {
	table    *hashring.PartitionTable
	nodes    []hashring.Node // never modified
	replicas int
}

func (p *partitionPlacement) build(nodes []hashring.Node) error {
	table, err := hashring.NewPartitionTable(nodes, partitions, p.replicas)
	if err == nil {
		p.table, p.nodes = table, nodes
	}
	return err
}

func (p *partitionPlacement) Owner(key string) string {
	id, _ := p.table.Owner(key) // "" without nodes
	return id
}

func (p *partitionPlacement) Lookup(keys []string) int {
	sum := 0
	for _, key := range keys {
		id, _ := p.table.Owner(key)
		sum += len(id)
	}
	return sum
}

// AppendOwners appends at most as many nodes as the table was built for.
func (p *partitionPlacement) AppendOwners(dst []string, key string, n int) []string {
	all := p.table.AppendReplicas(dst, p.table.Partition(key))
	return all[:min(len(all), len(dst)+n)]
}

func (p *partitionPlacement) AppendZoneOwners(dst []string, key string, n int) []string {
	return p.AppendOwners(dst, key, n)
}

func (p *partitionPlacement) Top(keys []string, n int) int {
	sum := 0
	owners := make([]string, 0, p.table.Replicas())
	for _, key := range keys {
		owners = p.AppendOwners(owners[:0], key, n)
		sum += len(owners)
	}
	return sum
}

func (p *partitionPlacement) Nodes() []hashring.Node { return slices.Clone(p.nodes) }

func (p *partitionPlacement) Clone() (Placement, error) {
	c := *p // the table is immutable
	return &c, nil
}

func (p *partitionPlacement) Add(n hashring.Node) error { return p.build(append(p.Nodes(), n)) }

func (p *partitionPlacement) Remove(id string) error {
	i, err := p.index(id)
	if err != nil {
		return err
	}
	return p.build(slices.Delete(p.Nodes(), i, i+1))
}

func (p *partitionPlacement) Reweight(id string, weight int) error {
	i, err := p.index(id)
	if err != nil {
		return err
	}
	nodes := p.Nodes()
	nodes[i].Weight = weight
	return p.build(nodes)
}

func (p *partitionPlacement) index(id string) (int, error) {
	i := slices.IndexFunc(p.nodes, func(n hashring.Node) bool { return n.ID == id })
	if i < 0 {
		return 0, fmt.Errorf("node %q: %w", id, hashring.ErrUnknown)
	}
	return i, nil
}

func (p *partitionPlacement) Bytes() int { return deepSize(p.table) }
