package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/bench/internal/flood"
	"github.com/clusterluck/clusterluck/bench/internal/nodehost"
	"github.com/clusterluck/clusterluck/bench/internal/pair"
	"github.com/clusterluck/clusterluck/bench/internal/report"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// The test binary also serves as the helper process of a benchmark.
func TestMain(m *testing.M) {
	if serve := server(os.Args[1:]); serve != nil {
		if err := serve(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	testenv.Main(m)
}

func command(args ...string) (code int, stdout, stderr string) {
	var out, err bytes.Buffer
	code = run(args, &out, &err)
	return code, out.String(), err.String()
}

func TestBadUsageIsStatus2AndMeasuresNothing(t *testing.T) {
	tests := []struct {
		name string
		args []string
		says string
	}{
		{"unknown flag", []string{"-fast"}, "fast"},
		{"unknown group", []string{"-only", "ring,rong"}, `"rong"`},
		{"unknown table", []string{"-only", "ring.drain"}, `"ring.drain"`},
		{"no rounds", []string{"-count", "0"}, "-count 0"},
		{"bad expression", []string{"-run", "("}, "-run"},
		{"an argument", []string{"ring"}, `"ring"`},
		{"half a document", []string{"-quick", "-md", "x.md"}, "-md"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			code, stdout, stderr := command(tt.args...)
			if code != exitUsage || stdout != "" || !strings.Contains(stderr, tt.says) {
				t.Errorf("status %d, stdout %q, stderr %q, want 2, nothing, and a word about %s", code, stdout, stderr, tt.says)
			}
		})
	}
}

// The overview and each group's page must show commands that compare accepts.
func TestPageCommandsAreValid(t *testing.T) {
	files := []string{"benchmarks.md"}
	for _, name := range names(groups()) {
		files = append(files, "benchmarks/"+name+".md")
	}
	call := regexp.MustCompile("go -C bench run ./cmd/compare([^#`\n]*)")
	for _, file := range files {
		page, err := os.ReadFile("../../../docs/" + file)
		if err != nil {
			t.Fatal(err)
		}
		calls := call.FindAllStringSubmatch(string(page), -1)
		if len(calls) == 0 {
			t.Errorf("%s shows no command", file)
		}
		for _, c := range calls {
			if _, err := parse(strings.Fields(c[1]), io.Discard); err != nil {
				t.Errorf("%s: %s: %v", file, c[0], err)
			}
		}
	}
}

func TestNodesAddsTheGrowthBenchmark(t *testing.T) {
	if _, stdout, _ := command("-list", "-only", "membership", "-nodes", "512"); !strings.Contains(stdout, "growth, 512 nodes") {
		t.Errorf("the list lacks the growth of 512 nodes:\n%s", stdout)
	}
	for _, args := range [][]string{{"-nodes", "3"}, {"-joins", "0"}, {"-joins", "NaN"}} {
		if code, _, _ := command(args...); code != exitUsage {
			t.Errorf("%q: status %d, want %d", args, code, exitUsage)
		}
	}
}

func TestOnlySelectsATable(t *testing.T) {
	_, stdout, _ := command("-list", "-only", "entity.drain")
	if !strings.HasPrefix(stdout, "entity.drain: ") || strings.Count(stdout, "\n") != 1 {
		t.Errorf("got the list\n%s\nwant only the drain", stdout)
	}
}

func TestListNamesEveryGoal(t *testing.T) {
	code, stdout, _ := command("-list")
	if code != 0 {
		t.Fatalf("status %d, want 0", code)
	}
	for _, want := range []string{
		"ring: owner, 10 nodes: alternative/ours >= 4x; ours/lower bound <= 1.6x\n",
		"ring: owner, 100 nodes: alternative/ours >= 7x; ours/lower bound <= 1.6x\n",
		"ring: owner, 1000 nodes: alternative/ours >= 12x; ours/lower bound <= 1.6x\n",
		"ring: owner, 10,000 nodes: alternative/ours >= 6x; ours/lower bound <= 1.6x\n",
		"ring: top 3, 10 nodes: alternative/ours >= 6x",
		"ring: top 3, 100 nodes: alternative/ours >= 6x",
		"ring: top 3, 1000 nodes: alternative/ours >= 10x",
		"ring: top 3, 10,000 nodes: alternative/ours >= 3x",
		"ring: bulk build, 1000 nodes: alternative/ours >= 10x",
		"ring: build, alternatives node by node, 1000 nodes: alternative/ours >= 2000x",
		"ring: add one node of 1000: alternative/ours >= 80x",
		"ring: remove one node of 1000: alternative/ours >= 30x",
		"ring: memory per node, 1000 nodes: ours <= 2400 B; hot part <= 7 B per point",
		"ring: bounded load, acquire + release, 100 nodes: ours/Owner <= 3x",
		"ring: owner, 2 goroutines, 100 nodes: alternative/ours >= 6x",
		"ring: owner with a concurrent writer, 100 nodes: ours/serial <= 1.1x",
		"ring: max/mean load, 1000 nodes, 2 probes: ours <= 1.17",
		"ring: decode and first lookup, 1000 nodes: ours/bulk build <= 1.1x",
		"ring.variants: Rendezvous, 10 nodes: alternative/ours >= 1.2x\n",
		"ring.replicas: 3 replicas by Rendezvous, 1000 nodes: alternative/ours >= 1.2x\n",
		"ring.variants: batch of 256, per key, 10,000 nodes: alternative/ours >= 2.8x if the ring exceeds the processor's cache, otherwise alternative/ours >= 1x\n",
		"ring: Maglev, 100 nodes: none\n",
		"ring.variants: 3 replicas in 3 zones, 100 nodes: ours/AppendOwners for the visited nodes <= 1.1x\n",
		"ring.variants: 5 replicas in 3 zones, 100 nodes: ours/AppendOwners for the visited nodes <= 1.6x\n",
		"clock: clone and one write, 1000 entries, over the lower bound: ours/lower bound <= 7x\n",
		"clock: compare, one more actor, 10 entries: alternative/ours >= 1.6x\n",
		"clock: compare, one more actor, 100 entries: alternative/ours >= 1.6x\n",
		"clock: decode, compare, merge and encode, 64 sets of actors, 100 entries: alternative/ours >= 1.1x\n",
		"clock: decode, UnmarshalBinary, 10 entries: alternative/ours >= 1.5x\n",
		"clock: decode, cold, 10 entries: none\n",
		"ring: allocations per lookup: ours <= 0",
		"clock: compare, equal, 1000 entries: alternative/ours >= 2.2x\n",
		"clock: clone, 1000 entries: alternative/ours >= 1000x\n",
		"clock: encoded size per entry, 1000 entries: ours <= 27 B\n",
		"transport: local: call: ours/channel <= 1.7x;",
		"inline server, call: ours/channel <= 1x;",
		"transport: call, 1 outstanding: p50: alternative/ours >= 1.1x; inline server, p50: alternative/ours >= 1.4x; p50: ours/lower bound <= 1.8x\n",
		"transport: calls, 64 outstanding: ours/alternative >= 2x\n",
		"transport: calls, 1024 outstanding: ours/alternative >= 2.8x",
		"transport: calls with a seven-field struct: ours/alternative >= 1.6x",
		"transport: one way, 64 B: ours/alternative >= 2.5x",
		"transport: one way, 1 KiB: ours/alternative >= 1x",
		"transport: one way, 64 KiB: ours/alternative >= 1.15x; borrowing handler, ours/alternative >= 1.5x;",
		"transport: call during a 64 MiB transfer: p99: ours/idle <= 6x; throughput: ours/alternative >= 1x; slowest round: ours >= 450 MB/s\n",
		"transport: memory per idle connection, both ends: ours <= 25 kB\n",
		"durable.memory: memory mode: ours/Update <= 1.45x\n",
		"durable: keys 10000, callers 1: ours/alternative >= 0.4x\n",
		"durable.sparse: dormant, keys 10000, callers 1: ours/alternative >= 0.45x\n",
		"durable: views, keys 10000, callers 64: ours/alternative >= 0.65x\n",
		"durable.reads: Get, keys 10000, callers 1: ours/alternative >= 0.55x\n",
		"durable.reads: Get, keys 10000, callers 64: ours/alternative >= 2x\n",
		"durable.reads: Get, 1 ms delay, keys 10000, callers 1: ours/alternative >= 0.9x\n",
		"durable.reads: Get, dormant, keys 10000, callers 64: ours/alternative >= 1.8x\n",
		"durable.reads: Get, pages of 50, keys 10000, callers 1: ours/alternative >= 0.15x\n",
		"durable: 8 KiB states, keys 10000, callers 64: ours/alternative >= 1.1x\n",
		"durable: messages, keys 10000, callers 64: ours/alternative >= 0.8x\n",
		"durable.sparse: calls between nodes for a dormant key: ours <= 1\n",
		"durable.sparse: statements for a dormant key: ours <= 1\n",
		"durable.sql: unchanged document, keys 10000, callers 64: ours/alternative >= 0.95x\n",
		"durable.sql: changing document, keys 10000, callers 64: ours/alternative >= 0.6x\n",
		"durable.sql: enqueued message, slowest start: ours <= 600 ms\n",
		"durable.jobs: 50 ms jobs, 96 at a time, hosts 12: rate: ours/River >= 0.85x; rows read: ours <= 6\n",
		"durable.requests: 100000 request IDs each, keys 1, callers 1: rate: ours/SQL >= 0.3x; WAL: ours <= 2 kB\n",
		"durable.heap: heap per active entity: ours <= 12 kB\n",
		"durable: idle statements per node, 11 kinds: ours <= 3 /s, and 1.1 /s for the backlogs\n",
		"durable: alarm of a dormant key, worst lateness: ours <= 100 ms\n",
		"transport: call under 1000 wrong cookies per second: p99: ours/idle <= 2x; answered: ours <= 0; memory: ours <= 64 MiB\n",
		"transport: call with 5000 idle sockets: p99: ours/idle <= 2x; open after 6 s: ours <= 0; memory: ours <= 64 MiB\n",
		"membership: join, 8 nodes: all at once: ours/memberlist <= 0.25x, slowest/median <= 2x; one: ours <= 30 ms; leave: ours <= 30 ms\n",
		"membership.idle: idle, 128 nodes: CPU: ours/memberlist <= 0.75x; garbage: ours/memberlist <= 0.01x; payload: ours/memberlist <= 1.4x; memory: ours/memberlist <= 1x\n",
		"membership: failure detection: process killed: slowest <= 250 ms, memberlist/ours >= 40x; unresponsive node: ours/memberlist <= 0.6x\n",
		"membership.links: first calls to 8 members: median: ours <= 10 ms\n",
		"membership: broadcasts: median: ours <= 50 ms; of 100 that reach all: ours = 100\n",
		"membership: packet loss: false positives at 25 %: ours <= 0; payload: ours/memberlist <= 0.85x; broadcasts of 100 that reach all at 30 %: ours = 100\n",
		"membership: stalls: false positives: ours/memberlist <= 0.1x; at healthy nodes: ours <= 0\n",
		"membership: partition: from the first connection until convergence: ours <= 2 s\n",
	} {
		if !strings.Contains(stdout, want) {
			t.Errorf("the list lacks %q:\n%s", want, stdout)
		}
	}
}

// The exit status must agree with the rows' statuses, whichever goals this machine meets.
func TestExitStatusMatchesTheRows(t *testing.T) {
	code, stdout, stderr := command("-only", "ring", "-quick", "-count", "1", "-json", "-run", "^(owner|top 3), 10 nodes")
	var r struct {
		Rows []struct {
			Group, Work, Status string
			Ours                *float64
			Peers               []struct{ Name string }
		}
	}
	if err := json.Unmarshal([]byte(stdout), &r); err != nil {
		t.Fatalf("stdout is no JSON: %v\n%s\n%s", err, stdout, stderr)
	}
	want := 0
	for _, row := range r.Rows {
		if row.Group != "ring" || row.Ours == nil || *row.Ours <= 0 {
			t.Errorf("row %+v has no value of ours", row)
		}
		if row.Status == "failed" {
			want = exitFloor
		}
	}
	if len(r.Rows) != 3 || len(r.Rows[0].Peers) < 15 {
		t.Errorf("%d rows, want 3, the first with all contenders", len(r.Rows))
	}
	if code != want {
		t.Errorf("status %d, want %d", code, want)
	}
}

// Only the exact internal command lines select a helper process.
func TestOnlyInternalFlagsSelectAServer(t *testing.T) {
	for _, args := range [][]string{{pair.Flag, "nats"}, {flood.Flag}, {nodehost.Flag, "memberlist"}} {
		if server(args) == nil {
			t.Errorf("%q does not serve", args)
		}
	}
	for _, args := range [][]string{nil, {"-list"}, {pair.Flag}, {flood.Flag, "x"}, {nodehost.Flag}, {"-only", "transport"}} {
		if server(args) != nil {
			t.Errorf("%q serves", args)
		}
	}
}

// A benchmark between two processes must produce a value for every contender.
func TestTransportIsMeasuredInTwoProcesses(t *testing.T) {
	code, stdout, stderr := command("-only", "transport", "-quick", "-json", "-run", "^calls, 64")
	var r struct {
		Rows []struct {
			Work   string
			Ours   *float64
			Ratios []float64
			Peers  []struct {
				Name, Note string
				Value      *float64
			}
		}
	}
	if err := json.Unmarshal([]byte(stdout), &r); err != nil {
		t.Fatalf("status %d, stdout is no JSON: %v\n%s\n%s", code, err, stdout, stderr)
	}
	if len(r.Rows) != 2 || r.Rows[0].Ours == nil || len(r.Rows[0].Ratios) != 1 {
		t.Fatalf("%d rows, want one with a value of ours and one ratio, and one of CPU; stderr:\n%s", len(r.Rows), stderr)
	}
	for _, p := range r.Rows[0].Peers {
		if p.Value == nil && p.Name != "erlang" || p.Value != nil && *p.Value <= 0 {
			t.Errorf("%s has no rate: %s", p.Name, p.Note)
		}
	}
}

// The flood benchmarks use a third process, and must produce values too.
func TestFloodsAreMeasuredFromAThirdProcess(t *testing.T) {
	code, stdout, stderr := command("-only", "transport", "-quick", "-json", "-run", "wrong cookies|idle sockets")
	var r struct {
		Rows []struct {
			Work, Note string
			Ours       *float64
		}
	}
	if err := json.Unmarshal([]byte(stdout), &r); err != nil {
		t.Fatalf("status %d, stdout is no JSON: %v\n%s\n%s", code, err, stdout, stderr)
	}
	if len(r.Rows) != 11 {
		t.Errorf("%d rows, want 11", len(r.Rows))
	}
	for _, row := range r.Rows {
		if row.Ours == nil && !strings.Contains(row.Note, "does not report") {
			t.Errorf("%s: no value; %s", row.Work, row.Note)
		}
	}
}

// Clusters run in child processes, and each row must list both systems.
func TestClustersAreMeasuredSideBySide(t *testing.T) {
	code, stdout, stderr := command("-only", "membership", "-quick", "-json", "-run", "^(idle|broadcasts)")
	var r struct {
		Rows []struct {
			Work, Note string
			Ours       *float64
			Peers      []struct {
				Name  string
				Value *float64
			}
		}
	}
	if err := json.Unmarshal([]byte(stdout), &r); err != nil {
		t.Fatalf("status %d, stdout is no JSON: %v\n%s\n%s", code, err, stdout, stderr)
	}
	if len(r.Rows) != 8 {
		t.Errorf("%d rows, want 8; stderr:\n%s", len(r.Rows), stderr)
	}
	for _, row := range r.Rows {
		if row.Ours == nil || len(row.Peers) != 2 {
			t.Errorf("%s: no value of ours, or not two contenders; %s", row.Work, row.Note)
		}
	}
}

// An unwritable output file must be rejected before any benchmark runs.
func TestUnwritableDocumentIsRefusedFirst(t *testing.T) {
	code, stdout, stderr := command("-md", filepath.Join(t.TempDir(), "no", "such", "folder.md"))
	if code != exitFailed || stdout != "" || strings.Contains(stderr, "building") || !strings.Contains(stderr, "folder.md") {
		t.Errorf("status %d, stdout %q, stderr %q, want 1 and nothing measured", code, stdout, stderr)
	}
}

// A failed benchmark must neither leave a partial table, nor discard the other tables of a long run.
func TestFailureOmitsOnlyItsTable(t *testing.T) {
	errBroken := errors.New("broken")
	work := func(name, table string, err error) report.Work {
		run := func() ([]report.Row, error) { return []report.Row{report.NewRow(name, "")}, err }
		return report.Work{Name: name, Table: table, Run: run}
	}
	group := report.Group{Name: "g", Works: func(report.Env) []report.Work {
		return []report.Work{work("first half", "a", nil), work("second half", "a", errBroken), work("whole", "b", nil)}
	}}
	c := config{groups: []report.Group{group}, match: regexp.MustCompile(""), md: filepath.Join(t.TempDir(), "g.md")}
	var stdout strings.Builder
	if _, err := c.compare(&stdout, io.Discard); !errors.Is(err, errBroken) {
		t.Errorf("got error %v, want %v", err, errBroken)
	}
	if doc, _ := readDoc(c.md); !strings.Contains(doc, "| whole |") || strings.Contains(doc, "half") {
		t.Errorf("got the document\n%s\nwant only the complete table", doc)
	}
	if !strings.Contains(stdout.String(), "first half") {
		t.Errorf("the output lacks a measured row:\n%s", &stdout)
	}
}
