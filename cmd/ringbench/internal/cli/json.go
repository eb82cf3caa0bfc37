package cli

import (
	"bufio"
	"bytes"
	"io"
	"slices"

	"github.com/clusterluck/clusterluck/internal/escape"
)

// EscapeJSON returns a writer that escapes the terminal controls that encoding/json
// leaves in strings. Each write must consist of whole characters, as those of a
// json.Encoder do.
func EscapeJSON(w io.Writer) io.Writer { return escapedJSON{w} }

type escapedJSON struct{ w io.Writer }

func (e escapedJSON) Write(text []byte) (int, error) {
	// Escaping line by line avoids another copy of a large result.
	b := bufio.NewWriter(e.w)
	for line := range bytes.Lines(text) {
		if slices.ContainsFunc(line, mayNeedEscape) {
			line = escape.JSON(line)
		}
		_, _ = b.Write(line) // Flush reports the error
	}
	return len(text), b.Flush()
}

func mayNeedEscape(c byte) bool { return c > '~' || c < ' ' && c != '\n' }
