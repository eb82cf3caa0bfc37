package cli

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mattn/go-runewidth"
)

// The maximum widths of untrusted text in the output, in columns.
const (
	idMax   = 48
	lineMax = 400
)

// Safe makes untrusted text, such as a node ID, safe to print on a terminal. It escapes
// characters that could move the cursor, change colors or reverse the text direction, and
// elides the middle of long text.
func Safe(text string) string { return shorten(defuse(text), idMax) }

// Line is like [Safe] with a much greater width limit, for text that is useful only in full,
// such as an address, a path or a reason.
func Line(text string) string { return shorten(defuse(text), lineMax) }

// Reason is like [Line] for the text of an error, which it joins into one line if it has several, as those of
// database drivers do.
func Reason(text string) string { return Line(strings.Join(strings.Fields(text), " ")) }

// Escape is like [Safe], but never shortens the text.
func Escape(text string) string { return defuse(text) }

// Cut truncates text to the given width in columns.
func Cut(text string, columns int) string { return runewidth.Truncate(text, columns, "") }

// Message escapes the unprintable characters in a message, including line breaks. It leaves
// backslashes unchanged, since parts of the message may already be escaped.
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

// shorten elides the middle of text that is wider than width columns. It keeps the end
// because IDs often share a prefix.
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
	// Skip combining marks whose base character was cut, since they would attach to the dots.
	for tail < len(rest) && runewidth.RuneWidth(rest[tail]) == 0 {
		tail++
	}
	return head + "..." + string(rest[tail:])
}

// Count returns n followed by the noun, with a plural s unless n is 1.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Percent formats a fraction from 0 to 1 as a percentage.
func Percent(share float64) string { return fmt.Sprintf("%.1f%%", 100*share) }

// The ANSI escape sequences that [Red] uses.
const (
	red   = "\x1b[31m"
	plain = "\x1b[0m"
)

// Red returns text wrapped in the escape sequences for red.
func Red(text string) string { return red + text + plain }

var uncolored = strings.NewReplacer(red, "", plain, "")

// Width returns the width of text in terminal columns, ignoring the sequences of [Red].
func Width(text string) int { return runewidth.StringWidth(uncolored.Replace(text)) }
