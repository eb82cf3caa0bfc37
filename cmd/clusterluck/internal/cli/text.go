package cli

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mattn/go-runewidth"
)

// How many columns a text of somebody else has at most in what people read.
const (
	idMax   = 48
	lineMax = 400
)

// Safe returns a text of somebody else, such as the id of a node, as a terminal can show
// it: what would move the cursor, change colours or turn the direction of reading is
// written as an escape, and a long text loses its middle.
func Safe(text string) string { return shorten(defuse(text), idMax) }

// Line is Safe for what must be there to its end, such as an address, a path or a reason. It
// is cut only if nobody would read it.
func Line(text string) string { return shorten(defuse(text), lineMax) }

// Reason is like [Line] for the text of an error, which it joins into one line if it has several, as those of
// database drivers do.
func Reason(text string) string { return Line(strings.Join(strings.Fields(text), " ")) }

// Escape is like [Safe], but never shortens the text.
func Escape(text string) string { return defuse(text) }

// Cut returns the first columns of a text.
func Cut(text string, columns int) string { return runewidth.Truncate(text, columns, "") }

// Message returns a message that may have texts of others in it, some of them escaped already:
// it escapes what a terminal would obey, including line breaks, and leaves backslashes.
func Message(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(escapeRune(r))
		}
	}
	return b.String()
}

func defuse(text string) string {
	var b strings.Builder
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRuneInString(text[i:])
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\x%02x`, text[i])
		case !unicode.IsPrint(r) || r == '\\':
			b.WriteString(escapeRune(r))
		default:
			b.WriteRune(r)
		}
		i += n
	}
	return b.String()
}

func escapeRune(r rune) string {
	switch {
	case r == '\\':
		return `\\`
	case r < 0x80:
		return fmt.Sprintf(`\x%02x`, r)
	case r > 0xffff:
		return fmt.Sprintf(`\U%08x`, r)
	}
	return fmt.Sprintf(`\u%04x`, r)
}

// shorten takes out the middle of a text that is wider than width columns: ids often
// begin alike.
func shorten(text string, width int) string {
	if Width(text) <= width {
		return text
	}
	head := runewidth.Truncate(text, width*2/3, "")
	rest := []rune(text[len(head):])
	tail := len(rest)
	for w := 3 + Width(head); tail > 0 && w+runewidth.RuneWidth(rest[tail-1]) <= width; tail-- {
		w += runewidth.RuneWidth(rest[tail-1])
	}
	// Marks that stand on a letter that was cut off would land on the dots.
	for tail < len(rest) && runewidth.RuneWidth(rest[tail]) == 0 {
		tail++
	}
	return head + "..." + string(rest[tail:])
}

// Count returns a number with its noun, which takes an s if there is not one.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Percent returns a share of 0 to 1 as people read it.
func Percent(share float64) string { return fmt.Sprintf("%.1f%%", 100*share) }

// Escapes of [Red].
const (
	red   = "\x1b[31m"
	plain = "\x1b[0m"
)

// Red returns a text in red.
func Red(text string) string { return red + text + plain }

var uncolored = strings.NewReplacer(red, "", plain, "")

// Width returns how many columns of a terminal a text takes.
func Width(text string) int { return runewidth.StringWidth(uncolored.Replace(text)) }
