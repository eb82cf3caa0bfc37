package hashring

import (
	"fmt"
	"math"
	"slices"
)

// maxTotalSize limits the total size of all replicas, so that no sum of loads overflows.
const maxTotalSize = 1 << 60

// A survey is the checked input of a step, in terms of the numbers of a fleet.
type survey struct {
	*fleet
	planner     Planner
	tables      []Assignment
	shapes      []rowShape // by table
	shards      []shard    // the partitions to place
	unavailable []shard    // the partitions that cannot be placed
	seed        uint64     // of the tie-breaks
	unit        int64      // the size of all shards that are not empty; 1 if they differ, and 0 if there are none
}

// A shard is a partition of any table.
type shard struct {
	table, partition int
	state            *PartitionState // the caller's; must not be modified
	holders          []int32         // the live ones
	target           []int32         // the planned holders, owner first
	size             int64           // 0 if it is empty
}

func newSurvey(p Planner, tables []Assignment) (*survey, error) {
	if p.MaxCopies < 0 {
		return nil, fmt.Errorf("invalid MaxCopies %d: %w", p.MaxCopies, ErrOptions)
	}
	if p.MaxCopiesPerNode < 0 {
		return nil, fmt.Errorf("invalid MaxCopiesPerNode %d: %w", p.MaxCopiesPerNode, ErrOptions)
	}
	if !(p.Tolerance >= 0 && p.Tolerance <= 1) { // also rejects NaN
		return nil, fmt.Errorf("got Tolerance %v, want 0 to 1: %w", p.Tolerance, ErrOptions)
	}
	f, err := newFleet(p)
	if err != nil {
		return nil, err
	}
	s := &survey{fleet: f, planner: p, tables: tables}
	for t, table := range tables {
		if err := table.validate(); err != nil {
			return nil, fmt.Errorf("table %d: %w", t, err)
		}
		s.addTable(t)
	}
	if err := s.resolveSizes(); err != nil {
		return nil, err
	}
	return s, nil
}

// addTable adds each partition of table t to the shards if it has a live holder or can be created,
// and otherwise to the unavailable ones.
func (s *survey) addTable(t int) {
	table := s.tables[t]
	// Tables that are planned apart would otherwise all prefer the same nodes.
	s.seed = mix64(s.seed) ^ table.Seed
	s.shapes = append(s.shapes, s.shape(table.Replicas))
	s.shards = slices.Grow(s.shards, len(table.Partitions))
	for p := range table.Partitions {
		state := &table.Partitions[p]
		sh := shard{table: t, partition: p, state: state, holders: s.live(state.Holders), size: state.Size}

		// Any record of a node shows that the partition has had data, so it must not be created empty.
		unused := len(state.Holders) == 0 && len(state.Copies) == 0 && len(state.Failures) == 0 && len(state.Target) == 0
		creatable := unused && s.active > 0
		if len(sh.holders) > 0 || creatable {
			s.shards = append(s.shards, sh)
		} else {
			s.unavailable = append(s.unavailable, sh)
		}
	}
}

// resolveSizes applies the default size, checks the total, and sets the unit.
func (s *survey) resolveSizes() error {
	mean, equal := s.meanSize()
	for i := range s.unavailable {
		s.unavailable[i].applyDefaultSize(mean)
	}

	remaining := int64(maxTotalSize)
	largest := int64(0)
	for i := range s.shards {
		sh := &s.shards[i]
		sh.applyDefaultSize(mean)
		largest = max(largest, sh.size)

		replicas := int64(s.tables[sh.table].Replicas)
		if sh.size > remaining/replicas { // the product could overflow
			return fmt.Errorf("the total Size of all replicas exceeds the limit of 2^60: %w", ErrOptions)
		}
		remaining -= sh.size * replicas
	}

	// If the sizes are equal, each shard is one unit or none, and the exact solver applies.
	s.unit = 1
	if equal {
		s.unit = largest
	}
	return nil
}

// meanSize returns the mean of the sizes that are set, or 1 if none is, and reports whether they
// are all equal.
func (s *survey) meanSize() (mean int64, equal bool) {
	sum, count := 0.0, 0 // an integer sum could overflow
	least, most := int64(math.MaxInt64), int64(0)
	for _, sh := range s.shards {
		if sh.size > 0 {
			sum += float64(sh.size)
			count++
			least, most = min(least, sh.size), max(most, sh.size)
		}
	}

	switch {
	case count == 0:
		return 1, true
	case least == most:
		return most, true // without a rounding error
	}
	return int64(min(sum/float64(count), maxTotalSize)), false
}

// applyDefaultSize sets the size of a shard that has none, unless it is marked as empty.
func (sh *shard) applyDefaultSize(size int64) {
	if sh.size == 0 && !sh.state.Empty {
		sh.size = size
	}
}

// viable reports whether a copy of sh can still finish, and its destination may keep it.
func (s *survey) viable(sh *shard, c PartitionCopy) bool {
	to := s.number(c.To)
	if !s.present(to) {
		return false
	}
	// An unavailable partition needs any replica that it can get.
	if s.draining(to) && slices.ContainsFunc(sh.holders, s.present) {
		return false
	}
	from := s.number(c.From)
	return c.From == "" || s.present(from) && slices.Contains(sh.holders, from)
}
