package measure

import "slices"

const (
	// quietSlack is the factor by which the reference may exceed its best time around
	// a quiet batch. On a 2-core virtual machine, it stays within 1% when idle, and
	// is 40% slower when other work shares the core.
	quietSlack = 1.04

	// bestRank is the rank of the reference run that counts as the best. The fastest
	// few may be artifacts of the timer's resolution.
	bestRank = 8

	referenceRounds = 200
	referenceSeeds  = 64
)

// A reference is a fixed workload that measures the machine's current speed. It
// must never change, because timings in different files are normalized by it.
type reference struct {
	watch stopwatch
	seeds [referenceSeeds]uint64
	sum   uint64
	fast  []float64 // the bestRank fastest runs, fastest first
	all   []float64
}

func newReference(watch stopwatch) *reference {
	r := &reference{watch: watch}
	for i := range r.seeds {
		r.seeds[i] = mix64(uint64(i))
	}
	return r
}

// mix64 is the finalizer of splitmix64.
func mix64(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}

// run runs the workload and returns the nanoseconds per step. The workload has no
// data-dependent branches: the branch predictor would learn them, and the speedup
// would be mistaken for a quieter machine.
func (r *reference) run() float64 {
	start := r.watch()
	sum := uint64(0)
	for i := range uint64(referenceRounds) {
		h := i * 0x9e3779b97f4a7c15
		for _, seed := range &r.seeds {
			sum += mix64(h ^ seed)
		}
	}
	r.sum += sum
	ns := float64(r.watch()-start) / (referenceRounds * referenceSeeds)
	r.note(ns)
	return ns
}

// note records the time per step of one run.
func (r *reference) note(ns float64) {
	r.all = append(r.all, ns)
	if i, _ := slices.BinarySearch(r.fast, ns); i < bestRank {
		r.fast = slices.Insert(r.fast, i, ns)
		r.fast = r.fast[:min(len(r.fast), bestRank)]
	}
}

// best returns the best time per step so far; see bestRank.
func (r *reference) best() float64 { return r.fast[len(r.fast)-1] }

// quiet reports whether a time of ns per step is within quietSlack of the best.
func (r *reference) quiet(ns float64) bool { return ns <= r.best()*quietSlack }
