package main

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
	"github.com/clusterluck/clusterluck/hashring"
)

func TestRunMeasuresTheNodesOfATopology(t *testing.T) {
	workFolder(t)
	writeFiles(t, map[string]string{
		"own.json":   `{"options": {"points": 7, "probes": 1}, "nodes": [{"id": "x", "zone": "eu"}, {"id": "y", "weight": 3, "zone": "us"}]}`,
		"other.json": `{"options": {"points": 7, "probes": 1}, "nodes": [{"id": "v", "zone": "eu"}, {"id": "w", "weight": 3, "zone": "us"}]}`,
	})
	ring, err := hashring.New(hashring.Options{Points: 7}, hashring.Node{ID: "x"}, hashring.Node{ID: "y", Weight: 3})
	if err != nil {
		t.Fatal(err)
	}
	loads := make(map[string]float64)
	for i := range 1000 {
		id, _ := ring.Owner("key-" + strconv.Itoa(i))
		loads[id]++
	}
	peak := max(loads["x"]/250, loads["y"]/750)

	t.Setenv("RINGBENCH_RUN_NODES", "50") // the command line takes precedence
	const line = "run --algo ring --only balance --keys seq:n=1000 "
	expect(t, 0, line+"--topology own.json -o a.json")
	f, err := result.Load("a.json")
	if err != nil {
		t.Fatal(err)
	}
	row := f.Rows[slices.IndexFunc(f.Rows, func(r result.Row) bool { return r.Metric == "peak" })]
	if math.Abs(row.Value-peak) > 1e-9 || row.Nodes != 2 || row.Points != 7 || f.Settings.Zones != 2 {
		t.Errorf("got %+v with %+v, want the peak %v of 2 nodes in 2 zones", row, f.Settings, peak)
	}
	expect(t, 0, line+"--topology other.json -o b.json")
	if stdout, stderr := expect(t, 0, "compare a.json b.json --verbose"); !strings.Contains(stdout+stderr, "different nodes") {
		t.Errorf("compare judges different topologies:\n%s%s", stdout, stderr)
	}
	expect(t, 2, line+"--topology own.json --nodes 3")
	expect(t, 2, line+"--topology own.json -o own.json")
}

func TestTuneTopologyMatchesEquivalentFlags(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	workFolder(t)
	writeFiles(t, map[string]string{"nodes": "node-1\nnode-2 4\nnode-3\n"})
	const line = "tune --peak 1.3 --keys seq:n=2000 --probes 1 --max-points 256 --time 1ms --patience 0s --output json "
	search := func(args string) string {
		stdout, _ := expect(t, 0, line+args)
		found, _, _ := strings.Cut(stdout, `"lookup_ns"`)
		return found
	}
	if got, want := search("--topology nodes"), search("--nodes 3 --weights 1,4"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	writeFiles(t, map[string]string{"more": "node-1\nnode-2 4\nnode-3\nnode-4\n"})
	expect(t, 0, "plan --from more --to more --partitions 60 --rf 1 --drain node-4 --write drained.json")
	if got, want := search("--topology drained.json"), search("--topology nodes"); got != want {
		t.Errorf("with a drained node, got\n%s\nwant\n%s", got, want)
	}
}
