package main

import (
	"os"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// exitsOf returns the exit codes of the examples that fail with this test's files
// and settings: the new result is slower, and small key sets are unbalanced.
func exitsOf() map[string]int {
	return map[string]int{
		"compare --fail-on 5% old.json new.json":           8,
		"tune --nodes 12 --peak 1.05":                      8,
		"tune --nodes 12 --peak 1.1":                       8,
		"tune --nodes 12 --peak 1.05 --keys uniform:n=1e4": 8,
		"tune --nodes 100 --peak 1.2 --prefer memory":      8,
	}
}

// The examples in --help must run verbatim. The test emulates a small subset of the
// shell, and fails on any other syntax.
func TestHelpShowsExamplesThatRun(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short")
	}
	testenv.SkipUnderRace(t, "slow; other tests run the same commands")
	workFolder(t)
	// Shorten the runs through the environment, which an example's own flags
	// override.
	for name, value := range map[string]string{"COUNT": "1", "TIME": "1ms", "TUNE_TIME": "1ms", "PATIENCE": "0s", "MAX_POINTS": "128", "NODES": "5", "KEYS": "seq:n=500"} {
		t.Setenv("RINGBENCH_"+name, value)
	}
	if !testenv.Long() {
		t.Setenv("RINGBENCH_RUN_ALGO", "ring")
		t.Setenv("RINGBENCH_CLOCK_ENTRIES", "3")
		t.Setenv("RINGBENCH_TUNE_PROBES", "1")
	}
	sh := &shell{exits: exitsOf(), measured: make(map[string]bool)}
	for _, command := range []string{"", "run", "clock", "compare", "tune", "plan", "replay", "gen", "report", "verify", "list"} {
		help, _ := expect(t, 0, strings.TrimSpace(command+" --help"))
		parts := strings.Split(help, "\n\n")
		if !strings.HasPrefix(parts[1], "Examples:\n") {
			t.Errorf("%s --help does not start with the purpose and examples", command)
		}
		if !strings.Contains(strings.ToLower(parts[len(parts)-1]), "exit codes") {
			t.Errorf("%s --help does not end with the exit codes", command)
		}
		if listed := strings.Contains(help, "Exit codes:"); listed != (command == "") {
			t.Errorf("%s --help lists the exit codes: %v", command, listed)
		}
		_, examples, _ := strings.Cut(help, "Examples:\n")
		examples, _, _ = strings.Cut(examples, "\n\n")
		writeFiles(t, map[string]string{"nodes.txt": "a\nb\nc 2\n", "access.log": "/a\n/b\n"})
		copyFile(t, "result_a.json", "results.json")
		sh.ran = 0
		for line := range strings.Lines(examples) {
			line = strings.NewReplacer("1e6", "1e4", "1e5", "1e4", "/var/log/access.log*", "access.log").Replace(strings.TrimSpace(line))
			sh.run(t, line)
		}
		if sh.ran < 2 {
			t.Errorf("%s --help: %d examples ran", command, sh.ran)
		}
	}
	for line := range sh.exits {
		t.Errorf("no example is %q", line)
	}
}

// A shell interprets the command lines of the examples.
type shell struct {
	exits    map[string]int // expected exit codes of the commands that have not run yet
	measured map[string]bool
	ran      int
}

// run runs a command line. It supports &&, pipes and output redirection.
func (s *shell) run(t *testing.T, line string) {
	t.Helper()
	for part := range strings.SplitSeq(line, " && ") {
		part, file, _ := strings.Cut(part, " > ")
		input := ""
		for i, stage := range strings.Split(part, " | ") {
			name, args, _ := strings.Cut(stage, " ")
			switch name {
			case "printf", "echo":
				input = strings.ReplaceAll(strings.Trim(args, "'"), `\n`, "\n")
			case "cat", "zcat":
				text, err := os.ReadFile(strings.TrimPrefix(args, "-f "))
				if err != nil {
					t.Errorf("the example %q: %v", line, err)
				}
				input = string(text)
			case "sort", "uniq", "head":
				if i == 0 {
					t.Errorf("the example %q begins with %s", line, name)
				}
			case "ringbench":
				input = s.ringbench(t, args, input)
			default:
				t.Errorf("the example %q is not run here: no command %q", line, name)
			}
		}
		if file != "" {
			writeFiles(t, map[string]string{file: input})
		}
	}
}

// ringbench runs one command and returns what it prints.
func (s *shell) ringbench(t *testing.T, args, input string) string {
	t.Helper()
	verb, _, _ := strings.Cut(args, " ")
	if verb == "compare" { // use fixed results that differ
		copyFile(t, "result_a.json", "old.json")
		copyFile(t, "result_b.json", "new.json")
	}
	want := s.exits[args]
	delete(s.exits, args)
	if s.ran++; !testenv.Long() && s.measured[verb] {
		return "" // measuring is slow, so only -long runs more than one example of such a command
	}
	s.measured[verb] = verb == "run" || verb == "clock" || verb == "tune"
	writeFiles(t, map[string]string{"input": input})
	stdout, stderr, code := ringbench(t, args+" < input")
	if code != want {
		t.Errorf("the example ringbench %s: exit %d, want %d: %s", args, code, want, stderr)
	}
	return stdout
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	data, err := os.ReadFile(from)
	if err != nil {
		t.Fatal(err)
	}
	writeFiles(t, map[string]string{to: string(data)})
}
