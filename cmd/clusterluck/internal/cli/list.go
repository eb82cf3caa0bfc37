package cli

import (
	"fmt"
	"io"
)

// A List writes a result that is too long to be held in memory, one element at a time.
type List struct {
	format Format
	begun  bool
}

// NewList returns an empty list in the format f.
func (f Format) NewList() *List { return &List{format: f} }

// Add writes an element on a line of its own: the text in the table format, and otherwise the value.
func (l *List) Add(w io.Writer, value any, text string) error {
	switch {
	case l.format == Table:
		_, err := fmt.Fprintln(w, text)
		return err
	case l.format == JSON && l.begun:
		fmt.Fprint(w, ",") // the next write reports a failure
	case l.format == JSON:
		fmt.Fprint(w, "[")
	}
	l.begun = true
	return NDJSON.WriteJSON(w, value)
}

// Close ends a complete list.
func (l *List) Close(w io.Writer) (err error) {
	switch {
	case l.format == JSON && l.begun:
		_, err = fmt.Fprintln(w, "]")
	case l.format == JSON:
		_, err = fmt.Fprintln(w, "[]")
	}
	return err
}
