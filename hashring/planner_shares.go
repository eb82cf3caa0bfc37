package hashring

import (
	"math/big"
	"slices"
	"strconv"
)

// A loadQuota is a node's share of the load.
type loadQuota struct {
	lo, hi int64 // rounded down and up
	limit  int64 // the node's capacity, unless the share itself exceeds that
}

// A portion divides the load of all demands of one shape. Its shares are always the loads of
// some fractional scheme, which the solvers rely on.
type portion struct {
	*fleet
	rule   zoneRule
	total  int64      // the size of one replica of each demand
	shares []*big.Rat // by active node; the numbers are immutable
}

// divideLoad returns the quota of each active node, for all demands together. unit is the
// capacity that a demand of size 1 takes; if it is 0, capacities are ignored.
func (f *fleet) divideLoad(demands []demand, unit int64) []loadQuota {
	var totals [MaxReplicas + 1]int64 // by width
	var largest int64
	for _, d := range demands {
		totals[d.width] += d.size
		largest = max(largest, d.size)
	}

	// The zone rule depends on the width, so the load of each width is divided on its own.
	var all portions
	for width, total := range totals {
		if width > 0 && total > 0 {
			all = append(all, f.newPortion(width, total))
		}
	}

	capacities := slices.Repeat([]int64{unlimited}, f.active) // in units
	for node := range capacities {
		if unit > 0 && f.capacities[node] != unlimited {
			capacities[node] = f.capacities[node] / unit
		}
	}

	// A load can end almost one partition above its share. Headroom for that comes second, so
	// that no node gets it while another exceeds its capacity.
	all.fit(capacities, 0)
	if headroom := largest - 1; headroom > 0 {
		all.fit(capacities, headroom)
	}

	quotas := make([]loadQuota, f.active)
	for node := range quotas {
		quotas[node] = newLoadQuota(all.share(node), capacities[node])
	}
	return quotas
}

// portions holds the portion of each width.
type portions []*portion

// share returns the sum of a node's shares.
func (ps portions) share(node int) *big.Rat {
	sum := new(big.Rat)
	for _, p := range ps {
		sum.Add(sum, p.shares[node])
	}
	return sum
}

// fit shifts load, one portion after another, so that each node's share leaves the headroom
// below its capacity. The headroom is limited to a tenth of the capacity.
func (ps portions) fit(capacities []int64, headroom int64) {
	for _, p := range ps {
		free := make([]*big.Rat, len(capacities))
		for node, capacity := range capacities {
			usable := capacity - min(headroom, capacity/10)
			free[node] = ratSub(ratOf(usable), ps.share(node))
		}
		p.fit(free)
	}
}

func newLoadQuota(share *big.Rat, capacity int64) loadQuota {
	floor := new(big.Int).Quo(share.Num(), share.Denom()).Int64()
	q := loadQuota{lo: floor, hi: floor, limit: capacity}
	if !share.IsInt() {
		q.hi++
	}
	if q.hi > capacity {
		q.limit = unlimited
	}
	return q
}

// newPortion divides a load as a [PartitionTable] does.
func (f *fleet) newPortion(width int, total int64) *portion {
	zoneOf := func(node int) string { return strconv.Itoa(int(f.zones[node])) }
	shares := newShares(f.nodes[:f.active], zoneOf, 1, width)
	p := &portion{fleet: f, rule: shares.rule, total: total}
	for _, fraction := range shares.fractions {
		p.shares = append(p.shares, ratMul(big.NewRat(fraction.part, fraction.whole), ratOf(total)))
	}
	return p
}

// fit shifts load from the nodes whose free capacity is negative to the others. Load that fits
// nowhere within the zone rule stays, and the steps report it.
func (p *portion) fit(free []*big.Rat) {
	// Cut each share down to its ceiling, and collect the surplus. A node can take its free
	// capacity in addition to its share, but no more than one replica of each demand.
	original := slices.Clone(p.shares)
	ceilings := make([]*big.Rat, p.active)
	surplus := new(big.Rat)
	for node, share := range original {
		ceilings[node] = ratMin(ratAdd(share, free[node]), ratOf(p.total))
		if ceilings[node].Sign() < 0 {
			ceilings[node] = new(big.Rat)
		}
		p.shares[node] = ratMin(share, ceilings[node])
		surplus = ratAdd(surplus, ratSub(share, p.shares[node]))
	}

	// Load goes to the nodes below their ceilings. The part that they cannot take returns to
	// the nodes that were cut, up to their original shares.
	place := func(zones [][]int32, amount *big.Rat) {
		rest := p.pour(zones, amount, ceilings)
		p.pour(zones, rest, original)
	}

	// Each zone first gets back the load that the zone rule requires of it.
	for _, members := range p.members {
		required := int64(min(len(members), p.rule.level)) * p.total
		deficit := ratSub(ratOf(required), p.sum(members))
		if deficit.Sign() > 0 {
			place([][]int32{members}, deficit)
			surplus = ratSub(surplus, deficit)
		}
	}

	// The rest may go to any zone.
	place(p.members, surplus)
}

// pour adds an amount to the shares of some nodes, which are listed by zone, in proportion to
// their weights. It returns the part that the ceilings and the zone rule do not admit.
func (p *portion) pour(zones [][]int32, amount *big.Rat, ceilings []*big.Rat) *big.Rat {
	full := func(node int32) bool { return p.shares[node].Cmp(ceilings[node]) >= 0 }

	// Each round offers all that is left. It fills a node or a zone, or is the last.
	for amount.Sign() > 0 {
		receivers := make([][]int32, len(zones)) // by zone: the nodes that can take more
		weight := int64(0)
		for zone, members := range zones {
			if p.zoneSpace(members).Sign() > 0 {
				receivers[zone] = without(members, full)
				weight += p.weightOf(receivers[zone])
			}
		}
		if weight == 0 {
			break
		}

		// A rate is an amount per unit of weight. A zone that would overflow gets a lower one.
		rate := ratMul(amount, big.NewRat(1, weight))
		for zone, nodes := range receivers {
			if len(nodes) == 0 {
				continue
			}
			fillingRate := ratMul(p.zoneSpace(zones[zone]), big.NewRat(1, p.weightOf(nodes)))
			amount = ratSub(amount, p.raise(nodes, ratMin(rate, fillingRate), ceilings))
		}
	}
	return amount
}

// raise adds rate times its weight to the share of each node, up to its ceiling, and returns the
// total that it has added.
func (p *portion) raise(nodes []int32, rate *big.Rat, ceilings []*big.Rat) *big.Rat {
	added := new(big.Rat)
	for _, node := range nodes {
		offer := ratMul(rate, ratOf(int64(p.nodes[node].weight)))
		taken := ratMin(offer, ratSub(ceilings[node], p.shares[node]))
		p.shares[node] = ratAdd(p.shares[node], taken)
		added.Add(added, taken)
	}
	return added
}

// zoneSpace returns the further load that the zone rule admits on the members of one zone.
func (p *portion) zoneSpace(members []int32) *big.Rat {
	most := int64(p.rule.level+1) * p.total
	return ratSub(ratOf(most), p.sum(members))
}

func (p *portion) weightOf(nodes []int32) (weight int64) {
	for _, node := range nodes {
		weight += int64(p.nodes[node].weight)
	}
	return weight
}

func (p *portion) sum(nodes []int32) *big.Rat {
	sum := new(big.Rat)
	for _, node := range nodes {
		sum.Add(sum, p.shares[node])
	}
	return sum
}

func ratOf(n int64) *big.Rat        { return new(big.Rat).SetInt64(n) }
func ratAdd(a, b *big.Rat) *big.Rat { return new(big.Rat).Add(a, b) }
func ratSub(a, b *big.Rat) *big.Rat { return new(big.Rat).Sub(a, b) }
func ratMul(a, b *big.Rat) *big.Rat { return new(big.Rat).Mul(a, b) }
func ratMin(a, b *big.Rat) *big.Rat { return slices.MinFunc([]*big.Rat{a, b}, (*big.Rat).Cmp) }
