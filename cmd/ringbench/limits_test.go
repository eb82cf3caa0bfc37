package main

import (
	"fmt"
	"strings"
	"testing"
)

// repeated returns format applied to the numbers 1 to n.
func repeated(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1)
	}
	return b.String()
}

func TestWorkThatWouldTakeHoursIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{"nodes": repeated("n%d\n", 10_000)})
	for _, tt := range []struct {
		code       int
		line, want string
	}{
		{2, "replay --topology nodes --trace seq:n=1e4 --window 1 --csv", "use a larger --window"},
		{2, "run --algo rendezvous --nodes 100001 --keys seq:n=9 --only memory", "limit of 100000 nodes"},
		{2, "tune --nodes 30 --weights 60000 --peak 1.1", "limit of 1500000"},
		{8, "tune --nodes 30 --weights 60000 --peak 1.1 --keys seq:n=1", "A key cannot be split"},
		{8, "tune --nodes 1e5 --peak 1.1 --keys seq:n=1000", "A key cannot be split"},
	} {
		if stdout, stderr := expect(t, tt.code, tt.line); !strings.Contains(strings.Join(strings.Fields(stdout+stderr), " "), tt.want) {
			t.Errorf("%s: want %q in:\n%s%s", tt.line, tt.want, stdout, stderr)
		}
	}
}

// ringCommands are the command lines that build the ring of the file "nodes".
var ringCommands = []string{
	"plan --from nodes --to nodes",
	"plan --from nodes --from-scheme twemproxy --to nodes --keys seq:n=99",
	"replay --topology nodes --trace seq:n=99",
	"verify --write golden --topology nodes --keys seq:n=99",
	"run --topology nodes --algo ring --only memory --keys seq:n=99",
}

func TestSelectedWeightsAreDividedForALargeRing(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{"nodes": "name,millicores\n" + repeated("s%d,16000\n", 20) + repeated("l%d,48000\n", 20)})
	const tune = "tune --topology nodes --peak 50 --probes 1 --keys seq:n=99 --time 1ms --patience 0"
	for _, line := range append([]string{tune}, ringCommands...) {
		if _, stderr := expect(t, 0, line+" --weight-field millicores"); !strings.Contains(stderr, "divided all weights by 16000") {
			t.Errorf("%s: the weights were not divided:\n%s", line, stderr)
		}
	}
	if _, stderr := expect(t, 0, "plan --from nodes --to nodes --partitions 64 --weight-field millicores"); strings.Contains(stderr, "divided") {
		t.Errorf("a partition table has no points, but:\n%s", stderr)
	}
	writeFiles(t, map[string]string{"churn": `{"at":1,"op":"add","id":"new","weight":24000}`})
	if _, stderr := expect(t, 0, "replay --topology nodes --trace seq:n=99 --churn churn --weight-field millicores"); !strings.Contains(stderr, "by 8000") {
		t.Errorf("the divisor ignores the churn:\n%s", stderr)
	}
	writeFiles(t, map[string]string{"bytes": "a 8000000000\n", "churn": `{"at":1,"op":"add","id":"new","weight":2}`})
	if _, stderr := expect(t, 0, "replay --topology bytes --trace seq:n=99 --churn churn"); !strings.Contains(stderr, "not apply to the churn") {
		t.Errorf("no warning about the unit of the churn:\n%s", stderr)
	}
}

func TestExactWeightsAreRefusedForALargeRing(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{
		"one":   "a\n",
		"nodes": "name,weight\n" + repeated("n%d,53000\n", 4),
		"churn": repeated(`{"at":1,"op":"add","id":"n%d","weight":53000}`+"\n", 4),
		"ring":  `{"version":1,"layout":"v1","points":600,"probes":1,"fingerprint":"00","nodes":[{"id":"a","weight":60000}]}`,
	})
	for _, line := range append([]string{
		"plan --from ring --to one",
		"plan --from nodes --from-scheme nginx --to one",
		"replay --topology one --trace seq:n=9 --churn churn",
		"run --nodes 4 --weights 53000 --algo nginx --only memory --keys seq:n=9",
		"tune --nodes 600 --weights 60000 --peak 100 --keys seq:n=1000",
	}, ringCommands...) {
		// A small machine reaches its own limit first.
		if _, stderr := expect(t, 2, line); !strings.Contains(stderr, "limit of 33554432") && !strings.Contains(stderr, "not enough memory") {
			t.Errorf("%s: the error states no limit:\n%s", line, stderr)
		}
	}
}

func TestIDsStayText(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFiles(t, map[string]string{"nodes": `["=1+1", "-5", "\u001b[31m\u202e"]`, "one": "a\n"})
	const replay = "replay --topology nodes --trace seq:n=99"
	if csv, _ := expect(t, 0, replay+" --csv"); !strings.Contains(csv, ",'=1+1,") || !strings.Contains(csv, ",-5,") {
		t.Errorf("want a neutralized formula and an unchanged number:\n%s", csv)
	}
	for _, line := range []string{replay, replay + " --csv", replay + " --json", "plan --from one --to nodes", "plan --from one --to nodes --json"} {
		if stdout, stderr := expect(t, 0, line); strings.ContainsAny(stdout+stderr, "\x1b\u202e") {
			t.Errorf("%s prints control characters: %q", line, stdout+stderr)
		}
	}
	if _, stderr := expect(t, 2, replay+" --window "+strings.Repeat("x", 5000)); len(stderr) > 1200 {
		t.Errorf("the error has %d bytes", len(stderr))
	}
}

func TestKeysAreEscapedForATerminal(t *testing.T) {
	var got strings.Builder
	w := &escapedLines{w: &got}
	for _, part := range []string{"\x1b[2J\n\xc3", "\xa9\n"} { // splits a character
		fmt.Fprint(w, part)
	}
	if want := "\\x1b[2J\n\u00e9\n"; got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}
