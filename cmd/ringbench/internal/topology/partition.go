package topology

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/hashring"
)

// partitionTable reads an encoded partition table with one of its Unmarshal methods.
func (p *parser) partitionTable(unmarshal func(*hashring.PartitionTable, []byte) error) error {
	p.identified = true
	// A replica takes as little as one byte in the input.
	if err := memory.Check(16 * float64(len(p.data))); err != nil {
		return p.onLine(0, err)
	}
	table := new(hashring.PartitionTable)
	if err := unmarshal(table, p.data); err != nil {
		if errors.Is(err, hashring.ErrFingerprint) {
			err = fmt.Errorf("%w; a table cannot be edited; to change its nodes, pass it to plan --from, with the new nodes as --to", err)
		}
		return p.onLine(0, fmt.Errorf("invalid partition table: %w", err))
	}
	if table.Len() == 0 {
		return p.onLine(0, fmt.Errorf("the partition table has %w", ErrEmpty))
	}
	p.top.Form = Partitioned
	p.top.how = fmt.Sprintf("an encoded partition table with --partitions %d --rf %d", table.Partitions(), table.Replicas())
	p.top.Partitions = table
	p.top.Nodes = table.Nodes()
	return nil
}

// assignment reads the state that a planner's controller stores. Its nodes are the holders.
func (p *parser) assignment() error {
	a := new(hashring.Assignment)
	if err := decodeStrict(p.decoder(), a); err != nil {
		return p.onLine(0, fmt.Errorf("invalid assignment: %w", err))
	}
	p.identified = true
	p.top.Form, p.top.how, p.top.Assignment = Partitioned, "a stored assignment, which has no weights or zones", a
	if _, err := (hashring.Planner{}).Next(*a); err != nil {
		return p.onLine(0, fmt.Errorf("invalid assignment: %w", err))
	}
	holders := make(map[string]hashring.Node)
	for _, state := range a.Partitions {
		for _, id := range state.Holders {
			holders[id] = hashring.Node{ID: id, Weight: 1}
		}
	}
	if len(holders) == 0 {
		return p.onLine(0, fmt.Errorf("the assignment has %w, so there is no data to move", ErrEmpty))
	}
	p.top.Nodes = slices.SortedFunc(maps.Values(holders), func(a, b hashring.Node) int { return cmp.Compare(a.ID, b.ID) })
	return nil
}
