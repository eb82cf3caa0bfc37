// Package tune searches for ring settings that keep the peak load on the user's
// keys below a target.
//
// A node's load depends on the node names, so a setting must reach the target with
// each of several sets of names. With a single set, a setting could pass by luck
// and then fail when a node is replaced.
package tune

import (
	"context"
	"fmt"
	"math/bits"
	"runtime"
	"slices"
	"strconv"
	"sync"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/algo"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/keys"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/stats"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
)

// Names is the number of sets of node names that each setting is tested with.
const Names = 5

// A Config specifies a search.
type Config struct {
	Nodes  []hashring.Node
	Peak   float64 // target for the busiest node's load, relative to its fair share
	Keys   *keys.Set
	Probes []int // numbers of probes to try
	Points int   // maximum points per unit of weight

	// Step, if set, receives the number of rings tried or skipped. The calls add up
	// to [Config.Rings].
	Step func(n int64)
}

// narrowMax is the maximum number of bisection steps: enough to narrow the range
// from half of the points to a twentieth, plus one for rounding.
const narrowMax = 5

// largeWeight is the total weight above which a search that cannot succeed is
// skipped. Smaller searches are quick, and show how close each setting gets.
const largeWeight = 1 << 13

// maxWork limits the total weight times the number of probe counts. Even if one point reaches the target,
// each count takes over a dozen rings of that weight to search and measure.
const maxWork = 6_000_000

// Rings returns the maximum number of rings that [Search] tries.
func (c Config) Rings() int64 {
	return int64(len(c.Probes)) * c.ringsOfProbes()
}

// ringsOfProbes is like Rings for one probe count: the points double from 1 to the
// maximum, and are then bisected.
func (c Config) ringsOfProbes() int64 {
	return int64(Names * (bits.Len(uint(c.Points-1)) + 1 + narrowMax))
}

// A Candidate is the setting with the fewest points, to within 10%, that reaches
// the target with a given number of probes.
type Candidate struct {
	Setting algo.Setting `json:"setting"`
	Reached bool         `json:"reached"`
	Worst   float64      `json:"peak_worst"`  // over the sets of names
	Median  float64      `json:"peak_median"` // over the sets of names
}

// A Result is the outcome of a search.
type Result struct {
	Candidates []Candidate `json:"candidates"` // one for each number of probes; none if the search was skipped
	Chance     float64     `json:"chance"`     // peak load of a perfectly even placement on these keys
	Hottest    float64     `json:"hottest"`    // the most frequent key's share divided by the lightest node's
}

// Search finds the fewest points for each number of probes. The peak load is not
// monotonic in the points, so Search doubles them until it reaches the target, and
// then bisects the last interval.
func Search(ctx context.Context, c Config) (*Result, error) {
	s := &searcher{Config: c}
	for _, n := range c.Nodes {
		s.weight += n.Weight
	}
	out := &Result{Chance: s.chance()}
	hottest, lightest, heaviest := 0, s.weight, 0
	for i := range c.Keys.Distinct() {
		hottest = max(hottest, c.Keys.Count(i))
	}
	for _, n := range c.Nodes {
		lightest, heaviest = min(lightest, n.Weight), max(heaviest, n.Weight)
	}
	out.Hottest = float64(hottest) / float64(c.Keys.Len()) * float64(s.weight) / float64(lightest)
	if s.weight > largeWeight && s.over(hottest, heaviest) > c.Peak {
		s.step(c.Rings())
		return out, nil
	}
	// The largest ring tried, and the previous one, which may not be collected yet.
	size := topology.SizeOf(hashring.Options{Points: c.Points}, c.Nodes)
	if err := size.Check(size.Bytes()); err != nil {
		return nil, err
	}
	if err := s.checkWork(); err != nil {
		return nil, err
	}
	for _, probes := range c.Probes {
		s.tried = 0
		cand, err := s.fewest(ctx, probes)
		if err != nil {
			return nil, err
		}
		s.step(c.ringsOfProbes() - s.tried)
		out.Candidates = append(out.Candidates, cand)
	}
	return out, nil
}

type searcher struct {
	Config
	weight int
	tried  int64 // rings tried with the current probe count
}

// checkWork refuses weights that make even the shortest search slow.
func (s *searcher) checkWork() error {
	unweighted := s.weight == len(s.Nodes) // the weights cannot be smaller
	if unweighted || int64(s.weight)*int64(len(s.Probes)) <= maxWork {
		return nil
	}
	return fmt.Errorf("%w: total weight %d exceeds the limit of %d for these --probes; divide the weights by a common factor",
		topology.ErrPoints, s.weight, maxWork/len(s.Probes))
}

func (s *searcher) step(n int64) {
	s.tried += n
	if s.Step != nil {
		s.Step(n)
	}
}

// fewest returns the candidate with the fewest points that reaches the target with
// the given probes, or else the largest one tried.
func (s *searcher) fewest(ctx context.Context, probes int) (Candidate, error) {
	var reached Candidate
	missed := 0
	for points := 1; ; points *= 2 {
		points = min(points, s.Points)
		cand, err := s.try(ctx, points, probes)
		if err != nil {
			return Candidate{}, err
		}
		if cand.Reached {
			reached = cand
			break
		}
		if missed = points; points == s.Points {
			return cand, nil
		}
	}
	// Stop within 10%; below that, the variation between node names dominates.
	for reached.Setting.Points-missed > max(1, reached.Setting.Points/10) {
		cand, err := s.try(ctx, (reached.Setting.Points+missed)/2, probes)
		if err != nil {
			return Candidate{}, err
		}
		if cand.Reached {
			reached = cand
		} else {
			missed = cand.Setting.Points
		}
	}
	return reached, nil
}

// try measures a setting with every set of names.
func (s *searcher) try(ctx context.Context, points, probes int) (Candidate, error) {
	if err := ctx.Err(); err != nil {
		return Candidate{}, err
	}
	cand := Candidate{Setting: algo.Setting{Points: points, Probes: probes}}
	peaks := make([]float64, Names)
	for set := range Names {
		r, err := hashring.New(hashring.Options{Points: points, Probes: probes}, Rename(s.Nodes, set)...)
		if err != nil {
			return Candidate{}, err
		}
		peaks[set] = s.peak(r.Snapshot())
		s.step(1)
	}
	cand.Worst, cand.Median = slices.Max(peaks), stats.Median(peaks)
	cand.Reached = cand.Worst <= s.Peak
	return cand, nil
}

// Rename returns the nodes with the given set of names. Set 0 is their original
// names.
func Rename(nodes []hashring.Node, set int) []hashring.Node {
	if set == 0 {
		return nodes
	}
	out := slices.Clone(nodes)
	for i := range out {
		out[i].ID += "." + strconv.Itoa(set)
	}
	return out
}

// peak returns the highest ratio of a node's load to its fair share.
func (s *searcher) peak(ring *hashring.Snapshot) float64 {
	parts := runtime.GOMAXPROCS(0)
	loads := make([]map[string]int, parts)
	var wg sync.WaitGroup
	n := s.Keys.Distinct()
	for part := range parts {
		loads[part] = make(map[string]int)
		wg.Go(func() {
			for i := n * part / parts; i < n*(part+1)/parts; i++ {
				id, _ := ring.Owner(s.Keys.Key(i)) // the ring is not empty
				loads[part][id] += s.Keys.Count(i)
			}
		})
	}
	wg.Wait()
	worst := 0.0
	for id, weight := range ring.Weights() {
		load := 0
		for part := range loads {
			load += loads[part][id]
		}
		worst = max(worst, s.over(load, weight))
	}
	return worst
}

// over divides load by the fair share of a node with the given weight.
func (s *searcher) over(load, weight int) float64 {
	return float64(load) / float64(s.Keys.Len()) * float64(s.weight) / float64(weight)
}

// chance returns the peak load if the hash space were divided exactly by weight. It
// is caused by the keys alone, so no setting can lower it.
func (s *searcher) chance() float64 {
	ends := make([]int, len(s.Nodes)) // where the share of each node ends, in units of weight
	end := 0
	for i, n := range s.Nodes {
		end += n.Weight
		ends[i] = end
	}
	var empty hashring.Ring
	hash := empty.Snapshot()
	loads := make([]int, len(s.Nodes))
	for i := range s.Keys.Distinct() {
		at, _ := bits.Mul64(hash.Hash(s.Keys.Key(i)), uint64(s.weight))
		node, _ := slices.BinarySearch(ends, int(at)+1)
		loads[node] += s.Keys.Count(i)
	}
	worst := 0.0
	for i, n := range s.Nodes {
		worst = max(worst, s.over(loads[i], n.Weight))
	}
	return worst
}
