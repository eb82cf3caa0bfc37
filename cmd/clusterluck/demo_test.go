package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
	"github.com/clusterluck/clusterluck/internal/testenv"
)

// The child processes of demo, soak, serve and some tests run this binary. It acts as the command
// unless its arguments are test flags.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-test.") {
		os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	cobra.MousetrapHelpText = "" // otherwise every command lists all processes on Windows
	testenv.Main(m)
}

var numbers = regexp.MustCompile(`[0-9]+(\.[0-9]+)?`)

// withoutNumbers replaces each number and duration with N, except the killed node's count of 0 calls.
func withoutNumbers(text string) string {
	text = strings.ReplaceAll(text, "c 0 ", "c zero ")
	text = regexp.MustCompile("N(\u00b5s|ms|s)").ReplaceAllString(numbers.ReplaceAllString(text, "N"), "N")
	return strings.ReplaceAll(text, "c zero ", "c 0 ")
}

const demoOutput = `Starting three nodes, each in its own process.
  a  at N, process N
  b  at N, process N
  c  at N, process N
  All three joined one ring in N. The live page is at http://N/ui

Each key has one owner, and all nodes agree on it. Distribution of N keys: a N %, b N %, c N %.

Sending N calls, each to the owner of a key. Every node has its own counter, which it saves to disk before replying:
  a N, b N, c N answered; median latency N.

Killing process N, node c, without warning.
  Both other nodes detected the failure in N. The node stays in the ring: a failure does not reassign keys.
  Calls for its keys fail over to the next node on the ring (routing only; data is not replicated): a N, b N, c 0 answered.

Restarting node c from its data directory.
  All nodes agreed again after N, and its counter resumes from N.

Starting N entities: in-memory counters, one per key, that follow their key's owner.
  Counters per node: a N, b N, c N. Calls keep incrementing them during the next two steps.
  Node d joined and received its share in N: a N, b N, c N, d N.
  Node b drained and left in N: a N, c N, d N.
  All N calls succeeded, and every counter went from N to N without losing or repeating a value.

The nodes run until you press Ctrl-C. Open http://N/ui, or query them from another terminal:
  clusterluck -H N.N -p N --cookie-file FILE status
`

func TestReadmeQuotesTheDemo(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, quoted, _ := strings.Cut(string(readme), "```text\n")
	quoted, _, _ = strings.Cut(quoted, "```")
	for part := range strings.SplitSeq(quoted, "...\n") {
		if part == "" || !strings.Contains(demoOutput, withoutNumbers(part)) {
			t.Errorf("the README quotes %q, which the demo does not print", part)
		}
	}
}

// The demo is what most users see first. It must print all of the expected output, and
// leave no files behind.
func TestDemo(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.UseTempDir(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	r, w := io.Pipe()
	var stdout, stderr strings.Builder
	ended := make(chan int, 1)
	go func() {
		e := &app.Env{Stdin: strings.NewReader(""), Stdout: w, Stderr: &stderr, Now: time.Now, Args: []string{"demo", "--keep"}, Getenv: func(string) string { return "" }}
		ended <- execute(ctx, e)
		_ = w.Close()
	}()
	for lines := bufio.NewScanner(r); lines.Scan(); {
		stdout.WriteString(lines.Text() + "\n")
		if line, ok := strings.CutPrefix(lines.Text(), "  clusterluck "); ok {
			if status, errs, _ := command(t, "", strings.Fields(line)...); !strings.Contains(status, "all 3 members agree") {
				t.Errorf("%s printed %s%s", line, status, errs)
			}
			if table, errs, _ := command(t, "", strings.Fields(strings.TrimSuffix(line, "status")+"entities d")...); !strings.Contains(table, "\nvisits ") {
				t.Errorf("entities prints %s%s, want a row for the counters", table, errs)
			}
			stop()
		}
	}
	if code := <-ended; code != 0 {
		t.Fatalf("exits %d: %s", code, &stderr)
	}
	got := regexp.MustCompile(`127\.0\.0\.1:[0-9]+`).ReplaceAllString(stdout.String(), "N")
	got = regexp.MustCompile(`\S+[/\\]cookie`).ReplaceAllString(got, "FILE")
	if withoutNumbers(got) != demoOutput {
		t.Errorf("printed\n%s\nwant\n%s", &stdout, demoOutput)
	}
	if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) > 0 {
		t.Errorf("leaves %v, %v", left, err)
	}
}

// A write to a closed pipe normally kills the process. The demo must still remove the nodes'
// directories, which contain cookies.
func TestDemoCleansUpWhenOutputCloses(t *testing.T) {
	testenv.UseTempDir(t)
	cmd := exec.Command(os.Args[0], "demo", "--keep")
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReaderSize(stdout, 16).ReadString('\n'); err != nil {
		t.Errorf("%q, %v", line, err)
	}
	_ = stdout.Close()
	_ = cmd.Wait() // a failure is expected
	if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) > 0 {
		t.Errorf("leaves %v, %v", left, err)
	}
}
