package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/clusterluck/clusterluck/internal/textfile"
)

// NullUsage is the help of the flag --null, of the commands that list keys.
const NullUsage = "end each key with a NUL byte instead of a line break, as for xargs -0"

// A KeyList is a [List] of keys, which scripts can pass to other commands.
type KeyList struct {
	List
	terminal bool
	null     bool
}

// NewKeyList returns an empty list for the stream out. If null is set, each key ends with a NUL byte.
func (f Format) NewKeyList(out io.Writer, null bool) (*KeyList, error) {
	if null && f != Table {
		return nil, Usagef("got both -0 and -o %s, want one", f)
	}
	return &KeyList{format: f, terminal: IsTerminal(out), null: null}, nil
}

// Add writes the key in the table format, and otherwise the value.
func (l *KeyList) Add(w io.Writer, value any, key string) error {
	if l.format != Table {
		return l.List.Add(w, value, "")
	}
	text, err := l.Text(key)
	if err != nil {
		return err
	}
	end := "\n"
	if l.null {
		end = "\x00"
	}
	_, err = io.WriteString(w, text+end)
	return err
}

// Text returns a key byte for byte, unless that would let it control a terminal. It fails if a reader would take
// the result for other keys.
func (l *KeyList) Text(key string) (string, error) {
	switch {
	case l.terminal:
		return Escape(key), nil
	case strings.Contains(key, "\x00"): // no argument can hold it, and a shell drops it silently
		return "", fmt.Errorf("the output is incomplete, because key %s has a NUL byte: use -o ndjson", textfile.Excerpt(key))
	case !l.null && strings.ContainsAny(key, "\r\n"):
		return "", fmt.Errorf("the output is incomplete, because key %s has a line break: use -0 or -o ndjson", textfile.Excerpt(key))
	}
	return key, nil
}

var errAbsent = errors.New("the key is absent")

// Absentf returns the error of a command whose key is absent. See [OnlyAbsent].
func Absentf(format string, args ...any) error {
	return Errorf(ExitNotFound, "%w%.0w", fmt.Errorf(format, args...), errAbsent)
}

// OnlyAbsent leaves the code ExitNotFound only to the errors of [Absentf]. A script takes that code for an
// answer about its key, so a missing file or server must have another.
func OnlyAbsent(err error) error {
	if Code(err) == ExitNotFound && !errors.Is(err, errAbsent) {
		return Errorf(ExitFailed, "%w", err)
	}
	return err
}
