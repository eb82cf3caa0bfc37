package shell

import (
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// Split splits a line into words as a shell does: text in quotes is one word, a \ takes
// the next character as it is, but not in single quotes. Nothing else has a meaning.
func Split(line string) ([]string, error) {
	var (
		words  []string
		word   strings.Builder
		quote  rune // that is open
		inWord bool
		escape bool
	)
	for _, r := range line {
		switch {
		case escape:
			word.WriteRune(r)
			escape = false
		case r == '\\' && quote != '\'':
			escape, inWord = true, true
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '\'' || r == '"':
			quote, inWord = r, true
		case r == ' ' || r == '\t':
			if inWord {
				words = append(words, word.String())
				word.Reset()
				inWord = false
			}
		default:
			word.WriteRune(r)
			inWord = true
		}
	}
	switch {
	case quote != 0:
		return nil, cli.Usagef("unterminated %c quote", quote)
	case escape:
		return nil, cli.Usagef(`trailing \ at the end of the line`)
	case inWord:
		words = append(words, word.String())
	}
	return words, nil
}

// Quote returns a word as [Split] reads it.
func Quote(word string) string {
	if !strings.ContainsAny(word, ` '"\`) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
