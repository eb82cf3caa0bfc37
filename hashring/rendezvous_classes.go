package hashring

// A weightClass holds the nodes of a [Rendezvous] that have one weight, sorted by ID. Their best
// score is that of their least draw, which the search for equal weights finds.
type weightClass struct {
	seeds []uint64
	nodes []int32 // indexes into Rendezvous.seeds
}

// classCost is the fixed cost of searching a further class, as a number of nodes.
const classCost = 48

// weightClasses groups the nodes by weight. It returns nil if there are so many weights that
// one search of all nodes is faster.
func (r *Rendezvous) weightClasses() []weightClass {
	var classes []weightClass
	numbers := make(map[uint32]int)
	for i, weight := range r.weights {
		number, ok := numbers[weight]
		if !ok {
			number = len(classes)
			if number*classCost > len(r.seeds) {
				return nil
			}
			numbers[weight] = number
			classes = append(classes, weightClass{})
		}

		c := &classes[number]
		c.seeds = append(c.seeds, r.seeds[i])
		c.nodes = append(c.nodes, int32(i))
	}
	return classes
}

// locateByClass is like locateWeighted, but scores only the winner of each class.
func (r *Rendezvous) locateByClass(hash uint64) (best int) {
	for i, c := range r.classes {
		node := int(c.nodes[leastDraw(c.seeds, hash)&slotMask])
		if i == 0 || r.compare(hash, node, best) < 0 {
			best = node
		}
	}
	return best
}
