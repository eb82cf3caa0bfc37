// Package escape keeps untrusted text, such as node IDs and keys, from being
// interpreted by a terminal, a spreadsheet or a Markdown renderer.
//
// Except for [JSON], the escapes are for display and are not reversible.
// All functions are safe for concurrent use.
package escape

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Printable reports whether s is valid UTF-8 that consists of printable
// characters, as defined by [strconv.IsPrint]. The empty string is printable.
func Printable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) })
}

// Terminal replaces invalid UTF-8 and unprintable characters with Go escape
// sequences. That includes control characters, line breaks and bidirectional
// overrides. Backslashes are kept, so escaping twice changes nothing more.
func Terminal(s string) string {
	if Printable(s) {
		return s
	}
	var b strings.Builder
	for s != "" {
		_, n := utf8.DecodeRuneInString(s)
		if Printable(s[:n]) {
			b.WriteString(s[:n])
		} else {
			quoted := strconv.Quote(s[:n])
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		s = s[n:]
	}
	return b.String()
}

// Lines is like [Terminal] but keeps line feeds. It is meant for whole
// messages.
func Lines(s string) string {
	lines := strings.Split(s, "\n")
	for i, line := range lines {
		lines[i] = Terminal(line)
	}
	return strings.Join(lines, "\n")
}

// JSON replaces the unprintable characters in the output of encoding/json with
// \u escapes. The result decodes to the same value. It also escapes U+FFFD, the
// replacement for invalid UTF-8, which encoding/json does not.
func JSON(text []byte) []byte {
	safe := make([]byte, 0, len(text))
	for len(text) > 0 {
		// Most of a long text is printable ASCII, which is copied in runs.
		n := 0
		for n < len(text) && ' ' <= text[n] && text[n] <= '~' {
			n++
		}
		safe, text = append(safe, text[:n]...), text[n:]
		if len(text) == 0 {
			break
		}

		r, size := utf8.DecodeRune(text)
		switch {
		case r == '\n', strconv.IsPrint(r) && r != utf8.RuneError:
			safe = append(safe, text[:size]...)
		case r > 0xffff:
			high, low := utf16.EncodeRune(r)
			safe = fmt.Appendf(safe, `\u%04x\u%04x`, high, low)
		default:
			safe = fmt.Appendf(safe, `\u%04x`, r)
		}
		text = text[size:]
	}
	return safe
}

var (
	number = regexp.MustCompile(`^[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?$`)
	// A formula can also start after a semicolon, which is the field separator
	// in many locales. Some spreadsheets accept the full-width signs.
	formula = regexp.MustCompile(`(^|;)([ "]*[-+=@\x{ff0d}\x{ff0b}\x{ff1d}\x{ff20}])`)
)

// Cell returns s as a CSV cell that a spreadsheet does not evaluate. It applies
// [Terminal] and inserts an apostrophe before a leading =, +, - or @. Decimal
// numbers, including negative ones, are unchanged. Quoting is left to
// encoding/csv.
func Cell(s string) string {
	if number.MatchString(s) {
		return s
	}
	return formula.ReplaceAllString(Terminal(s), "$1'$2")
}

// Record returns a copy of cells with [Cell] applied to each.
func Record(cells []string) []string {
	escaped := make([]string, len(cells))
	for i, cell := range cells {
		escaped[i] = Cell(cell)
	}
	return escaped
}

var (
	markup = strings.NewReplacer(
		`\`, `\\`, "`", "\\`", "*", `\*`, "_", `\_`, "~", `\~`, "$", `\$`, "|", `\|`, "[", `\[`, "]", `\]`,
		"<", "&lt;", "&", "&amp;", "://", `\://`,
		// GitHub links email addresses and mentions after it has removed
		// backslashes, so these are broken with an invisible word joiner.
		"@", "@&#8288;",
	)
	www = regexp.MustCompile(`(?i)(www)\.`)
)

// Markdown returns s as literal inline text for CommonMark and GitHub Flavored
// Markdown. It applies [Terminal] and escapes links, autolinks, images, HTML,
// emphasis, code spans and table bars.
func Markdown(s string) string {
	return www.ReplaceAllString(markup.Replace(Terminal(s)), `$1\.`)
}
