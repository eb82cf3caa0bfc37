package main

import (
	"fmt"
	"math/bits"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/internal/testenv"
)

// documented returns the arguments of the ringbench commands in the documentation,
// by location. It finds them in inline code and at the start of lines in code
// blocks.
func documented(t *testing.T) map[string][]string {
	t.Helper()
	const call = `(?:go run \./cmd/)?ringbench((?: [^` + "`" + `#|>&\n]+)?)`
	span, line := regexp.MustCompile("`"+call+"`"), regexp.MustCompile(`(?m)^(?:\$ )?`+call)
	found := make(map[string][]string)
	for _, pattern := range []string{"../../*.md", "../../docs/*.md", "../../docs/*/*.md", "../../examples/*.md"} {
		pages, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, page := range pages {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			for i, part := range strings.Split(string(text), "```") {
				calls := span
				if i%2 == 1 {
					calls = line
				}
				for _, m := range calls.FindAllStringSubmatch(part, -1) {
					found[filepath.Base(page)+": "+m[0]] = strings.Fields(m[1])
				}
			}
		}
	}
	return found
}

// The console blocks of the guide must be real sessions. In them, cat shows a file that the
// reader has written, "..." stands for any lines, and stderr follows stdout.
func TestGuideShowsRealOutput(t *testing.T) {
	testenv.SkipUnderRace(t, "slow; other tests run the same commands")
	page, err := os.ReadFile("../../docs/how-to/evaluate-placement.md")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	for name, value := range map[string]string{"COUNT": "1", "TIME": "1ms", "PATIENCE": "0s"} {
		t.Setenv("RINGBENCH_"+name, value) // the guide shows no timings
	}

	ran, code := 0, 0
	for _, block := range regexp.MustCompile("(?s)```console(\n.*?)\n```").FindAllStringSubmatch(string(page), -1) {
		for _, step := range strings.Split(block[1], "\n$ ")[1:] {
			line, shown, _ := strings.Cut(step+"\n", "\n")
			command, file, redirected := strings.Cut(line, " > ")
			name, args, _ := strings.Cut(command, " ")
			var stdout, stderr string
			switch {
			case name == "cat":
				writeFiles(t, map[string]string{args: shown})
				continue
			case line == "echo $?":
				stdout, code = fmt.Sprintln(code), 0
			case name == "ringbench" && code == 0:
				stdout, stderr, code = ringbench(t, args)
				ran++
			default:
				t.Fatalf("%s: the command is unknown, or follows the unmentioned exit code %d", line, code)
			}

			if redirected {
				writeFiles(t, map[string]string{file: stdout})
				stdout = ""
			}
			pattern := strings.ReplaceAll(regexp.QuoteMeta(shown), `\.\.\.`+"\n", `(.*\n)*`)
			if bits.UintSize < 64 { // the guide shows the memory of a 64-bit program
				pattern = regexp.MustCompile(` +[\d\\.]+ (Ki)?B`).ReplaceAllLiteralString(pattern, ` +\S+ \w+`)
			}
			if !regexp.MustCompile(`^` + pattern + `$`).MatchString(stdout + stderr) {
				t.Errorf("%s prints\n%s%s\nbut the guide shows\n%s", line, stdout, stderr, shown)
			}
		}
	}
	if ran < 6 || code != 0 {
		t.Errorf("%d commands ran, and the last exit code is %d; want at least 6, and 0", ran, code)
	}
}

// The commands that the reference gives for its plot must draw that plot.
func TestReferencePageShowsARealPlot(t *testing.T) {
	testenv.SkipUnderRace(t, "slow; other tests run the same commands")
	page := string(testenv.Must(os.ReadFile("../../docs/reference/ringbench.md")))
	shown := string(testenv.Must(os.ReadFile("../../docs/peak-load.svg")))
	commands := regexp.MustCompile(`(?m)^ringbench (run .*)\nringbench (report .* -o peak-load\.svg)$`).FindStringSubmatch(page)
	if commands == nil {
		t.Fatal("the page has no commands that write peak-load.svg")
	}

	t.Chdir(t.TempDir())
	for _, args := range commands[1:] {
		if _, stderr, code := ringbench(t, args); code != 0 {
			t.Fatalf("ringbench %s: exit code %d: %s", args, code, stderr)
		}
	}
	if drawn := string(testenv.Must(os.ReadFile("peak-load.svg"))); drawn != shown {
		t.Error("docs/peak-load.svg is out of date; to regenerate it, run scripts/pictures.sh")
	}
}

// Every command and flag that the documentation shows must exist.
func TestPagesNameCommandsThatExist(t *testing.T) {
	calls := documented(t)
	if len(calls) < 6 {
		t.Errorf("only %d commands were found on the pages", len(calls))
	}
	for where, args := range calls {
		root := newRoot(&env{})
		root.InitDefaultHelpCmd()
		root.InitDefaultVersionFlag()
		cmd, rest, err := root.Find(args)
		if err != nil || len(rest) > 0 && cmd.HasSubCommands() && !strings.HasPrefix(rest[0], "-") {
			t.Errorf("%s: there is no such command", where)
			continue
		}
		cmd.InitDefaultHelpFlag()
		cmd.InheritedFlags() // merges them into Flags
		for _, word := range rest {
			name, long := strings.CutPrefix(word, "--")
			name, _, _ = strings.Cut(name, "=")
			switch short := len(word) == 2 && word[0] == '-'; {
			case long && cmd.Flags().Lookup(name) == nil, short && !long && cmd.Flags().ShorthandLookup(word[1:]) == nil:
				t.Errorf("%s: there is no flag %s", where, word)
			}
		}
	}
}
