package hashring_test

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
)

// placementNodes returns n nodes with unsorted IDs. The weights cycle through those
// given, or are 0.
func placementNodes(n int, weights ...int) []hashring.Node {
	nodes := make([]hashring.Node, n)
	for i := range nodes {
		nodes[i].ID = "node-" + strconv.FormatUint(splitMix(42, uint64(i))%1000, 10) + "-" + strconv.Itoa(i)
		if len(weights) > 0 {
			nodes[i].Weight = weights[i%len(weights)]
		}
	}
	return nodes
}

// placementWeight returns a node's effective weight.
func placementWeight(n hashring.Node) int { return max(n.Weight, 1) }

// placementByID returns the indexes of nodes in the order of their ids.
func placementByID(nodes []hashring.Node) []int {
	order := make([]int, len(nodes))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(nodes[a].ID, nodes[b].ID) })
	return order
}

// A namedPlacement makes a placement from nodes.
type namedPlacement struct {
	name string
	make func(nodes []hashring.Node) (hashring.Placement, error)
}

// namedPlacements returns the placements that identify nodes by ID.
func namedPlacements() []namedPlacement {
	return []namedPlacement{
		{"rendezvous", func(nodes []hashring.Node) (hashring.Placement, error) { return hashring.NewRendezvous(nodes) }},
		{"maglev", func(nodes []hashring.Node) (hashring.Placement, error) { return hashring.NewMaglev(nodes, 2039) }},
		{"multiprobe", func(nodes []hashring.Node) (hashring.Placement, error) { return hashring.NewMultiProbe(nodes, 0) }},
	}
}

// allPlacements builds every placement on n nodes, with and without weights.
func allPlacements(t testing.TB, n int) map[string]hashring.Placement {
	t.Helper()
	all := make(map[string]hashring.Placement)
	add := func(name string, p hashring.Placement, err error) {
		if err != nil {
			t.Fatalf("%s on %d nodes: %v", name, n, err)
		}
		all[name] = p
	}
	jump, err := hashring.NewJump(n)
	add("jump", jump, err)
	anchor, err := hashring.NewAnchor(n+n/10+1, n)
	add("anchor", anchor, err)
	even, weighted := placementNodes(n), placementNodes(n, 1, 2, 3, 4)
	rendezvous, err := hashring.NewRendezvous(even)
	add("rendezvous", rendezvous, err)
	rendezvous, err = hashring.NewRendezvous(weighted)
	add("rendezvous-weighted", rendezvous, err)
	maglev, err := hashring.NewMaglev(even, 0)
	add("maglev", maglev, err)
	maglev, err = hashring.NewMaglev(weighted, 0)
	add("maglev-weighted", maglev, err)
	probes, err := hashring.NewMultiProbe(even, 0)
	add("multiprobe", probes, err)
	probes, err = hashring.NewMultiProbe(weighted, 0)
	add("multiprobe-weighted", probes, err)
	return all
}

func TestPlacementOnNoNodes(t *testing.T) {
	empty := allPlacements(t, 0)
	empty["zero jump"] = new(hashring.Jump)
	empty["zero rendezvous"] = new(hashring.Rendezvous)
	empty["zero maglev"] = new(hashring.Maglev)
	empty["zero multiprobe"] = new(hashring.MultiProbe)
	empty["zero anchor"] = new(hashring.Anchor)
	for name, p := range empty {
		for _, hash := range []uint64{0, 1, math.MaxUint64} {
			if got := p.Locate(hash); got != -1 {
				t.Errorf("%s: Locate(%#x) = %d on no nodes, want -1", name, hash, got)
			}
		}
		if got := p.Len(); got != 0 {
			t.Errorf("%s: Len() = %d on no nodes, want 0", name, got)
		}
	}
}

func TestPlacementOnOneNode(t *testing.T) {
	for name, p := range allPlacements(t, 1) {
		for i := range uint64(1000) {
			if got := p.Locate(splitMix(3, i)); got != 0 {
				t.Fatalf("%s: Locate = %d on one node, want 0", name, got)
			}
		}
		for _, hash := range []uint64{0, 1, math.MaxUint64} {
			if got := p.Locate(hash); got != 0 {
				t.Errorf("%s: Locate(%#x) = %d on one node, want 0", name, hash, got)
			}
		}
		if got := p.Len(); got != 1 {
			t.Errorf("%s: Len() = %d on one node, want 1", name, got)
		}
	}
}

func TestPlacementRefusesBadNodes(t *testing.T) {
	heavy := placementNodes(hashring.MaxPoints/hashring.MaxWeight+1, hashring.MaxWeight)
	tests := []struct {
		name  string
		nodes []hashring.Node
		want  error
		says  string
	}{
		{"empty id", []hashring.Node{{ID: "a"}, {}}, hashring.ErrID, "empty"},
		{"long id", []hashring.Node{{ID: strings.Repeat("x", hashring.MaxIDLen+1)}}, hashring.ErrID, "1025 bytes"},
		{"id is not UTF-8", []hashring.Node{{ID: "\xff"}}, hashring.ErrID, `"\xff"`},
		{"duplicate id", []hashring.Node{{ID: "a"}, {ID: "b"}, {ID: "a"}}, hashring.ErrDuplicate, `"a"`},
		{"duplicate id with other weights", []hashring.Node{{ID: "a", Weight: 2}, {ID: "a"}}, hashring.ErrDuplicate, `"a"`},
		{"negative weight", []hashring.Node{{ID: "a", Weight: -1}}, hashring.ErrWeight, "-1"},
		{"weight too large", []hashring.Node{{ID: "a", Weight: hashring.MaxWeight + 1}}, hashring.ErrWeight, "65537"},
		{"too many nodes", make([]hashring.Node, hashring.MaxNodes+1), hashring.ErrTooManyNodes, "1048576"},
	}
	for _, tt := range tests {
		for _, p := range namedPlacements() {
			t.Run(tt.name+"/"+p.name, func(t *testing.T) {
				checkPlacementError(t, tt.want, p.name, tt.says)(p.make(tt.nodes))
			})
		}
	}
	t.Run("too many points/multiprobe", func(t *testing.T) {
		p, err := hashring.NewMultiProbe(heavy, 0)
		checkPlacementError(t, hashring.ErrTooManyPoints, "multiprobe", strconv.Itoa(hashring.MaxPoints))(p, err)
	})
}

func TestPlacementRefusesBadParameters(t *testing.T) {
	tests := []struct {
		name string
		make func() (hashring.Placement, error)
		want error
		algo string
		says string
	}{
		{"negative jump", func() (hashring.Placement, error) { return hashring.NewJump(-1) },
			hashring.ErrOptions, "jump", "-1"},
		{"jump too large", func() (hashring.Placement, error) { return hashring.NewJump(hashring.MaxNodes + 1) },
			hashring.ErrTooManyNodes, "jump", "1048576"},
		{"negative table", func() (hashring.Placement, error) { return hashring.NewMaglev(nil, -7) },
			hashring.ErrOptions, "maglev", "-7"},
		{"table of one slot", func() (hashring.Placement, error) { return hashring.NewMaglev(placementNodes(1), 1) },
			hashring.ErrOptions, "maglev", "prime"},
		{"table is not prime", func() (hashring.Placement, error) { return hashring.NewMaglev(placementNodes(3), 65536) },
			hashring.ErrOptions, "maglev", "prime"},
		{"table is a square", func() (hashring.Placement, error) { return hashring.NewMaglev(nil, 251*251) },
			hashring.ErrOptions, "maglev", "prime"},
		{"table smaller than the nodes", func() (hashring.Placement, error) { return hashring.NewMaglev(placementNodes(8), 7) },
			hashring.ErrOptions, "maglev", "8 nodes"},
		{"default table smaller than the nodes", func() (hashring.Placement, error) { return hashring.NewMaglev(placementNodes(65538), 0) },
			hashring.ErrOptions, "maglev", "65538 nodes"},
		{"table too large", func() (hashring.Placement, error) { return hashring.NewMaglev(nil, 1<<28+3) },
			hashring.ErrOptions, "maglev", "268435459"},
		{"negative probes", func() (hashring.Placement, error) { return hashring.NewMultiProbe(nil, -1) },
			hashring.ErrOptions, "multiprobe", "-1"},
		{"too many probes", func() (hashring.Placement, error) { return hashring.NewMultiProbe(nil, 65) },
			hashring.ErrOptions, "multiprobe", "65"},
		{"capacity of 0", func() (hashring.Placement, error) { return hashring.NewAnchor(0, 0) },
			hashring.ErrOptions, "anchor", "capacity 0"},
		{"negative capacity", func() (hashring.Placement, error) { return hashring.NewAnchor(-1, -1) },
			hashring.ErrOptions, "anchor", "-1"},
		{"capacity too large", func() (hashring.Placement, error) { return hashring.NewAnchor(hashring.MaxNodes+1, 3) },
			hashring.ErrTooManyNodes, "anchor", "1048576"},
		{"more nodes than the capacity", func() (hashring.Placement, error) { return hashring.NewAnchor(3, 4) },
			hashring.ErrOptions, "anchor", "4 nodes"},
		{"negative nodes of an anchor", func() (hashring.Placement, error) { return hashring.NewAnchor(3, -1) },
			hashring.ErrOptions, "anchor", "-1 nodes"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			checkPlacementError(t, tt.want, tt.algo, tt.says)(tt.make())
		})
	}
}

// checkPlacementError returns a function that checks a constructor's result: the
// error must name the algorithm and the fault.
func checkPlacementError(t *testing.T, want error, parts ...string) func(hashring.Placement, error) {
	return func(_ hashring.Placement, err error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("error is %v, want one wrapping %v", err, want)
		}
		for _, part := range append(parts, "hashring: ") {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("error %q does not say %q", err, part)
			}
		}
		if n := strings.Count(err.Error(), "hashring: "); n != 1 {
			t.Errorf("error %q names the package %d times, want once", err, n)
		}
	}
}

// The list of nodes may come from a map or from service discovery, so its order
// must not matter.
func TestPlacementIgnoresOrderOfNodes(t *testing.T) {
	for _, p := range namedPlacements() {
		for _, weights := range [][]int{nil, {3, 1, 4, 1, 5, 9}} {
			nodes := placementNodes(40, weights...)
			first, err := p.make(nodes)
			if err != nil {
				t.Fatal(err)
			}
			for round := range uint64(5) {
				shuffled := slices.Clone(nodes)
				for i := range shuffled {
					j := int(splitMix(round, uint64(i)) % uint64(i+1))
					shuffled[i], shuffled[j] = shuffled[j], shuffled[i]
				}
				second, err := p.make(shuffled)
				if err != nil {
					t.Fatal(err)
				}
				for i := range uint64(rounds(20_000)) {
					hash := splitMix(5, i)
					if a, b := nodes[first.Locate(hash)].ID, shuffled[second.Locate(hash)].ID; a != b {
						t.Fatalf("%s with weights %v: hash %#x is on %s, but on %s when the nodes are shuffled", p.name, weights, hash, a, b)
					}
				}
			}
		}
	}
}

// The caller may reuse its list.
func TestPlacementKeepsNoReferenceToNodes(t *testing.T) {
	for _, p := range namedPlacements() {
		nodes := placementNodes(10, 1, 2)
		kept, err := p.make(nodes)
		if err != nil {
			t.Fatal(err)
		}
		before := make([]int, 1000)
		for i := range before {
			before[i] = kept.Locate(splitMix(6, uint64(i)))
		}
		for i := range nodes {
			nodes[i] = hashring.Node{ID: "changed", Weight: 7}
		}
		for i, want := range before {
			if got := kept.Locate(splitMix(6, uint64(i))); got != want {
				t.Fatalf("%s: answer %d changed from %d to %d with the caller's list", p.name, i, want, got)
			}
		}
	}
}

// Weight 0 means 1, and any equal weights give the same placement as no weights.
// Otherwise, adding a node of weight 1 to nodes of weight 2 would move keys between
// them.
func TestPlacementWeightZeroIsOne(t *testing.T) {
	for _, p := range namedPlacements() {
		want, err := p.make(placementNodes(20))
		if err != nil {
			t.Fatal(err)
		}
		weights := []int{1}
		if p.name != "multiprobe" { // a higher weight gives it more points
			weights = append(weights, 7, hashring.MaxWeight)
		}
		for _, w := range weights {
			got, err := p.make(placementNodes(20, w))
			if err != nil {
				t.Fatal(err)
			}
			for i := range uint64(rounds(10_000)) {
				hash := splitMix(7, i)
				if a, b := got.Locate(hash), want.Locate(hash); a != b {
					t.Fatalf("%s: hash %#x is on node %d if all weights are %d, but on node %d without weights", p.name, hash, a, w, b)
				}
			}
		}
	}
}

// Adding, removing or re-weighting one node must move the keys that this node
// gains or loses and no others. Maglev does not promise that; see
// TestMaglevMovesFewKeysNeedlessly.
func TestPlacementMovesNoKeyNeedlessly(t *testing.T) {
	const id = "changing"
	others := placementNodes(30)
	for i := range others {
		others[i].Weight = 4
	}
	mixed := placementNodes(30, 1, 2, 3, 40)
	// Each step changes the weight of one node; 0 means that it is absent. Weight 4
	// makes all weights equal, which is a special case for Rendezvous.
	steps := []int{0, 4, 5, 4, 1, 30, 0, 1, hashring.MaxWeight, 3, 0}
	for _, p := range namedPlacements() {
		if p.name == "maglev" {
			continue
		}
		for _, base := range [][]hashring.Node{others, mixed} {
			var before []string
			gains, losses := 0, 0
			for step, weight := range steps {
				nodes := slices.Clone(base)
				if weight > 0 {
					nodes = slices.Insert(nodes, step, hashring.Node{ID: id, Weight: weight})
				}
				placement, err := p.make(nodes)
				if err != nil {
					t.Fatal(err)
				}
				owners := make([]string, rounds(30_000))
				for i := range owners {
					owners[i] = nodes[placement.Locate(splitMix(8, uint64(i)))].ID
				}
				for i := range before {
					was, now := before[i], owners[i]
					if was == now {
						continue
					}
					gain := weight > steps[step-1]
					if gain && now != id || !gain && was != id {
						t.Fatalf("%s: key %d moved from %s to %s when the weight of %s went from %d to %d",
							p.name, i, was, now, id, steps[step-1], weight)
					}
					if gain {
						gains++
					} else {
						losses++
					}
				}
				before = owners
			}
			if gains == 0 || losses == 0 {
				t.Errorf("%s: %d keys gained and %d lost: the test moved nothing", p.name, gains, losses)
			}
		}
	}
}

func TestPlacementBalance(t *testing.T) {
	skipShort(t)
	const nodes, keys = 50, 200_000
	// Each count is binomial, and exceeds 5 standard deviations once in 1.7 million.
	// With these fixed keys, a failure therefore indicates a bias.
	tests := map[string]float64{"jump": 5, "anchor": 5, "rendezvous": 5, "rendezvous-weighted": 5}
	all := allPlacements(t, nodes)
	for name, sigmas := range tests {
		weight := func(i int) int { return 1 }
		if strings.HasSuffix(name, "weighted") {
			weight = func(i int) int { return i%4 + 1 }
		}
		checkPlacementShares(t, name, all[name], nodes, keys, weight, func(_ int, want float64) float64 {
			return sigmas * math.Sqrt(keys*want*(1-want))
		})
	}
}

// checkPlacementShares counts the keys of each of n nodes and compares them
// with its share by weight.
func checkPlacementShares(t *testing.T, name string, p hashring.Placement, n, keys int, weight func(int) int, tolerance func(i int, share float64) float64) {
	t.Helper()
	counts, total := make([]int, n), 0
	for i := range counts {
		total += weight(i)
	}
	for i := range keys {
		counts[p.Locate(splitMix(9, uint64(i)))]++
	}
	for i, count := range counts {
		share := float64(weight(i)) / float64(total)
		if off, limit := float64(count)-share*float64(keys), tolerance(i, share); math.Abs(off) > limit {
			t.Errorf("%s: node %d of weight %d has %d keys of %d, %+.0f off its share; the tolerance is %.0f",
				name, i, weight(i), count, keys, off, limit)
		}
	}
}

func TestPlacementLocateAllocatesNothing(t *testing.T) {
	for _, n := range []int{0, 1, 10, 1000} {
		for name, p := range allPlacements(t, n) {
			i := uint64(0)
			if got := testing.AllocsPerRun(200, func() { p.Locate(splitMix(10, i)); i++ }); got != 0 {
				t.Errorf("%s on %d nodes: Locate allocates %v times", name, n, got)
			}
		}
	}
}

// This test is meaningful only under the race detector.
func TestPlacementConcurrentReaders(t *testing.T) {
	for name, p := range allPlacements(t, 100) {
		var readers sync.WaitGroup
		sums := make([]int, 4)
		for r := range sums {
			readers.Go(func() {
				for i := range uint64(2000) {
					sums[r] += p.Locate(splitMix(11, i))
				}
			})
		}
		readers.Wait()
		for _, sum := range sums[1:] {
			if sum != sums[0] {
				t.Errorf("%s: readers of the same keys got sums %v", name, sums)
			}
		}
	}
}
