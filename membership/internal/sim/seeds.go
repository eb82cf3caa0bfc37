package sim

import (
	"cmp"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/clusterluck/clusterluck/membership/internal/random"
)

// Seeds runs the plans of a range of seeds in parallel.
type Seeds struct {
	Family   Family
	From, N  uint64
	Until    time.Time                          // no run starts after this time; zero: no limit
	Workers  int                                // 0: one for each processor
	Progress func(done uint64, failed *Failure) // called after each run, never concurrently; failed may be nil
}

// NewRange returns a random first seed. It is above the small seeds that tests use, and
// exact as a JSON number.
func NewRange() uint64 { return 1e9 + uint64(random.N[int64](1e12)) }

// Run executes the plans of all seeds. The failures are sorted by seed.
func (s *Seeds) Run() (stats Stats, failures []*Failure) {
	defer debug.SetGCPercent(debug.SetGCPercent(1600)) // a run has a small live heap, and produces much garbage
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
				r, failure := Play(s.Family.Draw(seed), nil)
				if failure != nil && !Converges(s.Family.Draw(seed)) {
					r.Stats.Unconverged = 1
				}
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

// ByInvariant groups failures by the invariant that they violate.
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
