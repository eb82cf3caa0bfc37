package main

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/shell"
)

// complete returns the completions of the word before the cursor. It queries the command tree
// as a shell would, so commands, flags and node IDs complete the same way in both.
func (s *session) complete(line string, pos int) (head string, candidates []string, tail string) {
	runes := []rune(line)
	before, tail := string(runes[:pos]), string(runes[pos:])
	start := strings.LastIndexAny(before, " \t") + 1
	head = before[:start]
	words, err := wordsOf(head)
	if err != nil {
		return before, nil, tail // within quotes
	}
	var out bytes.Buffer
	e := *s.env
	e.Stdout, e.Stderr = &out, io.Discard
	e.Args = slices.Concat([]string{cobra.ShellCompRequestCmd}, s.with(words), []string{before[start:]})
	quiet := *s.env.Links
	quiet.Verbose = false
	e.Links = &quiet
	if execute(context.Background(), &e) != 0 {
		return before, nil, tail
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	last := lines[len(lines)-1] // ":" followed by cobra's completion directive
	directive, _ := strconv.Atoi(strings.TrimPrefix(last, ":"))
	for _, line := range lines[:len(lines)-1] {
		word, _, _ := strings.Cut(line, "\t") // a description follows
		if strings.HasPrefix(word, before[start:]) && !strings.ContainsFunc(word, func(r rune) bool { return !unicode.IsPrint(r) }) {
			candidates = append(candidates, shell.Quote(word))
		}
	}
	if len(candidates) == 1 && cobra.ShellCompDirective(directive)&cobra.ShellCompDirectiveNoSpace == 0 && tail == "" {
		candidates[0] += " "
	}
	return head, candidates, tail
}
