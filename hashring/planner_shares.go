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

// divideLoad returns the share of each active node, which is the sum of its shares of the
// demands of each width. unit is the capacity that a demand of size 1 takes, and may be 0.
func (f *fleet) divideLoad(demands []demand, unit int64) []loadQuota {
	var totals [MaxReplicas + 1]int64
	var largest int64
	for _, d := range demands {
		totals[d.width] += d.size
		largest = max(largest, d.size)
	}
	var portions []*portion
	for width, total := range totals {
		if width > 0 && total > 0 {
			portions = append(portions, f.newPortion(width, total))
		}
	}
	share := func(node int) *big.Rat {
		sum := new(big.Rat)
		for _, p := range portions {
			sum.Add(sum, p.shares[node])
		}
		return sum
	}
	capacity := func(node int) int64 {
		if unit == 0 || f.capacities[node] == unlimited {
			return unlimited
		}
		return f.capacities[node] / unit
	}
	// A load can end almost one partition above its share. Space for that comes second, so that
	// no node gets it while another exceeds its capacity.
	for _, headroom := range slices.Compact([]int64{0, largest - 1}) {
		for _, p := range portions {
			free := make([]*big.Rat, f.active)
			for node := range free {
				usable := capacity(node) - min(headroom, capacity(node)/10)
				free[node] = ratSub(ratOf(usable), share(node))
			}
			p.fit(free)
		}
	}

	quotas := make([]loadQuota, f.active)
	for node := range quotas {
		quotas[node] = newLoadQuota(share(node), capacity(node))
	}
	return quotas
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
	place := func(zones [][]int32, amount *big.Rat) {
		rest := p.pour(zones, amount, ceilings)
		p.pour(zones, rest, original)
	}
	// Each zone first gets back the load that the zone rule requires of it.
	for zone, members := range p.members {
		least := int64(min(len(members), p.rule.level)) * p.total
		if deficit := ratSub(ratOf(least), p.sum(members)); deficit.Sign() > 0 {
			place(p.members[zone:zone+1], deficit)
			surplus = ratSub(surplus, deficit)
		}
	}
	place(p.members, surplus)
}

// pour adds an amount to the shares in some zones, in proportion to the weights, and returns
// the part that the ceilings and the zone rule do not admit. Each round fills a node or a
// zone, or is the last.
func (p *portion) pour(zones [][]int32, amount *big.Rat, ceilings []*big.Rat) *big.Rat {
	full := func(node int32) bool { return p.shares[node].Cmp(ceilings[node]) >= 0 }
	room := func(members []int32) *big.Rat { return ratSub(ratOf(int64(p.rule.level+1)*p.total), p.sum(members)) }
	for amount.Sign() > 0 {
		weights, total := make([]int64, len(zones)), int64(0)
		for zone, members := range zones {
			if room(members).Sign() > 0 {
				for _, node := range without(members, full) {
					weights[zone] += int64(p.nodes[node].weight)
				}
			}
			total += weights[zone]
		}
		if total == 0 {
			break
		}
		rate := ratMul(amount, big.NewRat(1, total))
		for zone, members := range zones {
			if weights[zone] == 0 {
				continue
			}
			zoneRate := ratMin(rate, ratMul(room(members), big.NewRat(1, weights[zone])))
			for _, node := range without(members, full) {
				offer := ratMul(zoneRate, ratOf(int64(p.nodes[node].weight)))
				taken := ratMin(offer, ratSub(ceilings[node], p.shares[node]))
				p.shares[node] = ratAdd(p.shares[node], taken)
				amount = ratSub(amount, taken)
			}
		}
	}
	return amount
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
