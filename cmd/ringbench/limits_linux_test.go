package main

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// Running out of memory cannot be recovered from, so this test uses a subprocess.
// Memory limits are detected only on Linux.
func TestWorkThatExceedsMemoryIsRefused(t *testing.T) {
	if !testenv.Long() {
		t.Skip("builds the command and fills hundreds of megabytes; run with -long")
	}
	program := filepath.Join(t.TempDir(), "ringbench")
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Chdir(t.TempDir())
	const ring = `"version":1,"layout":"v1","points":4000,"probes":1,"fingerprint":"00000000000000000000000000000000","nodes":[{"id":"a","weight":65536}]`
	writeFiles(t, map[string]string{
		"one": "a\n", "six": repeated("n%d 65536\n", 6), "heavy": repeated("n%d 65536\n", 25),
		"many": repeated("n%d\n", 2000), "old": repeated("a%d\n", 50_000), "new": repeated("b%d\n", 50_000),
		"churn":    repeated(`{"at":1,"op":"add","id":"n%d","weight":65536}`+"\n", 25),
		"backward": "9999\n" + repeated("%d\n", 9998) + "1\n", // the first window ends last
		"pool":     "servers:\n" + strings.Repeat(strings.Repeat("- ", 1000)+"a\n", 6000),
		"ring":     "{" + ring + "}",
		"golden":   `{"golden":"ringbench",` + ring + `,"keys":[{"key":"k","hash":"0","owners":["a"]}]}`,
	})
	limited := func(line string) (output string, code int) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, "sh", "-c", `ulimit -v 3000000 && exec "$0" `+line, program)
		out, _ := cmd.CombinedOutput()
		return string(out), cmd.ProcessState.ExitCode()
	}
	for _, line := range []string{
		"plan --from six --to six",
		"plan --from one --to six --probes 2",
		"plan --from old --to new", // the flows
		"plan --from ring --to one",
		"plan --from many --to many --partitions 1e6 --rf 32",
		"plan --from pool --to one", // the YAML decoder's tree
		"replay --topology heavy --trace seq:n=9",
		"replay --topology one --trace seq:n=9 --churn churn",
		"verify --write out --topology heavy --keys seq:n=9",
		"verify --write out --topology many --keys seq:n=2e5 --count 200000 --rf 1000",
		"replay --topology old --trace file:backward --format csv:1 --time-field 1 --window 1s",
		"verify golden",
		"tune --nodes 4000 --weights 65536 --peak 100 --keys seq:n=1000",
		"run --nodes 1000 --points 65536 --keys seq:n=9",
		"run --nodes 1000 --weights 65536 --algo multiprobe --keys seq:n=9",
		"clock --entries " + repeated("9999%d,", 9) + "1",
	} {
		if out, code := limited(line); code != 2 || !strings.Contains(out, "not enough memory") {
			t.Errorf("%s: exit %d, want 2 for lack of memory:\n%.400s", line, code, out)
		}
	}
	t.Setenv("GODEBUG", "gctrace=1")
	for line, limit := range map[string]int{
		// Changes of an anchor are so fast that a batch would hold hundreds of copies. The
		// collector is off during timing. Garbage must not grow to the memory limit,
		// because a collection that starts there can finish too late.
		"run --algo anchor --nodes 40000 --only build --keys seq:n=9" + quick: 512,
		// The loads of all windows together take 320 MB.
		"replay --topology many --trace seq:n=1e4 --window 1": 160,
	} {
		out, code := limited(line)
		for _, m := range regexp.MustCompile(`(\d+)->\d+->\d+ MB`).FindAllStringSubmatch(out, -1) {
			if heap, _ := strconv.Atoi(m[1]); heap > limit {
				t.Errorf("%s: the heap grew to %d MB, want at most %d", line, heap, limit)
			}
		}
		if code != 0 {
			t.Errorf("%s: exit %d, although it fits:\n%.400s", line, code, out)
		}
	}
}
