package zones_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/zones"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// sized returns nodes of weight 1, in zones of the given sizes that are named a, b and so on.
func sized(sizes ...int) (nodes []hashring.Node) {
	for zone, size := range sizes {
		for i := range size {
			nodes = append(nodes, hashring.Node{ID: fmt.Sprint(zone, "-", i), Weight: 1, Zone: string(rune('a' + zone))})
		}
	}
	return nodes
}

func TestString(t *testing.T) {
	for _, tt := range []struct {
		name  string
		nodes []hashring.Node
		want  string
	}{
		{"no zones", []hashring.Node{{Weight: 1}, {Weight: 2}}, "none"},
		{"sizes", sized(3, 1), "3 nodes in a, 1 in b"},
		{"a missing zone", append(sized(2), hashring.Node{Weight: 1}), "1 node without a zone, 2 in a"},
		{"a stray space", append(sized(2), hashring.Node{Weight: 1, Zone: "a "}), `2 nodes in a, 1 in "a "`},
		{"weights", append(sized(2), hashring.Node{Weight: 5, Zone: "b"}), "2 nodes in a (weight 2), 1 in b (weight 5)"},
		{"as many as are listed", sized(1, 1, 1, 1, 1, 1, 1, 2), "1 node in a, 1 in b, 1 in c, 1 in d, 1 in e, 1 in f, 1 in g, 2 in h"},
		{
			"more", sized(9, 2, 3, 4, 5, 6, 7, 8, 1),
			"1 node in i, 2 in b, 3 in c, 4 in d, 6 in f, 7 in g, 8 in h, 9 in a; these are the lightest and the heaviest of 9 zones",
		},
	} {
		if got := zones.Of(tt.nodes).String(); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

// The test tries every number of replicas in up to three zones of up to four nodes.
func TestRulesAgreeWithARing(t *testing.T) {
	for a := 1; a <= 4; a++ {
		for b := 0; b <= a; b++ {
			for c := 0; c <= b; c++ {
				nodes := sized(a, b, c)
				l, ring := zones.Of(nodes), testenv.Must(hashring.New(hashring.Options{}, nodes...))
				for n := 1; n <= len(nodes)+1; n++ {
					differ, fullest := compareRules(ring, n)
					if l.RulesDiffer(n) != differ || l.Fullest(n) != fullest {
						t.Errorf("%d replicas on %v: RulesDiffer = %v and Fullest = %d, want %v and %d", n, l, l.RulesDiffer(n), l.Fullest(n), differ, fullest)
					}
				}
			}
		}
	}
}

// compareRules reports whether the two rules choose different sets for some key, and returns the
// most balanced replicas that a key has in one zone.
func compareRules(ring *hashring.Ring, n int) (differ bool, fullest int) {
	for i := range 200 {
		distinct, balanced := ring.AppendZoneOwners(nil, strconv.Itoa(i), n), ring.AppendBalancedOwners(nil, strconv.Itoa(i), n)
		var held [3]int
		for _, id := range balanced {
			differ = differ || !slices.Contains(distinct, id)
			held[id[0]-'0']++
		}
		fullest = max(fullest, slices.Max(held[:]))
	}
	return differ, fullest
}
