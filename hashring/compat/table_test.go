package compat_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/hashring/compat"
	"github.com/clusterluck/clusterluck/internal/golden"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

var _ = []compat.Picker{(*compat.Table)(nil), (*hashring.Ring)(nil), (*hashring.Snapshot)(nil)}

// numbered returns n equal nodes.
func numbered(n int) []hashring.Node {
	nodes := make([]hashring.Node, n)
	for i := range nodes {
		nodes[i].ID = fmt.Sprintf("10.0.%d.%d:25001", i/250, i%250+1)
	}
	return nodes
}

func mustTable(t testing.TB, o compat.Options, nodes ...hashring.Node) *compat.Table {
	t.Helper()
	table, err := compat.New(o, nodes...)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestNewRejectsOptionsOfOtherSchemes(t *testing.T) {
	for _, tt := range []struct {
		field   string
		options compat.Options
		users   []compat.Scheme
	}{
		{"Hash", compat.Options{Hash: compat.MD5}, []compat.Scheme{compat.Twemproxy}},
		{"Tag", compat.Options{Tag: "{}"}, []compat.Scheme{compat.Twemproxy}},
		{"Points", compat.Options{Points: 7}, []compat.Scheme{compat.Groupcache, compat.Stathat, compat.BuraksezerV0, compat.BuraksezerV1}},
		{"Partitions", compat.Options{Partitions: 7}, []compat.Scheme{compat.BuraksezerV0, compat.BuraksezerV1}},
		{"Load", compat.Options{Load: 2}, []compat.Scheme{compat.BuraksezerV0, compat.BuraksezerV1}},
		{"Hasher", compat.Options{Hasher: golden.FNV{}}, []compat.Scheme{compat.BuraksezerV0, compat.BuraksezerV1}},
		{"MinSize", compat.Options{MinSize: 7}, []compat.Scheme{compat.RingHash}},
		{"MaxSize", compat.Options{MaxSize: 2000}, []compat.Scheme{compat.RingHash}},
		{"Weighted", compat.Options{Weighted: true}, []compat.Scheme{compat.Spymemcached}},
	} {
		for _, tt.options.Scheme = range compat.Schemes() {
			_, err := compat.New(tt.options, numbered(2)...)
			if slices.Contains(tt.users, tt.options.Scheme) {
				if err != nil {
					t.Errorf("New(%+v) = %v, want no error", tt.options, err)
				}
			} else if !errors.Is(err, hashring.ErrOptions) || !strings.Contains(err.Error(), "option "+tt.field) {
				t.Errorf("New(%+v) = %v, want ErrOptions naming %s", tt.options, err, tt.field)
			}
		}
	}
}

func TestNewRejectsInvalidOptions(t *testing.T) {
	for _, o := range []compat.Options{
		{},
		{Scheme: compat.Serialx + 1},
		{Scheme: compat.BuraksezerV0, Partitions: -1},
		{Scheme: compat.BuraksezerV0, Partitions: 1<<20 + 1},
		{Scheme: compat.BuraksezerV0, Load: -1},
		{Scheme: compat.BuraksezerV0, Load: math.NaN()},
		{Scheme: compat.BuraksezerV0, Load: math.Inf(1)},
		{Scheme: compat.Twemproxy, Hash: compat.MD5 + 1},
		{Scheme: compat.Twemproxy, Tag: "{"},
		{Scheme: compat.Twemproxy, Tag: "{{}"},
		{Scheme: compat.Groupcache, Points: -1},
		{Scheme: compat.Stathat, Points: 65537},
		{Scheme: compat.RingHash, MinSize: -1},
		{Scheme: compat.RingHash, MaxSize: -1},
		{Scheme: compat.RingHash, MinSize: 4097}, // above the default maximum
		{Scheme: compat.RingHash, MaxSize: 1023}, // below the default minimum
		{Scheme: compat.RingHash, MaxSize: 8388609},
	} {
		if table, err := compat.New(o); table != nil || !errors.Is(err, hashring.ErrOptions) {
			t.Errorf("New(%+v) = %v, %v; want ErrOptions", o, table, err)
		}
	}
}

func TestNewRejectsInvalidNodes(t *testing.T) {
	type nodes = []hashring.Node
	heavy := nodes{{ID: "a", Weight: 2}}
	for _, tt := range []struct {
		name   string
		scheme compat.Scheme
		nodes  nodes
		want   error
	}{
		{"empty ID", compat.Nginx, nodes{{}}, hashring.ErrID},
		{"only the default port", compat.Libmemcached, nodes{{ID: ":11211"}}, hashring.ErrID},
		{"long ID", compat.Nginx, nodes{{ID: strings.Repeat("x", hashring.MaxIDLen+1)}}, hashring.ErrID},
		{"not UTF-8", compat.Nginx, nodes{{ID: "\xff"}}, hashring.ErrID},
		{"duplicate", compat.GoRedis, hashring.NodesOf("a", "b", "a"), hashring.ErrDuplicate},
		{"duplicate without the port", compat.Twemproxy, hashring.NodesOf("a", "a:11211"), hashring.ErrDuplicate},
		{"distinct with the port", compat.Spymemcached, hashring.NodesOf("a", "a:11211"), nil},
		{"negative weight", compat.Nginx, nodes{{ID: "a", Weight: -1}}, hashring.ErrWeight},
		{"large weight", compat.RingHash, nodes{{ID: "a", Weight: hashring.MaxWeight + 1}}, hashring.ErrWeight},
		{"largest weight", compat.RingHash, nodes{{ID: "a", Weight: hashring.MaxWeight}}, nil},
		{"weight without Weighted", compat.Spymemcached, heavy, hashring.ErrOptions},
		{"weight in groupcache", compat.Groupcache, heavy, hashring.ErrOptions},
		{"weight in stathat", compat.Stathat, heavy, hashring.ErrOptions},
		{"weight in buraksezer", compat.BuraksezerV1, heavy, hashring.ErrOptions},
		{"capacity rounded to zero", compat.BuraksezerV0, numbered(272), hashring.ErrOptions},
		{"capacity rounded up", compat.BuraksezerV1, numbered(272), nil},
		{"weight in go-redis", compat.GoRedis, heavy, hashring.ErrOptions},
	} {
		if _, err := compat.New(compat.Options{Scheme: tt.scheme}, tt.nodes...); !errors.Is(err, tt.want) {
			t.Errorf("%s: New = %v, want %v", tt.name, err, tt.want)
		}
	}
}

// A short list of nodes can describe gigabytes of points. The totals of the last two
// cases wrap around to zero in 32 bits.
func TestNewChecksLimitsBeforeAllocating(t *testing.T) {
	heaviest := func(n int) []hashring.Node {
		nodes := numbered(n)
		for i := range nodes {
			nodes[i].Weight = hashring.MaxWeight
		}
		return nodes
	}
	for _, tt := range []struct {
		options compat.Options
		nodes   []hashring.Node
		want    error
	}{
		{compat.Options{Scheme: compat.GoRedis}, make([]hashring.Node, hashring.MaxNodes+1), hashring.ErrTooManyNodes},
		{compat.Options{Scheme: compat.Nginx}, heaviest(26), hashring.ErrTooManyPoints},
		{compat.Options{Scheme: compat.Nginx}, heaviest(2048), hashring.ErrTooManyPoints},
		{compat.Options{Scheme: compat.Groupcache, Points: 1 << 16}, numbered(1 << 16), hashring.ErrTooManyPoints},
	} {
		var err error
		bytes := testenv.Allocated(func() { _, err = compat.New(tt.options, tt.nodes...) })
		if !errors.Is(err, tt.want) || bytes > 16<<20 {
			t.Errorf("%v with %d nodes: New = %v after allocating %d bytes, want %v and at most 16 MiB",
				tt.options.Scheme, len(tt.nodes), err, bytes, tt.want)
		}
	}
}

func TestEmptyTableHasNoOwner(t *testing.T) {
	tables := []*compat.Table{{}}
	for _, s := range compat.Schemes() {
		tables = append(tables, mustTable(t, compat.Options{Scheme: s}))
	}
	for i, table := range tables {
		if id, ok := table.Owner("key"); id != "" || ok || table.Len() != 0 || table.Ties() != 0 {
			t.Errorf("table %d: Owner = %q, %v; Len = %d; Ties = %d", i, id, ok, table.Len(), table.Ties())
		}
	}
}

func TestTableKeepsIDsAndLeavesNodesUnchanged(t *testing.T) {
	for _, s := range compat.Schemes() {
		nodes := hashring.NodesOf("b:11211", "a:11211")
		table := mustTable(t, compat.Options{Scheme: s}, nodes...)
		if !slices.Equal(nodes, hashring.NodesOf("b:11211", "a:11211")) {
			t.Errorf("%v: New changed its argument to %v", s, nodes)
		}
		clear(nodes)
		if id, _ := table.Owner("key"); id != "a:11211" && id != "b:11211" || table.Len() != 2 {
			t.Errorf("%v: Owner = %q and Len = %d, want one of the 2 IDs as given", s, id, table.Len())
		}
	}
}

func TestLookupsDoNotAllocate(t *testing.T) {
	options := []compat.Options{{Scheme: compat.Twemproxy, Hash: compat.MD5, Tag: "{}"}}
	for _, s := range compat.Schemes() {
		options = append(options, compat.Options{Scheme: s})
	}
	keys := []string{"", "a", "{tag}:key", strings.Repeat("k", 250), strings.Repeat("k", 5000)}
	for _, o := range options {
		table := mustTable(t, o, numbered(10)...)
		allocs := testing.AllocsPerRun(10, func() {
			for _, key := range keys {
				table.Owner(key)
				compat.Shards{Picker: table}.Get(key)
			}
		})
		if allocs != 0 {
			t.Errorf("%+v: lookups allocate %v times, want 0", o, allocs)
		}
	}
}

func TestTiesCountsSharedPositions(t *testing.T) {
	ketama := hashring.NodesOf("127.0.0.50:25001", "127.0.1.130:25001")
	for _, tt := range []struct {
		name    string
		options compat.Options
		nodes   []hashring.Node
		want    int
	}{
		{"ketama pair", compat.Options{Scheme: compat.Libmemcached}, ketama, 1},
		{"ketama pair, later wins", compat.Options{Scheme: compat.Spymemcached}, ketama, 1},
		{"ketama pair, other points", compat.Options{Scheme: compat.RingHash}, ketama, 0},
		{"rendezvous", compat.Options{Scheme: compat.GoRedis}, ketama, 0},
		// Points 11, 21, 31 and 41 of "1" have the labels of points 1 to 4 of "11".
		{"equal labels", compat.Options{Scheme: compat.Groupcache}, hashring.NodesOf("1", "11"), 4},
		// All have an empty port and the same host, so all of their points are equal.
		{"three nodes count once", compat.Options{Scheme: compat.Nginx}, hashring.NodesOf("a", "unix:a", "a:"), 160},
	} {
		if got := mustTable(t, tt.options, tt.nodes...).Ties(); got != tt.want {
			t.Errorf("%s: Ties = %d, want %d", tt.name, got, tt.want)
		}
	}
}

// Where the real program leaves the winner of a tie unspecified, no golden file can
// pin it.
func TestEarlierNodeWinsUnspecifiedTies(t *testing.T) {
	for _, ids := range [][]string{{"a", "unix:a"}, {"unix:a", "a"}} {
		if id, _ := mustTable(t, compat.Options{Scheme: compat.Nginx}, hashring.NodesOf(ids...)...).Owner("key"); id != ids[0] {
			t.Errorf("nginx with %q: Owner = %q, want the first", ids, id)
		}
	}
}

// countMoves returns the fraction of keys that change owner and satisfy counts.
func countMoves(a, b compat.Picker, counts func(from, to string) bool) float64 {
	const keys = 20_000
	n := 0
	for i := range keys {
		key := fmt.Sprint("user:", i)
		from, _ := a.Owner(key)
		if to, _ := b.Owner(key); from != to && counts(from, to) {
			n++
		}
	}
	return float64(n) / keys
}

// The real programs move about 2% and 6% of the keys here. The bounds allow for
// other names and keys.
func TestGrowthMovesKeysBetweenOldNodes(t *testing.T) {
	for _, tt := range []struct {
		scheme    compat.Scheme
		n         int
		low, high float64
	}{
		{compat.Libmemcached, 24, 0.01, 0.04},
		{compat.Libmemcached, 23, 0, 0},
		{compat.Spymemcached, 24, 0, 0},
		{compat.RingHash, 10, 0.04, 0.10},
	} {
		o, nodes := compat.Options{Scheme: tt.scheme}, numbered(tt.n+1)
		got := countMoves(mustTable(t, o, nodes[:tt.n]...), mustTable(t, o, nodes...), func(_, to string) bool { return to != nodes[tt.n].ID })
		if got < tt.low || got > tt.high {
			t.Errorf("%v, %d to %d nodes: %v of the keys move between old nodes, want %v to %v", tt.scheme, tt.n, tt.n+1, got, tt.low, tt.high)
		}
	}
}
