package main

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/app"
)

// commandsIn returns the arguments of each clusterluck command in a Markdown
// page, keyed by the command's text. A command is either a code span or the
// start of a line in a code block.
func commandsIn(page string) map[string][]string {
	const call = `(?:go run \./cmd/)?clusterluck((?: [^` + "`" + `#|>&\n]+)?)`
	span, line := regexp.MustCompile("`"+call+"`"), regexp.MustCompile(`(?m)^ *(?:\$ )?`+call)
	found := make(map[string][]string)
	for i, part := range strings.Split(page, "```") {
		calls := span
		if i%2 == 1 {
			calls = line
		}
		for _, m := range calls.FindAllStringSubmatch(part, -1) {
			found[strings.TrimSpace(m[0])] = strings.Fields(m[1])
		}
	}
	return found
}

func TestPageCommandsAreExtracted(t *testing.T) {
	got := commandsIn("clusterluck is prose, but `clusterluck why d` is not.\n" +
		"```sh\ngo run ./cmd/clusterluck demo\n$ clusterluck status # note\n   clusterluck events -f | cat\n! clusterluck: failed\n```\n")
	want := map[string][]string{
		"`clusterluck why d`":           {"why", "d"},
		"go run ./cmd/clusterluck demo": {"demo"},
		"$ clusterluck status":          {"status"},
		"clusterluck events -f":         {"events", "-f"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("commandsIn = %q, want %q", got, want)
	}
}

// documented returns the arguments of the clusterluck commands on all pages,
// keyed by page and command.
func documented(t *testing.T) map[string][]string {
	t.Helper()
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
			for command, args := range commandsIn(string(text)) {
				found[filepath.Base(page)+": "+command] = args
			}
		}
	}
	return found
}

// Every command shown in the documentation must have a valid name, flags and arguments.
func TestPagesNameCommandsThatExist(t *testing.T) {
	calls := documented(t)
	for _, where := range []string{"README.md: go run ./cmd/clusterluck demo", "clusterluck.md: `clusterluck status`"} {
		if _, ok := calls[where]; !ok {
			t.Errorf("%s was not found, so other commands may have been missed too", where)
		}
	}
	for where, args := range calls {
		root := newRoot(&app.Env{Links: app.NewLinks()})
		root.InitDefaultHelpCmd()
		root.InitDefaultVersionFlag()
		cmd, rest, err := root.Find(args)
		if err != nil || len(rest) > 0 && cmd.HasSubCommands() && !strings.HasPrefix(rest[0], "-") {
			t.Errorf("%s: there is no such command", where)
			continue
		}
		cmd.InitDefaultHelpFlag()
		cmd.InheritedFlags() // merges the inherited flags into Flags
		for _, word := range rest {
			name, long := strings.CutPrefix(word, "--")
			name, _, _ = strings.Cut(name, "=")
			switch short := len(word) == 2 && word[0] == '-'; {
			case long && cmd.Flags().Lookup(name) == nil, short && !long && cmd.Flags().ShorthandLookup(word[1:]) == nil:
				t.Errorf("%s: there is no flag %s", where, word)
			}
		}
		if err := cmd.ParseFlags(rest); err != nil || cmd.Flags().NArg() == 0 {
			continue // the page shows only the name, or an incomplete command
		}
		if err := cmd.ValidateArgs(cmd.Flags().Args()); err != nil {
			t.Errorf("%s: %v", where, err)
		}
	}
}
