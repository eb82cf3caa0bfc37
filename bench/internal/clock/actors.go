package clock

import (
	"math/rand/v2"
	"slices"
)

// This file has the workloads in which the clocks' actors vary.

// actorSets is the number of different sets of actors that a workload cycles through.
const actorSets = 64

// oneMoreLoop compares clocks of n+1 entries with clocks that lack one of their actors.
// Both sides change, and a clock meets all of its other partners before it meets one again.
func oneMoreLoop[C any, P calls[C]](p P, n int, rng *rand.Rand) func(keys []string) int {
	pool := entries(n+actorSets, rng)
	order := rng.Perm(len(pool))
	var fewer, more []*C
	for k := range actorSets {
		fewer = append(fewer, newClock[C](p, pick(pool, order[:n])))
		more = append(more, newClock[C](p, pick(pool, append(order[:n:n], order[n+k]))))
	}
	i, j := 0, 0
	return func(keys []string) (sum int) {
		for range keys {
			sum += int(p.compare(more[i], fewer[j]))
			if i++; i < actorSets {
				continue
			}
			i = 0
			if j++; j == actorSets {
				j = 0
			}
		}
		return sum
	}
}

// pick returns copies of the entries at the given indexes, in the order of the pool.
func pick(pool []entry, indexes []int) []entry {
	var es []entry
	for _, i := range slices.Sorted(slices.Values(indexes)) {
		es = append(es, pool[i])
	}
	return apart(es)
}

// buildLoop builds a clock with the first event of each of n actors, in a random order. Its
// checksum is the sum of one actor's counts.
func buildLoop[C any, P calls[C]](p P, n int, rng *rand.Rand) func(keys []string) int {
	es := entries(n, rng)
	rng.Shuffle(n, func(i, j int) { es[i], es[j] = es[j], es[i] })
	c := new(C)
	return func(keys []string) (sum int) {
		for range keys {
			*c = p.load(nil)
			for _, e := range es {
				p.increment(c, e.actor, e.updated)
			}
			sum += int(p.count(c, es[0].actor))
		}
		return sum
	}
}

// replicateLoop does the work of a replica that receives a newer version of a key: it
// decodes the clock, compares it with its own, merges it into a copy, and encodes the
// result. Each key has its own writers. The checksum adds the orderings and the changes.
func replicateLoop[C any, P calls[C]](p P, n int, rng *rand.Rand) func(keys []string) int {
	pool := entries(max(4*n, 16), rng)
	var stored [actorSets]*C
	var received [actorSets][]byte
	for k := range actorSets {
		es := pick(pool, rng.Perm(len(pool))[:n])
		stored[k] = newClock[C](p, es)
		writer := &es[rng.IntN(n)]
		writer.count++
		writer.updated++
		received[k] = p.appendTo(nil, newClock[C](p, es))
	}
	var dst []byte
	theirs, merged := new(C), new(C)
	next := 0
	return func(keys []string) (sum int) {
		for range keys {
			mustDecode(p.decode(theirs, received[next]))
			sum += int(p.compare(stored[next], theirs))
			p.clone(merged, stored[next])
			if p.merge(merged, theirs) {
				sum++
			}
			dst = p.appendTo(dst[:0], merged)
			next = (next + 1) % actorSets
		}
		return sum
	}
}
