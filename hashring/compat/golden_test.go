package compat_test

import (
	"embed"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
	"github.com/clusterluck/clusterluck/internal/golden"
)

// goldenFiles were recorded from the real programs by bench/cmd/record. If a
// Table disagrees with them, the Table is wrong.
//
//go:embed testdata/*.json
var goldenFiles embed.FS

func TestGolden(t *testing.T) {
	keys := map[bool][]string{false: golden.Keys(false), true: golden.Keys(true)}
	for _, scheme := range compat.Schemes() {
		f := readGolden(t, scheme)
		for _, c := range f.Cases {
			t.Run(scheme.String()+"/"+c.Name, func(t *testing.T) {
				owner := goldenOwner(t, goldenTable(t, scheme, c), c)
				for key, want := range c.Owners {
					if got := owner(key); got != want {
						t.Errorf("key %q is on node %d, but %s %s chose node %d", key, got, f.Program, f.Version, want)
					}
				}
				owners := make([]int, golden.KeyCount)
				for i, key := range keys[c.ASCII] {
					owners[i] = owner(key)
				}
				if got := golden.Digest(owners); got != c.Digest {
					t.Errorf("the owners have digest %s, but those of %s %s have %s", got, f.Program, f.Version, c.Digest)
				}
			})
		}
	}
}

// A case named "tie" tests the rule only if some key falls on the shared point.
func TestGoldenTiesDecideKeys(t *testing.T) {
	keys := golden.Keys(false)
	for _, scheme := range compat.Schemes() {
		switch scheme {
		case compat.RingHash, compat.GoRedis, compat.BuraksezerV1, compat.Serialx:
			continue // no two names are known to collide in 64 bits
		case compat.Twemproxy:
			continue // the order does not matter; it shares its pair with Libmemcached
		}
		decides := func(c golden.Case) bool {
			if !strings.HasSuffix(c.Name, "tie") {
				return false
			}
			forward := goldenTable(t, scheme, c)
			c.Nodes = []string{c.Nodes[1], c.Nodes[0]}
			reversed := goldenTable(t, scheme, c)
			return slices.ContainsFunc(keys, func(key string) bool {
				a, _ := forward.Owner(key)
				b, _ := reversed.Owner(key)
				return a != b
			})
		}
		if !slices.ContainsFunc(readGolden(t, scheme).Cases, decides) {
			t.Errorf("%v: no recorded key depends on a tie", scheme)
		}
	}
}

func readGolden(t *testing.T, scheme compat.Scheme) (f golden.File) {
	t.Helper()
	data, err := goldenFiles.ReadFile("testdata/" + scheme.String() + ".json")
	if err == nil {
		err = json.Unmarshal(data, &f)
	}
	if err != nil || len(f.Cases) == 0 {
		t.Fatalf("%v: read %d cases: %v", scheme, len(f.Cases), err)
	}
	return f
}

func goldenTable(t *testing.T, scheme compat.Scheme, c golden.Case) *compat.Table {
	t.Helper()
	o := compat.Options{Scheme: scheme, Tag: c.Tag, Points: c.Points, MinSize: c.MinSize, MaxSize: c.MaxSize, Weighted: c.Weighted}
	o.Partitions, o.Load = c.Partitions, c.Load
	if c.FNV {
		o.Hasher = golden.FNV{}
	}
	if c.Hash != "" {
		if err := o.Hash.UnmarshalText([]byte(c.Hash)); err != nil {
			t.Fatal(err)
		}
	}
	nodes := make([]hashring.Node, len(c.Nodes))
	for i, id := range c.Nodes {
		nodes[i] = hashring.Node{ID: id, Weight: c.Weight(i)}
	}
	table, err := compat.New(o, nodes...)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// goldenOwner returns a function that gives a key's owner as an index into c.Nodes, or -1.
func goldenOwner(t *testing.T, table *compat.Table, c golden.Case) func(key string) int {
	return func(key string) int {
		id, ok := table.Owner(key)
		if c.Down != nil {
			id, ok = firstUp(table, key, func(id string) bool { return c.Failed(slices.Index(c.Nodes, id)) })
		}
		i := slices.Index(c.Nodes, id)
		if ok != (i >= 0) {
			t.Fatalf("Owner(%q) = %q, %v", key, id, ok)
		}
		return i
	}
}
