package report

import (
	"bufio"
	"fmt"
	"io"

	"github.com/clusterluck/clusterluck/cmd/ringbench/internal/result"
)

// A Named is a result and its file name, which may be empty.
type Named struct {
	Name string
	File *result.File
}

// A Style configures the table format.
type Style struct {
	Width   int  // terminal columns; 0 means 100
	Color   bool // use ANSI colors
	Verbose bool // add every metric, the legend and the notes
}

// Formats returns the formats that [Write] can print to a terminal; it also accepts "html".
func Formats() []string { return []string{"table", "json", "csv", "md", "bench"} }

// Write writes files in a format. JSON holds one file; several are an array.
func Write(w io.Writer, format string, files []Named, style Style) error {
	b := bufio.NewWriter(w)
	var err error
	switch format {
	case "table":
		for i, f := range files {
			if i > 0 {
				_ = b.WriteByte('\n') // Flush reports the error
			}
			if err = table(b, f, style); err != nil {
				return err
			}
		}
	case "json":
		err = writeJSON(b, files)
	case "csv":
		err = writeCSV(b, files)
	case "md":
		err = writeMarkdown(b, files)
	case "bench":
		err = writeBench(b, files)
	case "html":
		err = writeHTML(b, files)
	default:
		err = fmt.Errorf("unknown report format %q", format)
	}
	if err != nil {
		return err
	}
	return b.Flush()
}
