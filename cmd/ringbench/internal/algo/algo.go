// Package algo is the registry of the placement algorithms that ringbench measures.
// Each entry describes an algorithm's uses and limits, and builds placements with a
// common interface, so that algorithms can be compared.
//
// All algorithms come from hashring and hashring/compat. A [Placement] is safe for
// concurrent reads, but a change requires exclusive access.
package algo

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
)

// ErrCannot reports a change that an algorithm cannot make.
var ErrCannot = errors.New("not supported by this algorithm")

// A Setting holds the tunable parameters of an algorithm. Zero means that the
// algorithm has no such parameter.
type Setting struct {
	Points int `json:"points"` // points per unit of weight on the ring
	Probes int `json:"probes"` // probes per lookup
	// Replicas is the length of the preference lists that a partition table stores.
	Replicas int `json:"-"`
}

// A Removal specifies which nodes an algorithm can remove without moving other
// keys.
type Removal string

// The kinds of removal.
const (
	RemoveAny  Removal = "any"
	RemoveLast Removal = "last"
)

// An Algorithm is one way to place keys on nodes.
type Algorithm struct {
	Name   string
	Title  string
	Use    string // when to use it
	Limits string // what it cannot do

	Scheme compat.Scheme // zero unless the algorithm reproduces another system

	Points   bool // takes Setting.Points
	Probes   bool // takes Setting.Probes
	Weights  bool
	Unequal  bool    // replaces equal weights with 1, 2, 3 in rotation
	Replicas bool    // has preference lists
	Zones    bool    // spreads replicas over zones
	Rule     string  // the method whose replicas are counted; "" without Replicas
	Arcs     bool    // nodes own arcs whose length is known exactly
	Removal  Removal // which nodes can be removed
	Moves    bool    // the owner of a key depends on the nodes alone

	linear      bool    // a lookup is O(nodes)
	weightBytes float64 // memory per unit of weight, if there is no Points setting
	tableBytes  float64 // memory that does not depend on the nodes

	fixed Setting // settings the user cannot change
	make  func(nodes []hashring.Node, s Setting) (Placement, error)
}

// A Placement assigns keys to nodes.
type Placement interface {
	// Owner returns the ID of the node that owns key, or "" if there are no nodes.
	Owner(key string) string
	// Lookup looks up the owner of every key, for timed loops. It returns a sum that
	// keeps the compiler from optimizing the work away.
	Lookup(keys []string) int
	// Nodes returns the nodes in the order in which they were added.
	Nodes() []hashring.Node
	// Clone returns an independent copy.
	Clone() (Placement, error)
	// Add adds a node.
	Add(n hashring.Node) error
	// Remove removes a node. The error wraps ErrCannot if the algorithm cannot remove
	// that particular node.
	Remove(id string) error
	// Reweight changes the weight of a node.
	Reweight(id string, weight int) error
	// Bytes returns the memory that lookups need, in bytes.
	Bytes() int
}

// A Replicator is a placement with preference lists.
type Replicator interface {
	// AppendOwners appends n distinct nodes for a key, its owner first.
	AppendOwners(dst []string, key string, n int) []string
	// Top is like Lookup, but finds the first n nodes of every key.
	Top(keys []string, n int) int
}

// A Zoner is a placement that spreads preference lists over zones.
type Zoner interface {
	AppendZoneOwners(dst []string, key string, n int) []string
}

// An Arcer is a placement that knows exactly what share of all possible keys
// each node owns.
type Arcer interface {
	Ownership() []hashring.Share
}

// maxLinear limits the nodes of algorithms with O(nodes) lookups. Measuring
// more would take hours.
const maxLinear = 100_000

// Estimate returns the approximate peak memory, in bytes, of building one
// placement of n nodes with the given total weight.
func (a *Algorithm) Estimate(n int, weight int64, s Setting) float64 {
	if a.Scheme != 0 {
		return TableBytes(compat.Options{Scheme: a.Scheme}, n, weight)
	}
	perPoint := a.weightBytes
	if a.Points {
		perPoint = 16
	}
	return 128*float64(n) + perPoint*a.TotalPoints(n, weight, s) + a.tableBytes
}

// TotalPoints returns the number of points that building such a placement computes.
func (a *Algorithm) TotalPoints(n int, weight int64, s Setting) float64 {
	var points float64
	switch {
	case a.Scheme != 0:
		points = TablePoints(compat.Options{Scheme: a.Scheme}, n, weight)
	case a.Points:
		points = float64(weight) * float64(s.Points)
	case a.weightBytes > 0:
		points = float64(weight)
	}
	if points > hashring.MaxPoints {
		return 0 // rejected without allocating
	}
	return points
}

// New makes a placement of nodes.
func (a *Algorithm) New(nodes []hashring.Node, s Setting) (Placement, error) {
	if a.linear && len(nodes) > maxLinear {
		return nil, fmt.Errorf("%s: a lookup scores every node, so it is measured only up to the limit of %d nodes", a.Name, maxLinear)
	}
	p, err := a.make(nodes, s)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a.Name, err)
	}
	return p, nil
}

// Settings returns every combination of points and probes. If a lacks one of the
// two parameters, that list is ignored.
func (a *Algorithm) Settings(points, probes []int) []Setting {
	if !a.Points {
		points = []int{a.fixed.Points}
	}
	if !a.Probes {
		probes = []int{a.fixed.Probes}
	}
	var all []Setting
	for _, pt := range points {
		for _, pr := range probes {
			all = append(all, Setting{Points: pt, Probes: pr})
		}
	}
	return all
}

// All returns the algorithms of hashring, in the order in which they are listed.
func All() []*Algorithm {
	return []*Algorithm{
		ring(), clusterluckRing(), jump(), rendezvous(), weightedRendezvous(),
		maglev(), multiProbe(), anchor(), bounded(), partition(),
	}
}

// Known returns [All] followed by [Schemes].
func Known() []*Algorithm { return append(All(), Schemes()...) }

// Parse returns the algorithms in a comma-separated list of names, or [All] for
// "all". The error lists the known names.
func Parse(list string) ([]*Algorithm, error) {
	if list == "all" {
		return All(), nil
	}
	all := Known()
	var chosen []*Algorithm
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		i := slices.IndexFunc(all, func(a *Algorithm) bool { return a.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown algorithm %q; use all, or any of %s", name, names(all))
		}
		if !slices.Contains(chosen, all[i]) {
			chosen = append(chosen, all[i])
		}
	}
	return chosen, nil
}

func names(all []*Algorithm) string {
	list := make([]string, len(all))
	for i, a := range all {
		list[i] = a.Name
	}
	return strings.Join(list, ",")
}
