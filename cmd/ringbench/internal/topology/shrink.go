package topology

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// shrunkPoints is the size of ring that [Shrink.Apply] aims for.
const shrunkPoints = 1 << 19

// A Shrink divides weights such as memory in MiB, if their ring would be slow to build.
type Shrink struct {
	// From is the number of points from which the weights are divided.
	From int64
	// PerWeight is the number of points per unit of weight. The default is that of the topologies.
	PerWeight int
	// Later holds the weights that nodes will get in a replay, which need the same divisor.
	Later []*int
}

// Apply divides the weights of one topology, or those of both sides of a plan by a common divisor.
// It changes only weights whose ratios alone matter: those of a selected field, and those that
// [ScaleWeights] has divided already. It returns a note for the user, or "" if it changed nothing.
func (s Shrink) Apply(sides ...*Topology) (note string) {
	weights := slices.Clone(s.Later)
	var names []string
	var largest Size
	for _, t := range slices.Compact(slices.Clone(sides)) {
		if !t.relative {
			continue
		}
		if slices.ContainsFunc(sides, t.pinnedBy) {
			return ""
		}
		names = append(names, t.Name)
		for i := range t.Nodes {
			weights = append(weights, &t.Nodes[i].Weight)
		}
		size := t.Size()
		size.PerWeight = cmp.Or(s.PerWeight, size.PerWeight)
		if size.total() > largest.total() {
			largest = size
		}
	}
	if largest.total() < s.From {
		return ""
	}
	common := 0
	for _, w := range weights {
		common = gcd(common, *w)
	}
	divisor := largest.divisor(common)
	if divisor == 1 {
		return ""
	}

	worst := 0.0
	for _, w := range weights {
		exact := float64(*w) / float64(divisor)
		*w = max(1, int(math.Round(exact)))
		worst = max(worst, math.Abs(float64(*w)/exact-1))
	}
	files := strings.Join(names, " and ")
	if divisor == common {
		return fmt.Sprintf("%s: divided all weights by %d to keep the ring small; their ratios are unchanged", files, divisor)
	}
	return fmt.Sprintf("%s: warning: divided all weights by %d to keep the ring small; rounding changed them by up to %.1f %%", files, divisor, 100*worst)
}

// pinnedBy reports whether other has exact weights, and gives a node the same one as t, other
// than the default. Dividing the weights of t alone would then show that node as changed.
func (t *Topology) pinnedBy(other *Topology) bool {
	if other.relative {
		return false
	}
	exact := make(map[string]int, len(other.Nodes))
	for _, n := range other.Nodes {
		exact[n.ID] = n.Weight
	}
	for _, n := range t.Nodes {
		if n.Weight > 1 && n.Weight == exact[n.ID] {
			return true
		}
	}
	return false
}

// divisor returns the number by which to divide the weights of a ring of size s, given their
// greatest common divisor.
func (s Size) divisor(common int) int {
	// Below this mean, rounding would change a typical weight by more than 5 %.
	const minMeanWeight = 10
	target := int64(max(shrunkPoints/s.PerWeight, minMeanWeight*s.Nodes))
	needed := int((s.Weight + target - 1) / target)
	return max(common, needed)
}
