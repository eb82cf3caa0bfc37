package cli

import (
	"bufio"
	"io"
	"reflect"
)

// Answer writes the result of a command. It encodes value as JSON, or calls table for the
// table format. In NDJSON, each element of a slice is on its own line.
func (f Format) Answer(w io.Writer, value any, table func(io.Writer) error) error {
	if f == Table {
		return table(w)
	}
	if list := reflect.ValueOf(value); f == NDJSON && list.Kind() == reflect.Slice {
		b := bufio.NewWriter(w) // the slice may have millions of elements
		for i := range list.Len() {
			if err := f.WriteJSON(b, list.Index(i).Interface()); err != nil {
				return err
			}
		}
		return b.Flush()
	}
	return f.WriteJSON(w, value)
}
