package shell

import (
	"runtime"
	"strings"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
)

// Split splits a line into words as a shell does. Quoted text is one word, and a backslash
// escapes the next character, except in single quotes. No other character is special.
//
// On Windows, where it separates the elements of a path, a backslash escapes only a quote.
func Split(line string) ([]string, error) { return split(line, runtime.GOOS) }

func split(line, system string) ([]string, error) {
	var (
		words  []string
		word   strings.Builder
		quote  rune // the open quote, if any
		inWord bool
		escape bool
	)
	for i, r := range line {
		switch {
		case escape:
			word.WriteRune(r)
			escape = false
		case r == '\\' && quote != '\'' && escapes(line[i+1:], system):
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

// escapes reports whether a backslash before rest is an escape on the given system.
func escapes(rest, system string) bool {
	return system != "windows" || strings.HasPrefix(rest, `"`) || strings.HasPrefix(rest, "'")
}

// Quote quotes a word, if necessary, so that [Split] returns it unchanged.
func Quote(word string) string {
	if word != "" && !strings.ContainsAny(word, " \t'\"\\") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
