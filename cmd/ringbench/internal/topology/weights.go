package topology

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
)

// WeightsHelp lists the forms that [ParseWeights] accepts, for messages and help.
const WeightsHelp = "2 (all nodes), 1,2,4 (in rotation), a=2,b=1,*=3 (by id; * for the rest) or uniform:1-10"

// Weights is a rule that gives nodes weights. The zero Weights leaves them as
// they are.
type Weights struct {
	spec  string
	cycle []int
	named map[string]int
	rest  int // 0: leave the others as they are
	low   int
	high  int // 0: not uniform
}

// ParseWeights parses a rule: one weight for all nodes, a list that is repeated
// cyclically, weights by ID, or a range for random weights.
func ParseWeights(spec string) (Weights, error) {
	w := Weights{spec: spec}
	var err error
	if span, ok := strings.CutPrefix(spec, "uniform:"); ok {
		err = w.uniform(span)
	} else if strings.Contains(spec, "=") {
		err = w.byID(spec)
	} else {
		for part := range strings.SplitSeq(spec, ",") {
			var n int
			if n, err = weight(part); err != nil {
				break
			}
			w.cycle = append(w.cycle, n)
		}
	}
	if err != nil {
		return Weights{}, fmt.Errorf("weights %q: %w; use %s", spec, err, WeightsHelp)
	}
	return w, nil
}

func weight(s string) (int, error) {
	n, err := strconv.Atoi(strings.TrimSpace(s))
	if err != nil || n < 1 || n > hashring.MaxWeight {
		return 0, fmt.Errorf("%q: want 1 to %d: %w", s, hashring.MaxWeight, hashring.ErrWeight)
	}
	return n, nil
}

func (w *Weights) uniform(span string) error {
	low, high, ok := strings.Cut(span, "-")
	if !ok {
		return errors.New("uniform needs a range")
	}
	var err error
	if w.low, err = weight(low); err != nil {
		return err
	}
	if w.high, err = weight(high); err != nil {
		return err
	}
	if w.low > w.high {
		return fmt.Errorf("%d is above %d", w.low, w.high)
	}
	return nil
}

func (w *Weights) byID(spec string) error {
	w.named = make(map[string]int)
	for part := range strings.SplitSeq(spec, ",") {
		// An id may hold a "="; a weight cannot.
		i := strings.LastIndexByte(part, '=')
		if i < 1 {
			return fmt.Errorf("%q: want id=weight", part)
		}
		id := strings.TrimSpace(part[:i])
		n, err := weight(part[i+1:])
		if err != nil {
			return err
		}
		if _, twice := w.named[id]; twice || (id == "*" && w.rest > 0) {
			return fmt.Errorf("%q has two weights", id)
		}
		if id == "*" {
			w.rest = n
			continue
		}
		w.named[id] = n
	}
	return nil
}

// String returns the rule as it was given.
func (w Weights) String() string { return w.spec }

// Apply returns copies of the nodes with the rule's weights. The seed determines
// the weights of a uniform rule. The error wraps [hashring.ErrUnknown] if the rule
// names an unknown node.
func (w Weights) Apply(nodes []hashring.Node, seed uint64) ([]hashring.Node, error) {
	nodes = slices.Clone(nodes)
	pcg := rand.NewPCG(seed, 0x77656967687473) // "weights"
	left := maps.Clone(w.named)
	for i := range nodes {
		n := &nodes[i]
		named, ok := w.named[n.ID]
		delete(left, n.ID)
		switch {
		case ok:
			n.Weight = named
		case w.rest > 0:
			n.Weight = w.rest
		case w.high > 0:
			hi, _ := bits.Mul64(pcg.Uint64(), uint64(w.high-w.low+1))
			n.Weight = w.low + int(hi)
		case len(w.cycle) > 0:
			n.Weight = w.cycle[i%len(w.cycle)]
		}
	}
	for _, id := range slices.Sorted(maps.Keys(left)) {
		return nil, fmt.Errorf("weights %q: no node %q: %w", w.spec, id, hashring.ErrUnknown)
	}
	return nodes, nil
}

// scaledMax is the largest weight after scaling. A ring's memory grows with its weights.
const scaledMax = 1000

// ScaleWeights brings weights such as sizes in bytes into the range of a ring. [Load] applies
// it to one topology. The sides of a plan need a common divisor, or unchanged nodes would
// change their weights.
func ScaleWeights(topologies ...*Topology) {
	largest, divisor, limit := 0, 0, scaledMax
	for _, t := range topologies {
		limit = max(limit, t.weightLimit)
		for _, n := range t.unscaled {
			largest = max(largest, n.Weight)
			divisor = gcd(divisor, n.Weight)
		}
	}
	if largest <= hashring.MaxWeight {
		return
	}
	note := "divided all weights by %d to fit the limit of %d; their ratios are unchanged"
	if largest/divisor > limit {
		divisor = (largest-1)/limit + 1
		note = "warning: divided all weights by %d and rounded them to fit the limit of %d; a few keys may be placed differently"
	}
	for _, t := range topologies {
		for i, n := range t.unscaled {
			t.Nodes[i].Weight = max(1, int(math.Round(float64(n.Weight)/float64(divisor))))
		}
		if t.unscaled != nil {
			t.relative = true
			t.Notes = slices.DeleteFunc(t.Notes, func(s string) bool { return s == t.scaling })
			t.scaling = fmt.Sprintf(note, divisor, hashring.MaxWeight)
			t.Notes = append(t.Notes, t.scaling)
		}
	}
}

// Scaled reports whether [ScaleWeights] has divided the weights.
func (t *Topology) Scaled() bool { return t.scaling != "" }

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
