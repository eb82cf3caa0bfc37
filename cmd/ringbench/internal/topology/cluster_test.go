package topology_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/memory"
	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/topology"
	"github.com/clusterluck/clusterluck/hashring"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

const statusTable = `NODE  STATE  WEIGHT   OWNS     RTT  QUEUE  LAST SEEN  ADDRESS         POOLS
a     alive       3  49.3%       -      0  this node  127.0.0.1:7001  cache, mail
b     alive       3  50.7%  2.2 ms      0  now        127.0.0.1:7002  -
`

func TestZonesAreReadOrReportedAsUnknown(t *testing.T) {
	const unknown = "?"
	for _, tt := range []struct{ name, text, want string }{
		{"members", "NODE  STATE  WEIGHT  ZONE  ADDRESS\na  alive  3  east  x:1\nb  alive  3  -  y:1\n", "east,"},
		{"members without zones", "NODE  STATE  WEIGHT  ZONE  ADDRESS\na  alive  3  -  x:1\n", ""},
		{"members as JSON", `[{"id":"a","addr":"x:1","status":"alive","weight":3}]`, ""},
		{"ring", "NODE  WEIGHT  POINTS  OWNS  FAIR  ZONE\na  3  162  100%  100%  east\n", "east"},
		{"status", statusTable, unknown},
		{"status as JSON", `{"agree":true,"members":[{"id":"a","weight":3}]}`, unknown},
		{"status with a zone", `{"agree":true,"members":[{"id":"a","weight":3,"zone":"east"}]}`, "east"},
		{"check", "NODE  RING  MEMBERS\na  1f  1\n", unknown},
		{
			"check as JSON, with a member that did not reply",
			`{"agree":true,"nodes":[{"id":"a","weight":3,"Listed":null},
				{"id":"b","weight":3,"Listed":[{"id":"a","zone":"east"},{"id":"b","zone":"west"}]}]}`,
			"east,west",
		},
		{"check as JSON, without zones", `{"agree":true,"nodes":[{"id":"a","weight":3,"Listed":[{"id":"a"}]}]}`, ""},
		{"inspect", inspect(t, hashring.Options{}, hashring.Node{ID: "a"}), unknown},
		{"nodes", "NODE  HOST  PORT\na     x     7001\n", unknown},
		{"nodes as JSON", `{"ok":true,"data":[{"id":"a","host":"x","port":1}]}`, unknown},
		{"weights", "NODE  WEIGHT\na          3\n", unknown},
		{"weights as JSON", `{"ok":true,"data":{"a":3}}`, unknown},
		{"nginx", "upstream u {\n  server a:80;\n}\n", unknown},
		{"twemproxy", "10.0.0.1:11211:1\n10.0.0.2:11211:1\n", unknown},
		{"a list", "a\nb\n", ","},
	} {
		top := parse(t, tt.text)
		var zones []string
		for _, n := range top.Nodes {
			zones = append(zones, n.Zone)
		}
		got := strings.Join(zones, ",")
		if top.ZonesUnknown {
			got = unknown
		}
		if got != tt.want {
			t.Errorf("%s: got the zones %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestStatusIsReadAmongNotesAndOtherTables(t *testing.T) {
	const sentence = "ring \"ring\": all 2 members agree\n"
	const pools = "POOL   MEMBERS  DRAINING\ncache  a        -\nmail   none     -\n"
	want := []hashring.Node{{ID: "a", Weight: 3}, {ID: "b", Weight: 3}}
	for name, text := range map[string]string{
		"a table below":            sentence + "\n" + statusTable + "\n" + pools,
		"no-break spaces":          strings.ReplaceAll(statusTable, " ", "\u00a0") + "\nPOOL  MEMBER    OWNS\nmail  a       100.0%\n",
		"notes below":              sentence + "\n" + statusTable + "pool mail has no member\n\npools: cache (1)\n",
		"notes above":              sentence + "pool mail has no member\npool cache has 1 member\n\n" + statusTable,
		"odd names of pools":       strings.Replace(statusTable, "cache, mail", "#chan, two  spaces", 1),
		"empty lines between rows": strings.ReplaceAll(statusTable, "\n", "\n\n"),
		"JSON": `{"agree":true,"pools":[{"name":"cache","members":["a"]}],"pools_without_member":["mail"],
			"members":[{"id":"a","weight":3,"pools":["cache"]},{"id":"b","weight":3}]}`,
	} {
		if got := parse(t, text).Nodes; !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}

	for name, text := range map[string]string{
		"a truncated row": statusTable + "c     alive       3\n",
		"two outputs":     statusTable + "\n" + sentence + "\n" + statusTable,
	} {
		if top, err := topology.Parse("status", []byte(text)); err == nil {
			t.Errorf("%s: got %v, want an error", name, top.Nodes)
		}
	}
}

// A cluster with other points than the default prints a column after the free text of POOLS.
func TestStatusIsReadWithPoolsAndALayout(t *testing.T) {
	for _, pools := range []string{"cache, mail", "#chan", "two  spaces", "v1/7  #chan"} {
		top := parse(t, "NODE  STATE  WEIGHT  OWNS  POOLS  LAYOUT\n"+
			"a  alive  3  50%  -  v1/100 # a comment\n"+
			"b  alive  3  50%  "+pools+"  v1/100\n")
		if len(top.Nodes) != 2 || top.Options.Points != 100 {
			t.Errorf("pools %q: got %v with %d points, want two nodes with 100", pools, top.Nodes, top.Options.Points)
		}
	}
}

func TestBinaryRing(t *testing.T) {
	// The second ring exceeds the first limit that the reader tries.
	for _, points := range []int{40, 1 << 16} {
		nodes := []hashring.Node{{ID: "a\r\n", Weight: 3, Zone: "east"}, {ID: "b", Weight: 2, Meta: "\x00\xff"}}
		ring := testenv.Must(hashring.New(hashring.Options{Points: points, Probes: 2}, nodes...))
		data := testenv.Must(ring.MarshalBinary())
		if top := parse(t, string(data)); !slices.Equal(top.Nodes, nodes) || top.Options != ring.Options() || !top.Stated.Probes {
			t.Errorf("got %v with %v, want %v with %v", top.Nodes, top.Options, nodes, ring.Options())
		}
		if _, err := topology.Parse("ring.bin", data[:len(data)-1]); !errors.Is(err, hashring.ErrEncoding) {
			t.Errorf("a truncated ring gives %v, want ErrEncoding", err)
		}
	}

	// One node of weight 65,536 with 1,024 points. The size is checked before the fingerprint.
	huge := "CLHR\x01\x00\x80\x08\x01" + strings.Repeat("f", 16) + "\x01\x01a\x80\x80\x04\x00\x00"
	if _, err := topology.Parse("ring.bin", []byte(huge)); !errors.Is(err, hashring.ErrTooManyPoints) && !errors.Is(err, memory.ErrLimit) {
		t.Errorf("a huge ring gives %v, want an error about its size", err)
	}
	if got := parse(t, "CLHR-1\nCLHR-2\n").Nodes; len(got) != 2 {
		t.Errorf("a list of IDs that start with the magic gives %v", got)
	}
}
