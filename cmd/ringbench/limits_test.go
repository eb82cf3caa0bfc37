package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// repeated returns format applied to the numbers 1 to n.
func repeated(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1)
	}
	return b.String()
}

// Running out of memory cannot be recovered from, so this test uses a subprocess.
func TestWorkThatExceedsMemoryIsRefused(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("memory limits are detected only on Linux")
	}
	program := filepath.Join(t.TempDir(), "ringbench")
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Chdir(t.TempDir())
	const ring = `"version":1,"layout":"v1","points":4000,"probes":1,"fingerprint":"00000000000000000000000000000000","nodes":[{"id":"a","weight":65536}]`
	writeFiles(t, map[string]string{
		"one": "a\n", "six": repeated("n%d 65536\n", 6), "heavy": repeated("n%d 65536\n", 25),
		"many": repeated("n%d\n", 2000), "old": repeated("a%d\n", 50_000), "new": repeated("b%d\n", 50_000),
		"churn":  repeated(`{"at":1,"op":"add","id":"n%d","weight":65536}`+"\n", 25),
		"ring":   "{" + ring + "}",
		"golden": `{"golden":"ringbench",` + ring + `,"keys":[{"key":"k","hash":"0","owners":["a"]}]}`,
	})
	for _, line := range []string{
		"plan --from six --to six",
		"plan --from one --to six --probes 2",
		"plan --from old --to new", // the flows
		"plan --from ring --to one",
		"replay --topology heavy --trace seq:n=9",
		"replay --topology one --trace seq:n=9 --churn churn",
		"replay --topology many --trace seq:n=1e4 --window 1 --json",
		"verify --write out --topology heavy --keys seq:n=9",
		"verify --write out --topology many --keys seq:n=2e5 --count 200000 --rf 1000",
		"replay --topology old --trace seq:n=1e4 --window 1",
		"verify golden",
		"tune --nodes 4000 --weights 65536 --peak 100 --keys seq:n=1000",
		"run --nodes 1000 --points 65536 --keys seq:n=9",
		"run --nodes 1000 --weights 65536 --algo multiprobe --keys seq:n=9",
		"clock --entries " + repeated("9999%d,", 9) + "1",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		cmd := exec.CommandContext(ctx, "sh", "-c", `ulimit -v 3000000 && exec "$0" `+line, program)
		out, _ := cmd.CombinedOutput()
		cancel()
		if cmd.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), "not enough memory") {
			t.Errorf("%s: %v, want exit 2 for lack of memory:\n%.400s", line, cmd.ProcessState, out)
		}
	}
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
		{8, "tune --nodes 1e5 --peak 1.1 --keys seq:n=1000", "A key cannot be split"},
	} {
		if stdout, stderr := expect(t, tt.code, tt.line); !strings.Contains(strings.Join(strings.Fields(stdout+stderr), " "), tt.want) {
			t.Errorf("%s: want %q in:\n%s%s", tt.line, tt.want, stdout, stderr)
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
