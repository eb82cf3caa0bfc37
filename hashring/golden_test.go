package hashring_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
)

// These types describe the recordings in testdata/clusterluck. The fields are
// documented in testdata/README.md.
type (
	recordedNode struct {
		ID   string
		Host string
		Port int
	}
	recordedPoint struct {
		Key   string
		Value recordedNode
	}
	recordedRing struct {
		Size         int
		NumberNodes  int
		Weights      []recordedPair[string, int]
		NodesInOrder []string `json:"nodes_in_order"`
		Tree         []recordedPoint
		TreeSHA256   string          `json:"tree_sha256"` // replaces Tree for large rings
		TreeFirst    []recordedPoint `json:"tree_first3"`
		TreeLast     []recordedPoint `json:"tree_last3"`
	}
	recordedOp struct {
		Op     string
		Node   recordedNode
		Weight int
	}
	recordedCase struct {
		Name             string
		RFactor, PFactor int
		Ops              []recordedOp
		Result           recordedRing
		Queries          struct {
			Find                 []recordedPair[recordedKey, string]
			RangeNext, RangePrev []recordedWalk
			Next, Prev           []recordedWalk
		}
	}
	recordedKey  string
	recordedWalk struct {
		from  recordedKey // or a node id
		count *int        // nil for the default
		ids   []string
	}
	recordedPair[A, B any] struct {
		a A
		b B
	}
)

func (p *recordedPair[A, B]) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &[]any{&p.a, &p.b})
}

func (w *recordedWalk) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &[]any{&w.from, &w.count, &w.ids})
}

func (k *recordedKey) UnmarshalJSON(data []byte) error {
	if len(data) > 0 && data[0] == '"' {
		return json.Unmarshal(data, (*string)(k))
	}
	var long struct {
		Repeat string
		N      int
	}
	err := json.Unmarshal(data, &long)
	*k = recordedKey(strings.Repeat(long.Repeat, long.N))
	return err
}

func (n recordedNode) node(weight int) hashring.Node {
	return hashring.Node{ID: n.ID, Weight: weight, Meta: net.JoinHostPort(n.Host, strconv.Itoa(n.Port))}
}

// clusterluckOptions match the JavaScript library: one point per unit of weight.
var clusterluckOptions = hashring.Options{Layout: hashring.Clusterluck}

// recording reads a file of testdata/clusterluck.
func recording(t *testing.T, name string, into any) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", "clusterluck", name))
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

// replayRing applies the recorded changes with the JavaScript library's semantics.
// Inserting an existing ID and removing an unknown one are ignored, updating an
// unknown ID inserts it, and the default weight is rfactor.
func replayRing(t *testing.T, ops []recordedOp, rfactor int) *hashring.Ring {
	t.Helper()
	r := newRing(t, clusterluckOptions)
	for _, op := range ops {
		if op.Weight == 0 {
			op.Weight = rfactor
		}
		n := op.Node.node(op.Weight)
		switch op.Op {
		case "insert":
			if err := r.Add(n); err != nil && !errors.Is(err, hashring.ErrDuplicate) {
				t.Fatal(err)
			}
		case "update":
			if err := r.Set(n); err != nil {
				t.Fatal(err)
			}
		case "remove":
			r.Remove(n.ID)
		default:
			t.Fatalf("recorded operation %q is unknown", op.Op)
		}
	}
	return r
}

// nodeOrderDiffers lists the recordings whose nodes are not in the order of their
// first points, with the order that this package returns. The JavaScript library
// collects nodes in an object, which iterates over integer-like keys first, in
// numeric order. This package treats IDs as strings, so "10" precedes "9" if its
// point does.
var nodeOrderDiffers = map[string][]string{
	"numeric_like_ids_nodes_order": {"10", "a", "9", "b"},
}

// checkRecorded compares a ring with a recorded one. Weights are compared as a set,
// because the JavaScript library lists them in insertion order, and this package by
// ID.
func checkRecorded(t *testing.T, name string, r *hashring.Ring, want recordedRing) {
	t.Helper()
	if r.Points() != want.Size || r.Len() != want.NumberNodes {
		t.Errorf("%d points and %d nodes, recorded are %d and %d", r.Points(), r.Len(), want.Size, want.NumberNodes)
	}
	weights := make(map[string]int)
	for _, w := range want.Weights {
		weights[w.a] = w.b
	}
	var ids []string
	for id, weight := range r.Weights() {
		if ids = append(ids, id); weights[id] != weight {
			t.Errorf("weight of %q is %d, recorded is %d", id, weight, weights[id])
		}
	}
	if len(ids) != len(weights) || !slices.IsSorted(ids) {
		t.Errorf("Weights yields %q, want the %d recorded ids in order", ids, len(weights))
	}
	var order, lines []string
	var points []recordedPoint
	for p := range r.All() {
		if !slices.Contains(order, p.Node) {
			order = append(order, p.Node)
		}
		n, _ := r.Get(p.Node)
		host, port, err := net.SplitHostPort(n.Meta)
		if err != nil {
			t.Fatal(err)
		}
		number, _ := strconv.Atoi(port)
		points = append(points, recordedPoint{p.Label, recordedNode{p.Node, host, number}})
		lines = append(lines, p.Label+"="+p.Node)
	}
	wantOrder := want.NodesInOrder
	if differs, ok := nodeOrderDiffers[name]; ok {
		if slices.Equal(differs, wantOrder) {
			t.Errorf("order of nodes is as recorded, so it must not be listed as differing")
		}
		wantOrder = differs
	}
	if !slices.Equal(order, wantOrder) {
		t.Errorf("order of nodes by first point is %q, recorded is %q", order, wantOrder)
	}
	if want.TreeSHA256 == "" {
		if !slices.Equal(points, want.Tree) {
			t.Errorf("points are %v, recorded are %v", points, want.Tree)
		}
		return
	}
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	if got := hex.EncodeToString(sum[:]); got != want.TreeSHA256 {
		t.Errorf("SHA-256 of the points is %s, recorded is %s", got, want.TreeSHA256)
	}
	if got := points[:len(want.TreeFirst)]; !slices.Equal(got, want.TreeFirst) {
		t.Errorf("first points are %v, recorded are %v", got, want.TreeFirst)
	}
	if got := points[len(points)-len(want.TreeLast):]; !slices.Equal(got, want.TreeLast) {
		t.Errorf("last points are %v, recorded are %v", got, want.TreeLast)
	}
}

// The Clusterluck layout must match the JavaScript library, or a mixed cluster
// would disagree about the owners of keys.
func TestClusterluckGolden(t *testing.T) {
	var file struct{ Cases []recordedCase }
	recording(t, "ring_cases.json", &file)
	if len(file.Cases) != 16 {
		t.Fatalf("read %d cases, want 16", len(file.Cases))
	}
	asked := 0
	for _, c := range file.Cases {
		t.Run(c.Name, func(t *testing.T) {
			r := replayRing(t, c.Ops, c.RFactor)
			checkRecorded(t, c.Name, r, c.Result)
			q := c.Queries
			for _, q := range q.Find {
				asked++
				if got, ok := r.Owner(string(q.a)); got != q.b || !ok {
					t.Errorf("Owner(%.40q) = %q, %v, recorded is %q", q.a, got, ok, q.b)
				}
			}
			walk := func(name string, queries []recordedWalk, def int, ask func(string, int) []string) {
				for _, q := range queries {
					asked++
					n := def
					if q.count != nil {
						n = *q.count
					}
					if got := ask(string(q.from), n); !slices.Equal(got, q.ids) {
						t.Errorf("%s(%.40q, %d) = %q, recorded is %q", name, q.from, n, got, q.ids)
					}
				}
			}
			walk("AppendOwners", q.RangeNext, c.PFactor+1, func(key string, n int) []string { return r.AppendOwners(nil, key, n) })
			walk("AppendPreceding", q.RangePrev, c.PFactor+1, func(key string, n int) []string { return r.AppendPreceding(nil, key, n) })
			walk("Next", q.Next, c.PFactor, r.Next)
			walk("Prev", q.Prev, c.PFactor, r.Prev)
		})
	}
	if asked != 10_758 {
		t.Errorf("compared %d answers, want the 10,758 that are recorded", asked)
	}
}

// Point i of a node is labeled with the hash of "ID_i". The i-th unit of weight
// must add exactly that label.
func TestClusterluckPointLabels(t *testing.T) {
	var file struct {
		Vectors []struct {
			ID    string
			Index int
			Key   string
		}
	}
	recording(t, "ring_vnode_keys.json", &file)
	labels := func(id string, weight int) map[string]bool {
		m := make(map[string]bool)
		if weight == 0 {
			return m
		}
		for p := range newRing(t, clusterluckOptions, hashring.Node{ID: id, Weight: weight}).All() {
			m[p.Label] = true
		}
		return m
	}
	for _, v := range file.Vectors {
		if v.ID == "" {
			// The JavaScript library accepts an empty ID; this package rejects it.
			if _, err := hashring.New(clusterluckOptions, hashring.Node{ID: v.ID, Weight: v.Index}); !errors.Is(err, hashring.ErrID) {
				t.Errorf("ring of a node without id: error %v, want ErrID", err)
			}
			continue
		}
		without, with := labels(v.ID, v.Index-1), labels(v.ID, v.Index)
		if without[v.Key] || !with[v.Key] || len(with) != len(without)+1 {
			t.Errorf("node %.20q of weight %d has the label %s: %v, of weight %d: %v; recorded is that point %d has it",
				v.ID, v.Index-1, v.Key, without[v.Key], v.Index, with[v.Key], v.Index)
		}
	}
	if len(file.Vectors) != 48 {
		t.Errorf("read %d labels, want 48", len(file.Vectors))
	}
}

// recordedSets is a case of ring_merge_intersect.json.
type recordedSets struct {
	Name        string
	A, B        []recordedOp
	AEqualsB    bool         `json:"a_equals_b"`
	MergeAB     recordedRing `json:"merge_a_b"`
	MergeBA     recordedRing `json:"merge_b_a"`
	IntersectAB recordedRing `json:"intersect_a_b"`
	IntersectBA recordedRing `json:"intersect_b_a"`
	Commutes    bool         `json:"merge_both_ways_equal"`
}

func (c recordedSets) rings(t *testing.T) (a, b *hashring.Ring) {
	for _, ops := range [][]recordedOp{c.A, c.B} {
		for i := range ops {
			ops[i].Op = "insert"
		}
	}
	return replayRing(t, c.A, 3), replayRing(t, c.B, 3)
}

func recordedSetCases(t *testing.T) []recordedSets {
	t.Helper()
	var file struct{ Cases []recordedSets }
	recording(t, "ring_merge_intersect.json", &file)
	if len(file.Cases) != 8 {
		t.Fatalf("read %d cases, want 8", len(file.Cases))
	}
	return file.Cases
}

// The JavaScript library merges point by point. The union of a node's points is
// those of its larger weight, and the intersection those of its smaller weight, as
// in this package. The two differ only if a node has two addresses, where the
// JavaScript result depends on the order of the operands; see
// TestR3MergeKeepsNodesWhole.
func TestClusterluckGoldenSets(t *testing.T) {
	for _, c := range recordedSetCases(t) {
		if c.Name == "address_differs" {
			continue
		}
		t.Run(c.Name, func(t *testing.T) {
			a, b := c.rings(t)
			if got := a.Equal(b); got != c.AEqualsB {
				t.Errorf("a.Equal(b) = %v, recorded is %v", got, c.AEqualsB)
			}
			var results []*hashring.Ring
			for _, set := range []struct {
				name   string
				f      func(*hashring.Ring) (*hashring.Ring, error)
				with   *hashring.Ring
				record recordedRing
			}{
				{"merge_a_b", a.Merge, b, c.MergeAB},
				{"merge_b_a", b.Merge, a, c.MergeBA},
				{"intersect_a_b", a.Intersect, b, c.IntersectAB},
				{"intersect_b_a", b.Intersect, a, c.IntersectBA},
			} {
				got, err := set.f(set.with)
				if err != nil {
					t.Fatal(err)
				}
				t.Run(set.name, func(t *testing.T) { checkRecorded(t, c.Name, got, set.record) })
				results = append(results, got)
			}
			if got := results[0].Equal(results[1]); got != c.Commutes {
				t.Errorf("merges both ways are equal: %v, recorded is %v", got, c.Commutes)
			}
			if !results[2].Equal(results[3]) {
				t.Errorf("intersections both ways differ")
			}
		})
	}
}
