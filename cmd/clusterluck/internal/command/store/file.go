package store

// This file has the format of an export:
//
//	{"store_export":1,"store":"kv"}
//	{"key":"cart","values":[{"value":"milk"},{"value_base64":"/w==","deadline":"2030-01-02T03:04:05Z"}]}
//	{"total":1}

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/exportfile"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/membership/replicated"
)

const (
	// exportVersion is the version of the format.
	exportVersion = 1

	// maxLine limits a line. It holds any key that racing writes can leave, although an escape takes six bytes.
	maxLine = 6*2*replicated.MaxCopies*replicated.MaxSize + 4<<20
)

// A header is the first line of an export.
type header struct {
	Version int    `json:"store_export"`
	Store   string `json:"store"` // only for the reader; an import may go to another name
}

// A keyLine is a line with a key and its siblings.
type keyLine struct {
	exportfile.Key
	Values []jsonValue `json:"values"`
}

// A trailer is the last line of a complete export.
type trailer struct {
	Total int `json:"total"` // the number of keys
}

// A jsonValue is a value in JSON. Exactly one of Text and Bytes is set.
type jsonValue struct {
	Text     *string `json:"value,omitempty"`
	Bytes    []byte  `json:"value_base64,omitempty"` // if the value is not valid UTF-8
	Deadline *string `json:"deadline,omitempty"`     // as in RFC 3339
}

func newJSONValue(v replicated.Value) (j jsonValue) {
	if utf8.Valid(v.Data) {
		j.Text = new(string(v.Data))
	} else {
		j.Bytes = v.Data
	}
	if !v.Deadline.IsZero() {
		j.Deadline = new(v.Deadline.UTC().Format(time.RFC3339Nano))
	}
	return j
}

func (j jsonValue) value() (v replicated.Value, err error) {
	switch {
	case (j.Text == nil) == (j.Bytes == nil):
		return v, errors.New(`a value needs either "value" or "value_base64"`)
	case j.Text != nil:
		v.Data = []byte(*j.Text)
	default:
		v.Data = j.Bytes
	}
	if j.Deadline == nil {
		return v, nil
	}
	if v.Deadline, err = time.Parse(time.RFC3339Nano, *j.Deadline); err != nil {
		return v, fmt.Errorf(`got the deadline %s, want the form "2030-01-02T15:04:05Z"`, textfile.Excerpt(*j.Deadline))
	}
	return v, nil
}

func newKeyLine(entry replicated.Entry) keyLine {
	line := keyLine{Key: exportfile.NewKey(entry.Key)}
	for _, v := range entry.Values {
		line.Values = append(line.Values, newJSONValue(v))
	}
	return line
}

// An exportedKey is a key that an [exportReader] has read.
type exportedKey struct {
	replicated.Entry
	line int // 0 for the header and the trailer
	size int // of the line
}

// An exportReader reads one export, and checks that it is complete.
type exportReader struct {
	begun, ended bool
	keys         int
	lastLine     int
}

// readExport calls visit for each key, and returns the first error of that or of the file.
func readExport(r io.Reader, visit func(exportedKey) error) error {
	var x exportReader
	cut, err := exportfile.Read(r, maxLine, x.parse, func(k exportedKey) error {
		if k.line == 0 {
			return nil
		}
		return visit(k)
	})
	switch {
	case err != nil:
		return err
	case cut != nil:
		return cli.Usagef("%w: %w", exportfile.ErrTruncated, cut)
	case !x.begun:
		return cli.Usagef("%w: it is empty", exportfile.ErrTruncated)
	case !x.ended:
		return cli.Usagef(`%w: it ends at line %d, without the last line, which has "total"`, exportfile.ErrTruncated, x.lastLine)
	}
	return nil
}

func (x *exportReader) parse(line exportfile.Line) (exportedKey, error) {
	x.lastLine = line.Number
	switch {
	case line.Size > maxLine:
		return exportedKey{}, fmt.Errorf("the line exceeds %d MiB, which is too long for any key", maxLine>>20)
	case !strings.HasPrefix(line.Text, "{"):
		return exportedKey{}, fmt.Errorf("got %s, want a JSON object, as store export prints", textfile.Excerpt(line.Text))
	case x.ended:
		return exportedKey{}, errors.New(`the export continues after its last line, which has "total"; import each file by itself`)
	case !x.begun:
		x.begun = true
		return exportedKey{}, parseHeader(line.Text)
	}

	// The pointers tell an absent member from an empty one. A misspelled one could drop a deadline, so it is an error.
	var fields struct {
		Key    *string     `json:"key"`
		Bytes  []byte      `json:"key_base64"`
		Values []jsonValue `json:"values"`
		Total  *int        `json:"total"`
	}
	if err := exportfile.Decode(line.Text, &fields, true); err != nil {
		return exportedKey{}, err
	}
	hasKey := fields.Key != nil || fields.Bytes != nil
	switch {
	case fields.Total != nil && (hasKey || fields.Values != nil):
		return exportedKey{}, errors.New(`"total" must be on a line of its own`)
	case fields.Total != nil:
		return exportedKey{}, x.end(*fields.Total)
	case !hasKey:
		return exportedKey{}, errors.New(`missing "key"`)
	}

	key := keyLine{exportfile.Key{Key: *cmp.Or(fields.Key, new("")), Bytes: fields.Bytes}, fields.Values}
	entry, err := key.entry()
	if err != nil {
		return exportedKey{}, fmt.Errorf("key %s: %w", textfile.Excerpt(entry.Key), err)
	}
	x.keys++
	return exportedKey{entry, line.Number, line.Size}, nil
}

// parseHeader ignores unknown members, so that it can tell the version of a later format.
func parseHeader(text string) error {
	var h header
	switch err := exportfile.Decode(text, &h, false); {
	case err != nil:
		return err
	case h.Version < 1:
		return errors.New(`missing "store_export": this is not the first line that store export prints`)
	case h.Version > exportVersion:
		return fmt.Errorf("got format version %d, want at most %d; use a later release of clusterluck", h.Version, exportVersion)
	}
	return nil
}

// end checks the trailer.
func (x *exportReader) end(total int) error {
	x.ended = true
	if total != x.keys {
		return fmt.Errorf(`the export has %s, but its "total" is %d; correct that if you have added or removed lines`, cli.Count(x.keys, "key"), total)
	}
	return nil
}

// entry returns the key of a line, and its values if a store can take them.
func (l keyLine) entry() (replicated.Entry, error) {
	entry := replicated.Entry{Key: l.String()}
	if err := l.Check(); err != nil {
		return entry, err
	}
	if len(l.Values) == 0 {
		return entry, errors.New(`"values" is missing or empty`)
	}
	for _, j := range l.Values {
		v, err := j.value()
		if err != nil {
			return entry, err
		}
		entry.Values = append(entry.Values, v)
	}
	return entry, entry.Check()
}
