package hashring

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"
)

// maxCopyID limits LastCopyID, so that the IDs of a step cannot overflow.
const maxCopyID = 1 << 62

// An Assignment records where the data of one table's partitions is. It is the state that
// a [Planner] reads and advances. Unlike a [PartitionTable], it can be uneven, and can
// describe data that is still moving.
//
// An Assignment is plain data: build it from the records of any system, and store it with
// encoding/json or in tables of your own. This one describes a new, empty table:
//
//	Assignment{Replicas: 3, Partitions: make([]PartitionState, 1024)}
//
// Copies of an Assignment share its slices. It is safe for concurrent use as long as
// nothing modifies it; of its methods, only [Assignment.Complete] and [Assignment.Fail] do.
type Assignment struct {
	// Replicas is the wanted replication factor, from 1 to [MaxReplicas]. It may be
	// changed between any two steps. It has no default, because the planner drops the
	// replicas that exceed it.
	Replicas int `json:"replicas"`

	// Seed selects the partition of each key, as in [NewSeededPartitionTable]. It must not
	// change once the table holds keys. The default is 0.
	Seed uint64 `json:"seed,omitempty,string"`

	// LastCopyID is the ID of the latest copy that the planner has started. Store it with
	// the other fields, so that no ID is used twice.
	LastCopyID int64 `json:"last_copy_id,omitempty"`

	// PlanID is a checksum of the targets and of the inputs that they were planned for. The
	// planner sets it, and plans again if it no longer matches. Store it with the other
	// fields. The default of 0 matches no plan.
	PlanID uint64 `json:"plan_id,omitempty,string"`

	// Partitions lists the state of each partition, by its number. Its length must be 1 to
	// [MaxPartitions].
	Partitions []PartitionState `json:"partitions"`
}

// A PartitionState records where the data of one partition is. The zero value describes a
// partition that has yet to be created.
type PartitionState struct {
	// Holders lists the IDs of the nodes that have a complete replica, owner first. While
	// the partition moves, it can be longer or shorter than the replication factor. It
	// includes the nodes that are away, whose replicas may be stale.
	Holders []string `json:"holders,omitempty"`

	// Copies lists the copies in flight. Report a finished one with [Assignment.Complete],
	// and a failed one with [Assignment.Fail].
	Copies []PartitionCopy `json:"copies,omitempty"`

	// Failures lists the copies that have failed. The planner removes them when the target
	// is complete, or when either end is dead or away. Clear it to retry the copies that the
	// planner has given up.
	Failures []PartitionCopy `json:"failures,omitempty"`

	// Target lists the nodes that the planner intends to hold the partition, owner first,
	// and is empty once they do. The planner sets and revises it. Store it with the other
	// fields: if sizes differ, convergence depends on it, and it distinguishes a partition
	// whose restore has failed from a new one.
	Target []string `json:"target,omitempty"`

	// Size is the load that each replica puts on its node, in any unit that all tables of
	// a plan share, such as bytes. The default is the mean of the sizes that are set, or
	// 1 if none is.
	Size int64 `json:"size,omitempty"`

	// Empty makes a Size of 0 mean no load, rather than the default size. It has no effect on
	// any other Size. The default is false.
	Empty bool `json:"empty,omitempty"`
}

// A PartitionCopy is an incomplete replica that a node is receiving.
type PartitionCopy struct {
	// From is the ID of the holder that sends the data. It is empty if the source is
	// unknown or is not a node, such as a backup.
	From string `json:"from,omitempty"`

	// To is the ID of the node that receives the data.
	To string `json:"to"`

	// ID distinguishes the copy from earlier ones to the same node. The planner numbers its
	// copies from 1 in each table. The default, for a copy that the caller adds, is 0.
	ID int64 `json:"id,omitempty"`
}

// Assignment returns the table as the starting point of a [Planner]: every replica is
// complete, and every key is in the same partition.
func (t *PartitionTable) Assignment() Assignment {
	a := Assignment{Replicas: t.replicas, Seed: t.seed, Partitions: make([]PartitionState, t.partitions)}
	for p := range a.Partitions {
		a.Partitions[p].Holders = t.AppendReplicas(nil, p)
	}
	return a
}

// Partition returns the partition of key. It equals [PartitionTable.Partition] of a table
// with the same seed and number of partitions.
func (a Assignment) Partition(key string) int {
	p, _ := bits.Mul64(xxh3.HashString(key)*keyMultiplier(a.Seed), uint64(len(a.Partitions)))
	return int(p)
}

// Owner returns the ID of the node that owns the partition of key; ok is false if that
// partition has no holder. It does not allocate.
func (a Assignment) Owner(key string) (id string, ok bool) {
	if len(a.Partitions) == 0 {
		return "", false
	}
	holders := a.Partitions[a.Partition(key)].Holders
	if len(holders) == 0 {
		return "", false
	}
	return holders[0], true
}

// Complete records that node has finished receiving a partition, which makes it a holder.
// It reports whether that copy was in flight. If it was not, for example because a step
// has canceled it, nothing changes.
//
// copyID is the [Action.CopyID] or [PartitionCopy.ID] with which the node started the copy.
// Have the node report it, rather than look it up in a: a step can cancel a copy and start
// another to the same node, which a late report of the first must not complete.
func (a *Assignment) Complete(partition int, node string, copyID int64) bool {
	state, _ := a.endCopy(partition, node, copyID)
	if state == nil {
		return false
	}
	state.Holders = slices.Concat(state.Holders, []string{node})
	return true
}

// Fail records that a copy has failed, and that node has discarded its data. The next step
// tries another source or destination; see [Planner]. The arguments and the result are those
// of [Assignment.Complete].
func (a *Assignment) Fail(partition int, node string, copyID int64) bool {
	state, failed := a.endCopy(partition, node, copyID)
	if state == nil {
		return false
	}
	state.Failures = slices.Concat(state.Failures, []PartitionCopy{failed})
	return true
}

// endCopy removes a copy in flight. It returns a nil state if there is no such copy.
func (a *Assignment) endCopy(partition int, node string, copyID int64) (*PartitionState, PartitionCopy) {
	if partition < 0 || partition >= len(a.Partitions) {
		return nil, PartitionCopy{}
	}
	state := &a.Partitions[partition]
	for at, c := range state.Copies {
		if c.To == node && c.ID == copyID {
			// A new slice leaves a caller's loop over the old one intact.
			state.Copies = slices.Concat(state.Copies[:at], state.Copies[at+1:])
			return state, c
		}
	}
	return nil, PartitionCopy{}
}

// Split returns an assignment with twice as many partitions. The keys of partition p are
// divided between partitions 2p and 2p+1, which both inherit its holders, its copies in
// flight and half its size. No key moves between nodes. Split does not change a. When
// such a copy finishes, call [Assignment.Complete] with its ID for both halves.
//
// The error wraps [ErrOptions] if the result would exceed [MaxPartitions].
func (a Assignment) Split() (Assignment, error) {
	if n := 2 * len(a.Partitions); n > MaxPartitions {
		return Assignment{}, fmt.Errorf("hashring: split: %d partitions exceed the limit of %d: %w", n, MaxPartitions, ErrOptions)
	}
	halves := make([]PartitionState, 0, 2*len(a.Partitions))
	for _, state := range a.Partitions {
		// Rounding both halves up keeps equal sizes equal, and a set size set.
		state.Size -= state.Size / 2
		halves = append(halves, state.clone(), state.clone())
	}
	a.Partitions = halves
	return a, nil
}

// Table returns the holders as a PartitionTable over nodes, for programs that route with
// one. A table has the same number of replicas for every partition, so call it when a plan
// is done. It omits the copies in flight and the sizes.
//
// The errors are those of [NewPartitionTable]. In addition, the error wraps [ErrUnknown]
// if a holder is not in nodes, and [ErrOptions] if a partition has too few or too many
// holders.
func (a Assignment) Table(nodes []Node) (*PartitionTable, error) {
	t, err := a.table(nodes)
	if err != nil {
		return nil, fmt.Errorf("hashring: table of an assignment: %w", err)
	}
	return t, nil
}

func (a Assignment) table(nodes []Node) (*PartitionTable, error) {
	if err := a.validate(); err != nil {
		return nil, err
	}
	t, sorted, err := newPartitionTable(nodes, len(a.Partitions), a.Replicas, a.Seed)
	if err != nil {
		return nil, err
	}
	indexes := make(map[string]int32, len(sorted))
	for _, n := range sorted {
		indexes[n.id] = n.index
	}
	for p, state := range a.Partitions {
		if len(state.Holders) != t.held.width {
			return nil, fmt.Errorf("partition %d: got %d holders, want %d: %w", p, len(state.Holders), t.held.width, ErrOptions)
		}
		for _, id := range state.Holders {
			index, ok := indexes[id]
			if !ok {
				return nil, fmt.Errorf("partition %d: holder %q is not in the list of nodes: %w", p, id, ErrUnknown)
			}
			t.held.nodes = append(t.held.nodes, index)
		}
	}
	return t, nil
}

func (a Assignment) validate() error {
	if err := checkTableSize(len(a.Partitions), a.Replicas); err != nil {
		return err
	}
	if a.LastCopyID < 0 || a.LastCopyID > maxCopyID {
		return fmt.Errorf("invalid LastCopyID %d: %w", a.LastCopyID, ErrOptions)
	}
	var ids []string
	for p, state := range a.Partitions {
		if state.Size < 0 {
			return fmt.Errorf("partition %d: invalid Size %d: %w", p, state.Size, ErrOptions)
		}
		ids = append(ids[:0], state.Holders...)
		for _, c := range state.Copies {
			ids = append(ids, c.To)
		}
		slices.Sort(ids)
		for i, id := range ids {
			if id == "" {
				return fmt.Errorf("partition %d: empty node id in Holders or Copies: %w", p, ErrID)
			}
			if i > 0 && id == ids[i-1] {
				return fmt.Errorf("partition %d: node %q holds or receives it twice: %w", p, id, ErrDuplicate)
			}
		}
	}
	return nil
}

func (s PartitionState) clone() PartitionState {
	s.Holders = slices.Clone(s.Holders)
	s.Copies = slices.Clone(s.Copies)
	s.Failures = slices.Clone(s.Failures)
	s.Target = slices.Clone(s.Target)
	return s
}
