package entities

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/clusterluck/clusterluck/cmd/clusterluck/internal/cli"
	"github.com/clusterluck/clusterluck/internal/textfile"
	"github.com/clusterluck/clusterluck/membership/entity"
)

const (
	// exportVersion is the version of the format of an export.
	exportVersion = 1

	// maxStateText limits the JSON of one state. Escapes can make it several times as long as its encoding.
	maxStateText = 32 << 20
)

// errTruncated reports an export that lacks lines.
var errTruncated = errors.New("the export is truncated")

// An exportLine is one line of an export. The first and the last line carry marks by which a reader detects
// a truncation. They have no lines of their own, because scripts take each line for a state.
type exportLine struct {
	jsonKey
	jsonState
	Version int `json:"export,omitempty"` // only on the first line
	Total   int `json:"total,omitempty"`  // only on the last line: the number of lines
}

// An exportWriter writes an export. It holds one line back, which may be the last.
type exportWriter struct {
	held  exportLine
	count int
}

func (x *exportWriter) add(w io.Writer, entry entity.Entry) error {
	if err := x.flush(w); err != nil {
		return err
	}
	x.held = exportLine{jsonKey: newJSONKey(entry.Key), jsonState: newJSONState(entry.State)}
	if x.count == 0 {
		x.held.Version = exportVersion
	}
	x.count++
	return nil
}

// finish writes the last line, and marks the export as complete if it is.
func (x *exportWriter) finish(w io.Writer, complete bool) error {
	if complete {
		x.held.Total = x.count
	}
	return x.flush(w)
}

func (x *exportWriter) flush(w io.Writer) error {
	if x.count == 0 {
		return nil
	}
	return cli.NDJSON.WriteJSON(w, x.held)
}

// An exportedState is a state that an [exportReader] has read.
type exportedState struct {
	line int
	size int // of the line
	item entity.Item[any]
}

// An exportReader reads an export of any release, in any encoding and with any line ends that package
// textfile accepts. It also reads exports that were sorted or concatenated.
type exportReader struct {
	partial bool // accept an export that lacks lines
	exact   bool // the export has a mark, which those of commit 057cb97 lack; see jsonState.input

	states        int
	firsts, lasts int // the lines with each mark
	announced     int // the sum of the totals
}

// read calls visit for each state, and returns the first error of either.
func (x *exportReader) read(r io.Reader, visit func(exportedState) error) error {
	in := bufio.NewReaderSize(r, 64<<10)
	head, _ := in.Peek(10) // the next read reports a failure
	if format := textfile.Compression(head); format != "" {
		return cli.Usagef("the export is compressed with %s; decompress it, or pipe it to the command", format)
	}
	number := 0
	var cut error // of a line whose JSON ends early, which is a truncation unless more lines follow
	for text, err := range textfile.Lines(in, maxStateText) {
		number++
		if err != nil {
			return cli.Usagef("line %d: %w", number, err)
		}
		text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff")) // concatenated files keep their marks
		if text == "" {
			continue
		}
		if cut != nil {
			return cli.Usagef("%w; an export has one JSON object on each line", cut)
		}
		item, err := x.parse(text)
		switch {
		case errors.Is(err, io.ErrUnexpectedEOF):
			cut = fmt.Errorf("line %d ends in the middle of its JSON", number)
			continue
		case err != nil:
			return cli.Usagef("line %d: %w", number, err)
		}
		x.states++
		if err := visit(exportedState{number, len(text), item}); err != nil {
			return err
		}
	}
	return x.checkComplete(cut)
}

// parse reads one line that is not blank. Its error is [io.ErrUnexpectedEOF] if the JSON ends early.
func (x *exportReader) parse(text string) (entity.Item[any], error) {
	var line exportLine
	d := json.NewDecoder(strings.NewReader(text))
	err := d.Decode(&line)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return entity.Item[any]{}, err
	case text[0] != '{':
		return entity.Item[any]{}, fmt.Errorf(`got %s, want a JSON object with "key" and "state", as entity export prints`, textfile.Excerpt(text))
	case err != nil:
		return entity.Item[any]{}, fmt.Errorf("invalid JSON: %w", err)
	case d.InputOffset() < int64(len(text)):
		return entity.Item[any]{}, fmt.Errorf("unexpected %s after the JSON object", textfile.Excerpt(text[d.InputOffset():]))
	case !utf8.ValidString(text): // package json has replaced the bytes
		return entity.Item[any]{}, fmt.Errorf("invalid UTF-8: %w", textfile.ErrEncoding)
	case line.Version > exportVersion:
		return entity.Item[any]{}, fmt.Errorf("got format version %d, want %d; use a later release of clusterluck", line.Version, exportVersion)
	case line.jsonKey.String() == "":
		return entity.Item[any]{}, errors.New(`missing "key"`)
	}
	if line.Version > 0 {
		x.firsts++
		x.exact = true
	}
	if line.Total > 0 {
		x.lasts++
		x.exact = true
		x.announced += line.Total
	}

	key := line.jsonKey.String()
	state, err := line.input(x.exact)
	if err != nil {
		return entity.Item[any]{}, fmt.Errorf("key %s: %w", textfile.Excerpt(key), err)
	}
	return entity.Item[any]{Key: key, State: state}, nil
}

// checkComplete returns an error unless the marks account for all lines. If the last line was cut short, cut
// describes that.
func (x *exportReader) checkComplete(cut error) error {
	const remedy = "; --partial imports it anyway"
	switch {
	case x.partial:
		return nil
	case cut != nil:
		return cli.Usagef("%w: %w"+remedy, errTruncated, cut)
	case x.states == 0:
		return cli.Usagef("the export is empty: it is truncated, or its kind had no states")
	case !x.exact:
		return nil
	case x.lasts < x.firsts:
		return cli.Usagef(`%w: its last line, which has "total", is missing after %s`+remedy, errTruncated, cli.Count(x.states, "state"))
	case x.states < x.announced:
		return cli.Usagef("%w: it has %d of its %s"+remedy, errTruncated, x.states, cli.Count(x.announced, "state"))
	case x.states > x.announced:
		return cli.Usagef(`the export has %s, but its "total" is %d, so lines were added or repeated`+remedy, cli.Count(x.states, "state"), x.announced)
	}
	return nil
}
