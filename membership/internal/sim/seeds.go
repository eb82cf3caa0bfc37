package sim

import (
	"cmp"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"
)

// Seeds are many runs, several at once.
type Seeds struct {
	From, N  uint64
	Until    time.Time                          // when to begin no more; zero: never
	Workers  int                                // 0: one for each processor
	Progress func(done uint64, failed *Failure) // called after each run, by one at a time; failed may be nil
}

// NewRange returns a random first seed. It is above the small seeds that tests use, and
// exact as a JSON number.
func NewRange() uint64 { return 1e9 + rand.Uint64N(1e12) }

// Run carries out the plans of all seeds. Failures come in the order of their seeds.
func (s *Seeds) Run() (stats Stats, failures []*Failure) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // a world is small, and leaves much behind
	stats.FirstSeed = s.From
	var mu sync.Mutex
	var all sync.WaitGroup
	next, done := s.From, uint64(0)
	take := func() (seed uint64, ok bool) {
		mu.Lock()
		defer mu.Unlock()
		seed = next
		next++
		return seed, seed < s.From+s.N && (s.Until.IsZero() || time.Now().Before(s.Until))
	}
	for range cmp.Or(s.Workers, runtime.GOMAXPROCS(0)) {
		all.Go(func() {
			for seed, ok := take(); ok; seed, ok = take() {
				r, failure := Play(Draw(seed), nil)
				mu.Lock()
				stats.Add(&r.Stats)
				if failure != nil {
					failures = append(failures, failure)
					stats.Violations++
				}
				done++
				if s.Progress != nil {
					s.Progress(done, failure)
				}
				mu.Unlock()
			}
		})
	}
	all.Wait()
	slices.SortFunc(failures, func(a, b *Failure) int { return cmp.Compare(a.Seed, b.Seed) })
	return stats, failures
}

// ByInvariant groups failures by the promise that was broken.
func ByInvariant(failures []*Failure) (groups [][]*Failure) {
	for broke := range invariants {
		var group []*Failure
		for _, f := range failures {
			if f.Broke == broke {
				group = append(group, f)
			}
		}
		if len(group) > 0 {
			groups = append(groups, group)
		}
	}
	return groups
}
