package fuzz_test

import (
	"errors"
	"flag"
	"fmt"
	"reflect"
	"slices"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
	"github.com/leanovate/gopter"
	"github.com/leanovate/gopter/gen"
)

// seed is fixed, so that failures are reproducible. A failure prints the seed.
var seed = flag.Int64("seed", 1, "seed for property tests")

// propertyParams returns parameters for properties whose cases have fewer than size
// nodes or changes. The number of cases is a fifth of cases by default, three
// times cases with -long=moderate, and 50 times cases with -long.
func propertyParams(cases, size int) *gopter.TestParameters {
	params := gopter.DefaultTestParametersWithSeed(*seed)
	params.MinSuccessfulTests = testenv.Size(cases/5, 3*cases, 50*cases)
	params.MaxSize = size
	return params
}

// genID generates one of nine IDs, so that two rings often share nodes. Some are
// prefixes of others, to expose ambiguous labels or encodings.
func genID() gopter.Gen {
	return gen.OneConstOf("a", "b", "b1", "b11", "c", "d", "node-1", "node-10", "node-11")
}

// genNode generates nodes whose weights, zones and metadata often coincide.
func genNode() gopter.Gen {
	return gen.Struct(reflect.TypeFor[hashring.Node](), map[string]gopter.Gen{
		"ID":     genID(),
		"Weight": gen.IntRange(1, 3),
		"Zone":   gen.OneConstOf("", "x", "y", "z"),
		"Meta":   gen.OneConstOf("", "m", "m\xff"),
	})
}

// genNodes generates lists of nodes. If an ID repeats, its last node wins.
func genNodes() gopter.Gen { return gen.SliceOf(genNode()) }

// genOptions generates options with both layouts and one or several probes. Some
// differ in only one field. A ring with 40 points per unit of weight has several
// pages; most others have one.
func genOptions() gopter.Gen {
	return gen.OneConstOf(
		hashring.Options{Points: 1},
		hashring.Options{Points: 3},
		hashring.Options{Points: 40},
		hashring.Options{Points: 3, Probes: 2},
		hashring.Options{Points: 4, Probes: 3},
		hashring.Options{Layout: hashring.Clusterluck},
		hashring.Options{Layout: hashring.Clusterluck, Points: 3},
	)
}

// genSalt generates a salt that gives each case different keys.
func genSalt() gopter.Gen { return gen.UInt16() }

// salted returns 60 keys.
func salted(salt uint16) []string {
	keys := make([]string, 60)
	for i := range keys {
		keys[i] = fmt.Sprintf("%d/%d", salt, i)
	}
	return keys
}

// distinct returns the last node with each ID, sorted by ID.
func distinct(nodes []hashring.Node) []hashring.Node {
	byID := make(map[string]hashring.Node)
	for _, n := range nodes {
		byID[n.ID] = n
	}
	unique := make([]hashring.Node, 0, len(byID))
	for _, n := range byID {
		unique = append(unique, n)
	}
	slices.SortFunc(unique, func(a, b hashring.Node) int {
		if a.ID < b.ID {
			return -1
		}
		return 1
	})
	return unique
}

// ring returns a ring of the nodes. Generated input is valid, so an error panics,
// which gopter reports as a failure of the property.
func ring(o hashring.Options, nodes []hashring.Node) *hashring.Ring {
	return testenv.Must(hashring.New(o, distinct(nodes)...))
}

// same describes the first observable difference between two rings, or returns "".
func same(a, b *hashring.Ring) string {
	switch {
	case !a.Equal(b) || !b.Equal(a):
		return fmt.Sprintf("not Equal: %v and %v", slices.Collect(a.Nodes()), slices.Collect(b.Nodes()))
	case a.Fingerprint() != b.Fingerprint():
		return "equal, but fingerprints differ"
	case !slices.Equal(slices.Collect(a.Nodes()), slices.Collect(b.Nodes())):
		return "equal, but nodes differ"
	case !slices.Equal(slices.Collect(a.All()), slices.Collect(b.All())):
		return "equal, but points differ"
	case a.Options() != b.Options():
		return "equal, but options differ"
	}
	for _, key := range salted(0) {
		x, _ := a.Owner(key)
		y, _ := b.Owner(key)
		if x != y {
			return fmt.Sprintf("equal, but key %q is of %q and %q", key, x, y)
		}
	}
	return ""
}

// A change is one call that changes a ring.
type change struct {
	Kind int // see apply
	Node hashring.Node
}

// genChanges generates lists of changes, some of which fail.
func genChanges() gopter.Gen {
	return gen.SliceOf(gen.Struct(reflect.TypeFor[change](), map[string]gopter.Gen{
		"Kind": gen.IntRange(0, 4),
		"Node": genNode(),
	}))
}

// changer holds the methods that [hashring.Ring] and [hashring.Tx] have in common.
type changer interface {
	Set(hashring.Node) error
	Add(hashring.Node) error
	SetWeight(id string, weight int) error
	Remove(string) bool
}

var errNotThere = errors.New("nothing to remove")

// apply makes the change.
func (c change) apply(r changer) error {
	switch c.Kind {
	case 0:
		return r.Set(c.Node)
	case 1:
		return r.Add(c.Node)
	case 2:
		return r.SetWeight(c.Node.ID, c.Node.Weight)
	case 3:
		if !r.Remove(c.Node.ID) {
			return errNotThere
		}
		return nil
	default: // always rejected
		c.Node.Weight = hashring.MaxWeight + 1
		return r.Set(c.Node)
	}
}

// applyEach makes changes one by one and returns their errors.
func applyEach(r *hashring.Ring, changes []change) []error {
	errs := make([]error, len(changes))
	for i, c := range changes {
		errs[i] = c.apply(r)
	}
	return errs
}
