package exportfile

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/bom"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/textfile"
)

// ErrTruncated reports an export that lacks lines.
var ErrTruncated = errors.New("the export is truncated")

// A Line is a line of an export that is not blank.
type Line struct {
	Number int
	Text   string // without the space around it
	Size   int    // before it was trimmed; if that exceeds the limit, Text is only the start
}

// Read calls parse for each line, and visit with its result. It returns the first error of either, and gives that of
// parse the line's number and the exit code of an invalid file. It holds at most maxLine bytes of a line.
//
// If parse returns [io.ErrUnexpectedEOF] for the last line, then cut describes that, and the error is nil.
func Read[T any](r io.Reader, maxLine int, parse func(Line) (T, error), visit func(T) error) (cut, err error) {
	in := bufio.NewReaderSize(r, 64<<10)
	head, _ := in.Peek(10) // the next read reports a failure
	if format := textfile.Compression(head); format != "" {
		return nil, cli.Usagef("the export is compressed with %s; decompress it, or pipe it to the command", format)
	}

	number := 0
	cutter := &lineCutter{source: bom.NewReader(in), limit: maxLine + 1}
	for text, err := range textfile.Lines(cutter, cutter.limit) {
		number++
		if err != nil {
			return nil, cli.Usagef("line %d: %w", number, err)
		}
		line := Line{Number: number, Size: len(text)}
		line.Text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")) // concatenated files keep their marks
		if line.Text == "" && line.Size <= maxLine {
			continue
		}
		if cut != nil {
			return nil, cli.Usagef("%w; an export has one JSON object on each line", cut)
		}

		item, err := parse(line)
		switch {
		case errors.Is(err, io.ErrUnexpectedEOF):
			cut = fmt.Errorf("line %d ends in the middle of its JSON", number)
			continue
		case err != nil:
			return nil, cli.Usagef("line %d: %w", number, err)
		}
		if err := visit(item); err != nil {
			return nil, err
		}
	}
	return cut, nil
}

// Decode decodes the JSON object of a line into the struct that v points to. It refuses a repeated member and an
// unpaired surrogate, either of which would change the data silently. If strict is set, it refuses unknown members
// too. The error is [io.ErrUnexpectedEOF] if the JSON ends early.
func Decode(text string, v any, strict bool) error {
	// The other options stay those of package json, which has read the exports of earlier releases.
	options := jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.AllowDuplicateNames(false), jsontext.AllowInvalidUTF8(false),
		jsonv2.RejectUnknownMembers(strict))

	// A valid line needs one pass. The diagnosis of any other takes three.
	if jsonv2.Unmarshal([]byte(text), v, options, json.ReportErrorsWithLegacySemantics(false)) == nil {
		return nil
	}
	d := jsontext.NewDecoder(bytes.NewBufferString(text), options)
	value, err := d.ReadValue()
	if err == nil {
		err = jsonv2.Unmarshal(value, v, options)
	}

	var mismatch *json.UnmarshalTypeError
	var corrupt base64.CorruptInputError
	var syntax *jsontext.SyntacticError
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return io.ErrUnexpectedEOF
	case err != nil && !utf8.ValidString(text):
		return errors.New("invalid UTF-8: save the file as UTF-8")
	case errors.As(err, &corrupt): // it is also a mismatch
		return fmt.Errorf("invalid JSON: %w", corrupt)
	case errors.As(err, &mismatch):
		return memberError(mismatch)
	case errors.As(err, &syntax) && syntax.Err == jsontext.ErrDuplicateName:
		return fmt.Errorf("the member %s appears twice", textfile.Excerpt(syntax.JSONPointer.LastToken()))
	case errors.As(err, &syntax):
		return fmt.Errorf("invalid JSON: %w", syntax.Err)
	case err != nil:
		return fmt.Errorf("invalid JSON: %s", strings.TrimPrefix(err.Error(), "json: "))
	case d.InputOffset() < int64(len(text)):
		return fmt.Errorf("unexpected %s after the JSON object", textfile.Excerpt(text[d.InputOffset():]))
	}
	return nil
}

// memberError restates the mismatch of a member without the names of Go types.
func memberError(e *json.UnmarshalTypeError) error {
	// The path may also have the names of embedded structs, and the indexes of elements.
	var name string
	for part := range strings.SplitSeq(e.Field, ".") {
		if strings.Trim(part, "0123456789") != "" {
			name = part
		}
	}

	want := "a string"
	switch kind := e.Type.Kind(); {
	case kind == reflect.Int, kind == reflect.Uint32:
		want = "an integer"
	case kind == reflect.Struct, kind == reflect.Slice && e.Type.Elem().Kind() == reflect.Struct:
		want = "a list of objects"
	}
	return fmt.Errorf("%q must be %s, got a JSON %.40s", name, want, e.Value)
}
