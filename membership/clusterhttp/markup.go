package clusterhttp

import (
	"fmt"
	"html"
	"os"
	"strings"
)

// markup is HTML that is safe to send. The functions of this file escape a value of any other type, so
// that it is text inside an element or a quoted attribute. Never convert a user's string to markup.
//
// They replace html/template, which calls methods by name. The linker would then keep every exported
// method of the user's program.
type markup string

// escaped returns the text of value as HTML, or value itself if it is markup.
func escaped(value any) markup {
	if m, ok := value.(markup); ok {
		return m
	}
	return markup(html.EscapeString(fmt.Sprint(value)))
}

// compose replaces each %v of layout with the next value.
func compose(layout markup, values ...any) markup {
	safe := make([]any, len(values))
	for i, value := range values {
		safe[i] = escaped(value)
	}
	return markup(fmt.Sprintf(string(layout), safe...))
}

// fill replaces each ${name} of page with the value of that slot.
func fill(page markup, slots map[string]any) markup {
	return markup(os.Expand(string(page), func(name string) string { return string(escaped(slots[name])) }))
}

// lines renders each item on a new line.
func lines[T any](items []T, render func(T) markup) markup {
	var b strings.Builder
	for _, item := range items {
		b.WriteByte('\n')
		b.WriteString(string(render(item)))
	}
	return markup(b.String())
}

// markupIf returns m if the condition holds, and otherwise nothing.
func markupIf(condition bool, m markup) markup {
	if !condition {
		return ""
	}
	return m
}
