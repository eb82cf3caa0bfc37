package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/pflag"

	"github.com/clusterluck/clusterluck/internal/escape"
)

// A Format is the output format of a command. It implements [pflag.Value].
type Format string

// Formats.
const (
	JSON   Format = "json"   // indented by two spaces
	NDJSON Format = "ndjson" // each value on a line of its own
	Table  Format = "table"
)

// Flag adds the -o flag, which sets f and defaults to fallback.
func (f *Format) Flag(flags *pflag.FlagSet, fallback Format) {
	*f = fallback
	flags.VarP(f, "output", "o", "output `format`: json, table or ndjson")
}

// String returns the format's name.
func (f *Format) String() string { return string(*f) }

// Type returns the name of the value in the help text.
func (f *Format) Type() string { return "format" }

// Set sets the format by its name.
func (f *Format) Set(name string) error {
	switch Format(name) {
	case JSON, NDJSON, Table:
		*f = Format(name)
		return nil
	}
	return fmt.Errorf("format %q: use json, table or ndjson", name)
}

// WriteJSON writes a value as JSON, on one line unless f is JSON. It writes control
// characters and bidirectional overrides as \u escapes, so that the output is safe for a
// terminal.
func (f Format) WriteJSON(w io.Writer, value any) error {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if f == JSON {
		e.SetIndent("", "  ")
	}
	if err := e.Encode(value); err != nil {
		return err
	}
	_, err := w.Write(escape.JSON(b.Bytes()))
	return err
}
