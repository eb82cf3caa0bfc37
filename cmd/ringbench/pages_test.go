package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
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
