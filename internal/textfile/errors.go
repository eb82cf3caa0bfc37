package textfile

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// JSONError adds a line and a column to err, an error from decoding the JSON
// value at the start of data with [json.Unmarshal] or a [json.Decoder]. The
// result wraps err. An error without a position, including nil, is returned
// unchanged.
//
// For a Decoder's type error, data must not start with white space, which its
// offsets omit. [Unmarshal] has no such limit.
func JSONError(data []byte, err error) error {
	var kind *json.UnmarshalTypeError
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return at(data, int64(len(data)), err)
	case errors.As(err, new(*json.SyntaxError)):
		return at(data, SyntaxOffset(data), err)
	case errors.As(err, &kind):
		return at(data, kind.Offset-1, err)
	}
	return err
}

// SyntaxOffset returns the offset of the first byte that cannot continue a JSON
// text, or the length of data if there is none.
func SyntaxOffset(data []byte) int64 {
	// An error is at the end of the invalid character or escape sequence,
	// so it can take a few scans to find the first invalid byte.
	for {
		syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(data, new(struct{})))
		if !ok || endsEarly(syntax) {
			return int64(len(data))
		}
		data = data[:syntax.Offset-1]
	}
}

// endsEarly reports whether the only fault of the input is that it is incomplete.
func endsEarly(err *json.SyntaxError) bool {
	return err.Offset == 0 || err.Error() == "unexpected end of JSON input"
}

// Unmarshal is like [json.Unmarshal], but its errors have a line and a column,
// and use the names of JSON types. If configure is not nil, it sets options of
// the decoder, such as [json.Decoder.UseNumber].
func Unmarshal(data []byte, v any, configure func(*json.Decoder)) error {
	var (
		syntax *json.SyntaxError
		kind   *json.UnmarshalTypeError
		err    error
	)
	// A Decoder's offsets omit leading white space.
	value := bytes.TrimLeft(data, " \t\r\n")
	start := int64(len(data) - len(value))

	if configure == nil || !json.Valid(value) { // a Decoder would copy data
		err = json.Unmarshal(value, v)
	} else {
		dec := json.NewDecoder(bytes.NewReader(value))
		configure(dec)
		err = dec.Decode(v)
	}
	switch {
	case err == nil:
		return nil
	case errors.As(err, &syntax) && strings.HasSuffix(syntax.Error(), "after top-level value"):
		return at(data, SyntaxOffset(data), errors.New("unexpected data after the JSON value"))
	case errors.As(err, &kind):
		return at(data, start+kind.Offset-1, typeError(kind))
	}
	// The decoder does not locate an unknown field, but a unique name does.
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok && bytes.Count(data, []byte(name)) == 1 {
		return at(data, int64(bytes.Index(data, []byte(name))), errors.New("unknown field "+name))
	}
	return JSONError(data, err)
}

// typeError restates e without the names of Go types.
func typeError(e *json.UnmarshalTypeError) error {
	got, want := e.Value, "an integer in the range of "+e.Type.Kind().String()
	switch got {
	case "array", "object":
		got = "an " + got
	case "string", "number", "bool":
		got = "a " + got
	}
	switch e.Type.Kind() {
	case reflect.Map, reflect.Struct:
		want = "an object"
	case reflect.Slice, reflect.Array:
		want = "an array"
	case reflect.String, reflect.Bool:
		want = "a " + e.Type.Kind().String()
	case reflect.Float32, reflect.Float64:
		want = "a number in the range of " + e.Type.Kind().String()
	case reflect.Int:
		want = "an integer"
	}
	if reflect.PointerTo(e.Type).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) ||
		e.Type.Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) {
		want = "a string"
	}
	if e.Field != "" {
		return fmt.Errorf("%s: got %s, want %s", e.Field, got, want)
	}
	return fmt.Errorf("got %s, want %s", got, want)
}

func at(data []byte, offset int64, err error) error {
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

// Shorten limits a message to 2,000 bytes. It replaces the quoted strings in a
// longer one with excerpts, and removes its middle if that is not enough. It bounds
// errors from other packages, such as pflag and strconv, that quote their input.
func Shorten(message string) string {
	const limit, kept = 2000, 300
	if len(message) <= limit {
		return message
	}
	var short strings.Builder
	for i := strings.IndexByte(message, '"'); i >= 0; i = strings.IndexByte(message, '"') {
		quoted, err := strconv.QuotedPrefix(message[i:])
		if err != nil {
			break
		}
		text, _ := strconv.Unquote(quoted) // QuotedPrefix has checked it
		short.WriteString(message[:i] + Excerpt(text))
		message = message[i+len(quoted):]
	}
	if message = short.String() + message; len(message) <= limit {
		return message
	}
	head, tail := strings.ToValidUTF8(message[:kept], ""), strings.ToValidUTF8(message[len(message)-kept:], "")
	return fmt.Sprintf("%s[%d bytes omitted]%s", head, len(message)-len(head)-len(tail), tail)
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
