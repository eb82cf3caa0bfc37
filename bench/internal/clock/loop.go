package clock

import "math/rand/v2"

// The workloads, named as in the tables.
const (
	compareEqual      = "compare, equal"
	compareAhead      = "compare, one ahead"
	compareConcurrent = "compare, concurrent"
	incrementOwn      = "increment own actor"
	mergeNothing      = "merge, nothing new"
	mergeOne          = "write and merge, one entry new"
	mergeHalf         = "clone and merge, half new"
	mergeOthers       = "clone and merge other actors"
	cloneOnly         = "clone"
	cloneWrite        = "clone and one write"
	cloneWriteTwo     = "clone and writes by two actors"
	encode            = "encode"
	decode            = "decode, Decoder"
	unmarshal         = "decode, UnmarshalBinary"
	decodeCold        = "decode, cold"
)

// coldClocks is the number of clocks, each with its own actors, that a cold decode
// cycles through. It must exceed the capacity of the decoding caches.
const coldClocks = 128

// loop returns a function that performs a workload on clocks of n entries, once per
// key. The function returns a checksum of the results.
func loop[C any, P calls[C]](p P, work string, n int) func(keys []string) int {
	rng := rand.New(rand.NewPCG(seed, uint64(n)))
	es := entries(n, rng)
	a, b := p.load(es), p.load(apart(es))
	own := es[n/2]
	switch work {
	case compareAhead:
		a = p.increment(a, own.actor, own.updated)
	case compareConcurrent:
		a = p.increment(a, es[n/3].actor, es[n/3].updated)
		b = p.increment(b, es[2*n/3].actor, es[2*n/3].updated)
	case mergeHalf:
		newer := apart(es)
		for _, i := range rng.Perm(n)[:(n+1)/2] {
			newer[i].count++
			newer[i].updated++
		}
		b = p.load(newer)
		// Neither clock descends from the other, so a merge cannot just adopt b.
		for i, e := range es {
			if e.count == newer[i].count {
				a = p.increment(a, e.actor, e.updated)
				break
			}
		}
	case mergeOthers:
		b = p.load(entries(n, rng))
	}
	switch work {
	case compareEqual, compareAhead, compareConcurrent:
		return func(keys []string) (sum int) {
			for range keys {
				sum += int(p.compare(a, b))
			}
			return sum
		}
	case incrementOwn, mergeNothing, mergeOne:
		return updateLoop[C](p, work, a, b, own)
	case mergeHalf, mergeOthers, cloneOnly:
		return cloneLoop[C](p, work, a, b, own.actor)
	case cloneWrite, cloneWriteTwo:
		rng.Shuffle(n, func(i, j int) { es[i], es[j] = es[j], es[i] })
		return cloneWriteLoop[C](p, work == cloneWriteTwo, a, es)
	case encode:
		var dst []byte
		return func(keys []string) (sum int) {
			for range keys {
				dst = p.appendTo(dst[:0], a)
				sum += len(dst)
			}
			return sum
		}
	}
	encodings := [][]byte{p.appendTo(nil, a)}
	for work == decodeCold && len(encodings) < coldClocks {
		encodings = append(encodings, p.appendTo(nil, p.load(entries(n, rng))))
	}
	return decodeLoop[C](p, work, encodings, own.actor)
}

// updateLoop implements the workloads that modify a clock in place.
func updateLoop[C any, P calls[C]](p P, work string, a, b C, own entry) func(keys []string) int {
	switch work {
	case incrementOwn:
		return func(keys []string) int {
			for i := range keys {
				a = p.increment(a, own.actor, int64(i))
			}
			return int(p.count(a, own.actor))
		}
	case mergeOne:
		return func(keys []string) (sum int) {
			for i := range keys {
				b = p.increment(b, own.actor, own.updated+int64(i))
				var changed bool
				if a, changed = p.merge(a, b); changed {
					sum++
				}
			}
			return sum
		}
	}
	return func(keys []string) (sum int) {
		for range keys {
			var changed bool
			if a, changed = p.merge(a, b); changed {
				sum++
			}
		}
		return sum
	}
}

// cloneLoop implements a clone, alone or followed by a merge.
func cloneLoop[C any, P calls[C]](p P, work string, a, b C, own actor) func(keys []string) int {
	kept := p.clone(a)
	if work != cloneOnly {
		return func(keys []string) (sum int) {
			for range keys {
				var changed bool
				if kept, changed = p.merge(p.clone(a), b); changed {
					sum++
				}
			}
			return sum
		}
	}
	return func(keys []string) int {
		for range keys {
			kept = p.clone(a)
		}
		return int(p.count(kept, own))
	}
}

// cloneWriteLoop clones a and increments one or two actors of the clone. It rotates over
// the writers, so that no search is favored by the position of an actor. Its checksum is
// the number of events that the last clone has gained.
func cloneWriteLoop[C any, P calls[C]](p P, two bool, a C, writers []entry) func(keys []string) int {
	kept, next := p.clone(a), 0
	return func(keys []string) (gained int) {
		var first actor
		for i := range keys {
			first = writers[next].actor
			if next++; next == len(writers) {
				next = 0
			}
			kept = p.increment(p.clone(a), first, int64(i))
			if two {
				kept = p.increment(kept, writers[next].actor, int64(i))
			}
		}
		second := writers[next].actor
		return int(p.count(kept, first) + p.count(kept, second) - p.count(a, first) - p.count(a, second))
	}
}

// decodeLoop decodes the encodings in rotation. Its checksum is the count of own in
// the last clock decoded.
func decodeLoop[C any, P calls[C]](p P, work string, encodings [][]byte, own actor) func(keys []string) int {
	next, stateful := 0, work == decode
	return func(keys []string) int {
		var c C
		var err error
		for range keys {
			if stateful {
				c, err = p.decode(encodings[next])
			} else {
				c, err = p.unmarshal(encodings[next])
			}
			if err != nil {
				panic(err) // the input is the contender's own encoding
			}
			if next++; next == len(encodings) {
				next = 0
			}
		}
		return int(p.count(c, own))
	}
}
