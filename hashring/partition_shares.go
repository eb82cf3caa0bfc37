package hashring

import (
	"cmp"
	"slices"
)

// A zoneRule spreads the replicas of a key evenly over zones. Every zone holds level
// replicas, or one per node if it has fewer nodes, and as many zones as the remainder hold one more.
type zoneRule struct{ level, remainder int }

// newZoneRule returns the rule for n replicas in zones of the given sizes, which are in
// ascending order and add up to at least n.
func newZoneRule(sizes []int32, n int) zoneRule {
	level := 0
	for i, size := range sizes {
		zones := len(sizes) - i
		if rounds := n / zones; rounds < int(size)-level {
			return zoneRule{level + rounds, n % zones}
		}
		n -= (int(size) - level) * zones
		level = int(size)
	}
	return zoneRule{level, 0}
}

// take reports whether a zone that holds the given number of replicas gets another. If that is
// part of the remainder, take uses it up.
func (r *zoneRule) take(held int) bool {
	if held == r.level && r.remainder > 0 {
		r.remainder--
		return true
	}
	return held < r.level
}

// wants is like take, but does not use up any of the remainder.
func (r zoneRule) wants(held int) bool { return r.take(held) }

// admits reports whether an incomplete row may have one more node of a zone. The list zones has the
// zone of each node.
func (r zoneRule) admits(row, zones []int32, zone int32) bool {
	if held := countInZone(row, zones, zone); held != r.level {
		return held < r.level
	}

	// The node would take its zone above the level, which uses up one of the remainder. So has
	// each node of the row that found its zone at the level.
	used := 0
	for i, node := range row {
		if countInZone(row[:i], zones, zones[node]) == r.level {
			used++
		}
	}
	return used < r.remainder
}

// countInZone counts the nodes of row that are in a zone. The list zones has the zone of each node.
func countInZone(row, zones []int32, zone int32) (n int) {
	for _, node := range row {
		if zones[node] == zone {
			n++
		}
	}
	return n
}

// A quota is a node's share of the replicas in a partition table, rounded down and up.
type quota struct {
	lo, hi int32
	group  int32 // the nodes of a group have shares that add up to a whole number
}

// shares divides the replicas of a partition table among its nodes.
type shares struct {
	rule      zoneRule
	zones     []int32    // by node: the number of its zone
	fractions []fraction // by node: its exact share of the partitions
	quotas    []quota    // by node
	ceils     []int      // by group: the number of nodes whose share must be rounded up
}

type fraction struct{ part, whole int64 }

// newShares returns shares that are as close to proportional to the weights as two
// constraints allow: a node holds a partition at most once, and a zone holds it as often
// as the zone rule says. zoneOf returns the zone of a node, by its place in nodes.
//
// It divides the replicas as if there were no zones, pins the zones on the side of the
// rule that is violated more, and repeats with the other zones (Bitran and Hax, 1981).
func newShares(nodes []placedNode, zoneOf func(int) string, partitions, replicas int) shares {
	zones, sizes := numberZones(len(nodes), zoneOf)
	s := shares{
		rule:      newZoneRule(slices.Sorted(slices.Values(sizes)), replicas),
		zones:     zones,
		fractions: make([]fraction, len(nodes)),
		quotas:    make([]quota, len(nodes)),
	}

	// The free nodes are those whose zones are not pinned yet. divide needs the heaviest first.
	free := make([]int32, len(nodes))
	for i := range free {
		free[i] = int32(i)
	}
	slices.SortStableFunc(free, func(a, b int32) int { return cmp.Compare(nodes[b].weight, nodes[a].weight) })

	for {
		proportional := divide(nodes, free, replicas)
		pinned := s.violations(sizes, free, proportional)
		if len(pinned) == 0 {
			s.addGroup(free, proportional, partitions, replicas)
			return s
		}

		// A pinned zone divides its own replicas, and leaves the rest to the next round.
		for _, pin := range pinned {
			inZone := func(node int32) bool { return s.zones[node] == pin.zone }
			group := slices.DeleteFunc(slices.Clone(free), func(node int32) bool { return !inZone(node) })
			s.addGroup(group, divide(nodes, group, pin.replicas), partitions, pin.replicas)
			free = slices.DeleteFunc(free, inZone)
			replicas -= pin.replicas
		}
	}
}

// numberZones numbers the zones of n nodes in the order of their first nodes. It returns the
// number of each node's zone, and the size of each zone.
func numberZones(n int, zoneOf func(int) string) (zones, sizes []int32) {
	zones = make([]int32, n)
	numbers := make(map[string]int32)
	for node := range zones {
		name := zoneOf(node)
		zone, ok := numbers[name]
		if !ok {
			zone = int32(len(sizes))
			numbers[name] = zone
			sizes = append(sizes, 0)
		}
		zones[node] = zone
		sizes[zone]++
	}
	return zones, sizes
}

// A division gives each node of a list the fraction parts[i]/whole of the partitions.
type division struct {
	parts []int64
	whole int64
}

// divide divides the replicas of one partition among the nodes of group, which are in
// descending order of weight. No node gets more than one replica.
func divide(nodes []placedNode, group []int32, replicas int) division {
	weightAt := func(i int) int64 { return int64(nodes[group[i]].weight) }
	weight := int64(0)
	for i := range group {
		weight += weightAt(i)
	}

	// A node whose share would reach one replica is full. It gets exactly one, and the lighter
	// nodes divide the replicas that are left by their own total weight.
	full, left := 0, int64(replicas)
	for full < len(group) && weightAt(full)*left >= weight {
		weight -= weightAt(full)
		left--
		full++
	}

	d := division{parts: make([]int64, len(group)), whole: max(weight, 1)}
	for i := range group {
		if i < full {
			d.parts[i] = d.whole
		} else {
			d.parts[i] = weightAt(i) * left
		}
	}
	return d
}

// A zonePin fixes the number of replicas of each partition in a zone.
type zonePin struct {
	zone     int32
	replicas int
}

// violations returns the zones to which d gives more replicas than the zone rule allows, or those
// to which it gives fewer than it requires, whichever are further off in total. Each pin has the
// limit that its zone violates.
func (s *shares) violations(sizes, group []int32, d division) []zonePin {
	// All amounts are in units of 1/d.whole of a replica.
	totals := make([]int64, len(sizes))
	inGroup := make([]bool, len(sizes))
	for i, node := range group {
		totals[s.zones[node]] += d.parts[i]
		inGroup[s.zones[node]] = true
	}

	var over, under []zonePin
	var surplus, deficit int64
	for zone, total := range totals {
		least, most := min(int(sizes[zone]), s.rule.level), s.rule.level+1
		switch {
		case !inGroup[zone]: // an earlier round has pinned it
		case total > int64(most)*d.whole:
			over = append(over, zonePin{int32(zone), most})
			surplus += total - int64(most)*d.whole
		case total < int64(least)*d.whole:
			under = append(under, zonePin{int32(zone), least})
			deficit += int64(least)*d.whole - total
		}
	}
	if surplus > deficit {
		return over
	}
	return under
}

// addGroup sets the quotas of nodes that together hold replicas of every partition.
func (s *shares) addGroup(group []int32, d division, partitions, replicas int) {
	ceils := partitions * replicas
	for i, node := range group {
		share := d.parts[i] * int64(partitions) // below 2^36 * 2^20
		q := quota{lo: int32(share / d.whole), hi: int32((share + d.whole - 1) / d.whole), group: int32(len(s.ceils))}
		s.quotas[node] = q
		s.fractions[node] = fraction{d.parts[i], d.whole}
		ceils -= int(q.lo)
	}
	s.ceils = append(s.ceils, ceils)
}
