package hashring

import (
	"cmp"
	"math"
	"slices"
)

// A leveler balances a scheme whose sizes differ. The best such scheme is NP-hard to find,
// so it makes greedy transfers, and then enforces a bound that can always be met.
//
// Terms:
//
//   - sweep: one pass that offers each replica to an emptier node.
//   - the bound: every load differs from its share by less than the largest size.
//   - relief: a transfer off a node that exceeds its capacity, whether or not it evens the loads.
type leveler struct {
	*scheme
	mean, largest int64   // of the sizes
	tolerance     int64   // the least difference in excess that justifies a transfer
	order         []int32 // the active nodes, in ascending order of excess
}

// A sweepRule restricts the transfers of a sweep.
type sweepRule struct {
	// maxIncrease is the most by which a transfer may raise the price of its replica.
	maxIncrease price

	// snug keeps both nodes from overshooting their shares by more than the mean size,
	// which further copies would have to correct.
	snug bool
}

// A drift is the imbalance that starts no copies, in fractions of a node's share.
type drift struct {
	soft float64 // beyond it, leveling starts if a single transfer helps
	hard float64 // beyond it, and beyond the largest size, leveling starts in any case
}

// newDrift returns the drift for a [Planner.Tolerance].
func newDrift(tolerance float64) drift {
	return drift{soft: cmp.Or(tolerance, 0.05), hard: tolerance}
}

// rankBids orders the equally priced bids of each demand that has more bids than replicas,
// so that [scheme.populate] omits the fullest nodes. The largest demands choose first,
// which leaves the small ones to even out the loads without copies.
func (s *scheme) rankBids() {
	loads := make([]int64, s.active)
	var surplus []*demand
	for p := range s.demands {
		d := &s.demands[p]
		for _, b := range d.bids {
			loads[b.node] += d.size
		}
		if len(d.bids) > d.width {
			surplus = append(surplus, d)
		}
	}
	slices.SortStableFunc(surplus, func(a, b *demand) int { return cmp.Compare(b.size, a.size) })
	excess := func(b bid) int64 { return loads[b.node] - s.quotas[b.node].lo }
	for _, d := range surplus {
		slices.SortStableFunc(d.bids, func(a, b bid) int {
			return cmp.Or(cmp.Compare(a.price, b.price), cmp.Compare(excess(a), excess(b)))
		})
		for _, b := range d.bids[d.width:] {
			loads[b.node] -= d.size
		}
	}
}

// balanceSizes brings every load to less than the largest size from its share, and closer
// where single transfers can. It adds no copies if the loads are within the allowed drift,
// as those of its own result are.
func (s *scheme) balanceSizes(allowed drift) {
	if s.active == 0 {
		return
	}
	l := s.newLeveler()

	// The cheapest kinds of transfer go first. These only redirect copies that are needed anyway.
	l.sweepTwice(sweepRule{maxIncrease: priceInFlight, snug: true})
	l.sweepTwice(sweepRule{maxIncrease: priceCrossing, snug: true})
	l.sweepTwice(sweepRule{maxIncrease: priceCrossing})

	// All further transfers add copies, which only too much drift or an overfull node justifies.
	if l.withinBound(allowed.hard) && !l.improvable(allowed.soft) {
		relieved := l.relieve()
		if !relieved {
			return
		}
	}

	// Level the loads, again with the cheapest transfers first.
	l.sweepTwice(sweepRule{maxIncrease: priceLocal, snug: true})
	l.sweepTwice(sweepRule{maxIncrease: priceRemote, snug: true})
	unrestricted := sweepRule{maxIncrease: priceRemote}
	for l.sweep(unrestricted) {
	}

	// Single transfers may not reach the bound. Enforcing it can make more of them worthwhile.
	// A sweep leaves both nodes between their previous excesses, so it keeps the bound. It
	// overfills no node, so it does not undo a relief.
	l.enforceBound()
	for l.sweep(unrestricted) || l.relieve() {
	}
}

// newLeveler returns a leveler for a scheme with an active node, and a demand that is not empty.
func (s *scheme) newLeveler() *leveler {
	l := &leveler{scheme: s, order: slices.Clone(s.all)}
	slices.SortFunc(l.order, l.byExcess)

	var load, sizes, nonempty int64
	for _, d := range s.demands {
		load += d.size * int64(d.width)
		sizes += d.size
		nonempty += min(d.size, 1)
		l.largest = max(l.largest, d.size)
	}
	l.mean = sizes / nonempty

	// With few partitions on each node, the mean size alone would tolerate too much.
	meanLoad := load / int64(s.active)
	l.tolerance = max(min(2*l.mean, meanLoad/10), 1)
	return l
}

// relieve transfers one replica from each node that exceeds its capacity, even if the balance
// gains nothing, and reports whether it moved any. It keeps the bound.
func (l *leveler) relieve() (moved bool) {
	withinLimit := func(node int32) bool { return l.fits(node, 0) }
	overfull := without(l.all, withinLimit)
	if len(overfull) == 0 {
		return false
	}

	held := l.holdings()
	for _, from := range overfull {
		// The emptiest node that can take any replica receives one.
		for _, to := range l.order {
			maxLoad := min(l.capacities[to], l.quotas[to].hi+l.largest-1) // by its capacity and the bound
			stuck := func(p int32) bool {
				return l.demands[p].size > maxLoad-l.loads[to] || !l.canTransfer(int(p), from, to)
			}
			if movable := without(held[from], stuck); len(movable) > 0 {
				l.move(l.bestTransfer(movable, from, to), from, to)
				moved = true
				break
			}
		}
	}
	return moved
}

// fits reports whether a node stays within its limit if it receives the given size.
func (l *leveler) fits(node int32, size int64) bool {
	return l.loads[node]+size <= l.quotas[node].limit
}

// canLevel reports whether a transfer obeys both the zone rule and the receiver's limit.
func (l *leveler) canLevel(p int, from, to int32) bool {
	return l.fits(to, l.demands[p].size) && l.canTransfer(p, from, to)
}

// sweepTwice applies a rule up to twice. Further sweeps would each scan every replica to
// find a few more transfers.
func (l *leveler) sweepTwice(rule sweepRule) {
	if l.sweep(rule) {
		l.sweep(rule)
	}
}

// withinBound reports whether every load differs from its share by less than the largest size,
// or else by at most a fraction of the share, without exceeding the node's capacity.
func (l *leveler) withinBound(fraction float64) bool {
	for node, q := range l.quotas {
		load := l.loads[node]
		distance := max(load-q.hi, q.lo-load)
		tolerated := float64(distance) < math.Floor(fraction*float64(q.lo)) && load <= q.limit
		if distance >= l.largest && !tolerated {
			return false
		}
	}
	return true
}

// improvable reports whether some transfer is worthwhile even after allowing for drift, which is a
// fraction of the share. Leveling leaves no worthwhile transfer at all, so the loads must drift
// that far before it starts again.
func (l *leveler) improvable(fraction float64) bool {
	held := l.holdings()
	for _, from := range l.order {
		for _, to := range l.order {
			gap := l.gapBeyondDrift(from, to, fraction)
			if gap < l.tolerance {
				continue // it justifies no transfer of any size
			}
			for _, p := range held[from] {
				if l.justifies(gap, l.demands[p].size) && l.canLevel(int(p), from, to) {
					return true
				}
			}
		}
	}
	return false
}

// gapBeyondDrift returns the difference in excess between two nodes that remains if each may
// drift by a fraction of the smaller share. No drift excuses a sender that exceeds its limit.
func (l *leveler) gapBeyondDrift(from, to int32, fraction float64) int64 {
	gap := l.excess(from) - l.excess(to)
	if !l.fits(from, 0) {
		return gap
	}
	smallerShare := min(l.quotas[from].lo, l.quotas[to].lo)
	return gap - int64(2*fraction*float64(smallerShare))
}

func (l *leveler) byExcess(a, b int32) int {
	return cmp.Or(cmp.Compare(l.excess(a), l.excess(b)), cmp.Compare(a, b))
}

// move transfers a replica, and keeps the nodes in order.
func (l *leveler) move(p int, from, to int32) {
	for _, node := range []int32{from, to} {
		at, _ := slices.BinarySearchFunc(l.order, node, l.byExcess)
		l.order = slices.Delete(l.order, at, at+1)
	}
	l.transfer(p, from, to)
	for _, node := range []int32{from, to} {
		at, _ := slices.BinarySearchFunc(l.order, node, l.byExcess)
		l.order = slices.Insert(l.order, at, node)
	}
}

// sweep offers each replica once, always from the fullest node that has one left, and
// reports whether it moved any. Each transfer lowers the sum of the squared excesses.
func (l *leveler) sweep(rule sweepRule) (moved bool) {
	// A node has nothing to give if not even the smallest transfer to the emptiest node is worthwhile.
	canGive := func(node int32) bool { return l.worthwhile(0, node, l.order[0], rule) }
	fullest := len(l.order) - 1
	if !canGive(l.order[fullest]) {
		return false
	}

	unoffered := l.offers(rule)
	for at := fullest; at > 0; {
		from := l.order[at]
		if len(unoffered[from]) == 0 || !canGive(from) {
			at--
			continue
		}

		p := l.takeRandom(&unoffered[from])
		if to := l.receiver(p, from, rule); to != noNode {
			l.move(p, from, to)
			moved = true
			at = fullest // the move has changed the order
		}
	}
	return moved
}

// offers returns the demands whose replicas each node may offer in a sweep. It is like
// [scheme.holdings], but omits the rows that the rule cannot change.
func (l *leveler) offers(rule sweepRule) [][]int32 {
	allowsNewCopies := rule.maxIncrease >= priceLocal
	held := make([][]int32, l.active)
	for p, row := range l.rows {
		if l.demands[p].size == 0 || !allowsNewCopies && l.settled(p) {
			continue
		}
		for _, node := range row {
			held[node] = append(held[node], int32(p))
		}
	}
	return held
}

// settled reports whether any change of a row would add a copy. That is so if the row has exactly
// the bidders: it has no new copy to redirect, and no other node has the data.
func (l *leveler) settled(p int) bool {
	needsCopy := func(node int32) bool { return l.price(p, node) >= priceLocal }
	return len(l.demands[p].bids) == len(l.rows[p]) && !slices.ContainsFunc(l.rows[p], needsCopy)
}

// receiver returns the node to which from should transfer its replica of p, or noNode. The transfer
// must be worthwhile, and within the rule's price. If that price allows a new copy, the emptiest such
// node wins, and otherwise the first in the order of the bids.
func (l *leveler) receiver(p int, from int32, rule sweepRule) int32 {
	d := &l.demands[p]
	limit := l.price(p, from) + rule.maxIncrease
	if limit < priceLocal {
		// The limit allows no new copy, so only the nodes with a bid qualify.
		for _, b := range d.bids {
			if b.price <= limit && l.canLevel(p, from, b.node) && l.worthwhile(d.size, from, b.node, rule) {
				return b.node
			}
		}
		return noNode
	}
	for _, to := range l.order {
		if !l.worthwhile(d.size, from, to, rule) {
			break // the remaining nodes are fuller
		}
		if l.canLevel(p, from, to) && l.price(p, to) <= limit {
			return to
		}
	}
	return noNode
}

// worthwhile reports whether a transfer of the given size gains enough to justify a copy.
func (l *leveler) worthwhile(size int64, from, to int32, rule sweepRule) bool {
	above, below := l.excess(from), -l.excess(to)
	if rule.snug && size > min(above, below)+l.mean {
		return false
	}
	return l.justifies(above+below, size)
}

// justifies reports whether a difference in excess justifies a transfer of the given size.
func (l *leveler) justifies(gap, size int64) bool {
	return gap >= l.tolerance && 2*gap >= 3*size
}

// enforceBound transfers replicas until no load differs from its share by the largest size.
//
// The shares are the loads of a fractional scheme, so some chain of transfers leads from
// a node above its share to one below. An overloaded node passes a replica to the next
// node on the shortest such chain, which may have to pass one on in turn. The node at the
// end cannot become overloaded, and no sender falls below its share, so this terminates
// as the push-relabel algorithm does. Underloaded nodes are then filled in the same way.
func (l *leveler) enforceBound() {
	held := l.holdings()
	move := func(from, to int32) {
		p := l.bestTransfer(held[from], from, to)
		l.move(p, from, to)
		at := slices.Index(held[from], int32(p))
		held[from] = slices.Delete(held[from], at, at+1)
		held[to] = append(held[to], int32(p))
	}
	sends := func(from, to int32) bool {
		return slices.ContainsFunc(held[from], func(p int32) bool { return l.canTransfer(int(p), from, to) })
	}
	receives := func(to, from int32) bool { return sends(from, to) }

	overloaded := func(node int32) bool { return l.loads[node]-l.largest >= l.quotas[node].hi }
	belowShare := func(node int32) bool { return l.loads[node] < l.quotas[node].hi }
	for at := slices.IndexFunc(l.order, overloaded); at >= 0; at = slices.IndexFunc(l.order, overloaded) {
		from := l.order[at]
		move(from, firstHop(from, slices.Clone(l.order), sends, belowShare))
	}

	underloaded := func(node int32) bool { return l.loads[node]+l.largest <= l.quotas[node].lo }
	aboveShare := func(node int32) bool { return l.loads[node] > l.quotas[node].lo }
	for at := slices.IndexFunc(l.order, underloaded); at >= 0; at = slices.IndexFunc(l.order, underloaded) {
		to := l.order[at]
		fullestFirst := slices.Clone(l.order)
		slices.Reverse(fullestFirst)
		move(firstHop(to, fullestFirst, receives, aboveShare), to)
	}
}

// bestTransfer returns the demand among held that is cheapest to transfer, and then the
// one that leaves the two nodes most even.
func (l *leveler) bestTransfer(held []int32, from, to int32) (best int) {
	ideal := (l.excess(from) - l.excess(to)) / 2
	leastIncrease, leastMiss := price(math.MaxInt32), int64(0)
	for _, p := range held {
		if !l.canTransfer(int(p), from, to) {
			continue
		}
		increase := l.price(int(p), to) - l.price(int(p), from)
		size := l.demands[p].size
		miss := max(size-ideal, ideal-size)
		if increase < leastIncrease || increase == leastIncrease && miss < leastMiss {
			best, leastIncrease, leastMiss = int(p), increase, miss
		}
	}
	return best
}

// firstHop returns the second node of a shortest path from start to a goal, which must
// exist. It tries the nodes in the given order, and overwrites that slice.
func firstHop(start int32, nodes []int32, linked func(a, b int32) bool, goal func(int32) bool) int32 {
	// The search is breadth-first. A visit has the first hop of the path that led to its node.
	type visit struct{ node, hop int32 }
	unvisited := slices.DeleteFunc(nodes, func(node int32) bool { return node == start })
	for queue := []visit{{start, noNode}}; ; queue = queue[1:] {
		remaining := unvisited[:0]
		for _, node := range unvisited {
			if !linked(queue[0].node, node) {
				remaining = append(remaining, node)
				continue
			}
			next := visit{node, queue[0].hop}
			if next.hop == noNode {
				next.hop = node
			}
			if goal(node) {
				return next.hop
			}
			queue = append(queue, next)
		}
		unvisited = remaining
	}
}
