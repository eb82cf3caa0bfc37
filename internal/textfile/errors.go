package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"unicode/utf8"
)

// JSONError adds a line and a column to err, an error from decoding the JSON
// value at the start of data with [json.Unmarshal] or a [json.Decoder]. The
// result wraps err. An error without a position, including nil, is returned
// unchanged.
func JSONError(data []byte, err error) error {
	var (
		syntax *json.SyntaxError
		kind   *json.UnmarshalTypeError
		offset int64
	)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		offset = int64(len(data))
	case errors.As(err, &syntax):
		// Decoder.Token does not count every byte, so scan the text again.
		_ = errors.As(json.Unmarshal(data, new(json.RawMessage)), &syntax)
		if offset = syntax.Offset - 1; syntax.Error() == "unexpected end of JSON input" {
			offset++
		}
	case errors.As(err, &kind):
		offset = kind.Offset - 1
	default:
		return err
	}
	line, column := Position(data, offset)
	return fmt.Errorf("line %d, column %d: %w", line, column, err)
}

// Position returns the line and the column, in characters, of the byte at
// offset. Both start at 1. It costs O(offset).
func Position(data []byte, offset int64) (line, column int) {
	data = data[:min(max(offset, 0), int64(len(data)))]
	line = 1 + bytes.Count(data, []byte("\n")) + bytes.Count(data, []byte("\r")) - bytes.Count(data, []byte("\r\n"))
	return line, 1 + utf8.RuneCount(data[bytes.LastIndexAny(data, "\r\n")+1:])
}

// Excerpt quotes s for an error message, like %q. If s is longer than 60
// characters, it quotes the first 60 and appends "...".
func Excerpt(s string) string {
	n := 0
	for i := range s {
		if n++; n > 60 {
			return strconv.Quote(s[:i]) + "..."
		}
	}
	return strconv.Quote(s)
}
