// Package zones describes the zones of a set of nodes, on which every replica figure depends.
package zones

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// The rules that choose replicas, named for the methods of hashring.
const (
	RuleIgnore   = "AppendOwners"
	RuleDistinct = "AppendZoneOwners"
	RuleBalanced = "AppendBalancedOwners"
	RuleTable    = "AppendReplicas"
)

// A Zone is a failure domain and its size.
type Zone struct {
	Name   string `json:"name"` // empty for the nodes without a zone
	Nodes  int    `json:"nodes"`
	Weight int64  `json:"weight"` // of all its nodes
}

// A List holds the zones of some nodes, sorted by name. As in hashring, the nodes without a zone
// count as one zone.
type List []Zone

// Of returns the zones of nodes.
func Of(nodes []hashring.Node) List {
	var l List
	index := make(map[string]int)
	for _, n := range nodes {
		i, known := index[n.Zone]
		if !known {
			i = len(l)
			index[n.Zone] = i
			l = append(l, Zone{Name: n.Zone})
		}
		l[i].Nodes++
		l[i].Weight += int64(n.Weight)
	}
	slices.SortFunc(l, func(a, b Zone) int { return cmp.Compare(a.Name, b.Name) })
	return l
}

// Named reports whether any node has a zone.
func (l List) Named() bool { return len(l) > 0 && l[len(l)-1].Name != "" }

// maxListed is the number of zones that [List.String] names.
const maxListed = 8

// String lists the zones with their sizes, as in "3 nodes in east, 1 in west". It adds their
// weights unless those are proportional to the sizes. Of many zones, it names the lightest and
// the heaviest, which decide the peak load and include a misspelled one.
func (l List) String() string {
	if !l.Named() {
		return "none"
	}

	listed := l
	if len(l) > maxListed {
		byWeight := slices.SortedStableFunc(slices.Values(l), func(a, b Zone) int { return cmp.Compare(a.Weight, b.Weight) })
		listed = slices.Delete(byWeight, maxListed/2, len(l)-maxListed/2)
	}
	weighted := slices.ContainsFunc(l, func(z Zone) bool { return z.Weight*int64(l[0].Nodes) != l[0].Weight*int64(z.Nodes) })

	var parts []string
	for i, z := range listed {
		part := strconv.Itoa(z.Nodes)
		switch {
		case i == 0 && z.Nodes == 1:
			part += " node"
		case i == 0:
			part += " nodes"
		}
		part += " " + z.place()
		if weighted {
			part += fmt.Sprintf(" (weight %d)", z.Weight)
		}
		parts = append(parts, part)
	}

	text := strings.Join(parts, ", ")
	if len(listed) < len(l) {
		text += fmt.Sprintf("; these are the lightest and the heaviest of %d zones", len(l))
	}
	return text
}

// place returns the zone as the end of a phrase. It quotes a name that would be misread, such as
// one that differs from another only by a space.
func (z Zone) place() string {
	unusual := func(r rune) bool { return r == ' ' || r == ',' || !strconv.IsPrint(r) }
	switch {
	case z.Name == "":
		return "without a zone"
	case len(z.Name) > 40 || strings.ContainsFunc(z.Name, unusual):
		return "in " + textfile.Excerpt(z.Name)
	}
	return "in " + z.Name
}

// Fullest returns the number of replicas in the fullest zone when n replicas are spread as evenly
// as the sizes of the zones allow.
func (l List) Fullest(n int) int {
	rounds := 0
	for left := min(n, l.nodes()); left > 0; rounds++ {
		for _, z := range l {
			if z.Nodes > rounds {
				left--
			}
		}
	}
	return rounds
}

// RulesDiffer reports whether [RuleDistinct] and [RuleBalanced] can choose different sets of n
// replicas. The former can then put two more replicas in one zone than in another that has a
// node to spare.
func (l List) RulesDiffer(n int) bool {
	sizes := make([]int, 0, len(l))
	for _, z := range l {
		if z.Nodes > 1 { // both rules take the node of any other zone
			sizes = append(sizes, z.Nodes)
		}
	}
	if len(sizes) < 2 || slices.Max(sizes) < 3 {
		return false
	}

	// The largest zone gets too many, and the smallest too few. It must leave a node unused,
	// or two if it is as large as the other.
	unused := 1
	if slices.Min(sizes) == slices.Max(sizes) {
		unused = 2
	}
	return n >= len(l)+2 && n <= l.nodes()-unused
}

func (l List) nodes() (n int) {
	for _, z := range l {
		n += z.Nodes
	}
	return n
}
